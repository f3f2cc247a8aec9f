//! The certificate service on an in-process node.

mod backup_before_use;
mod issuing;
