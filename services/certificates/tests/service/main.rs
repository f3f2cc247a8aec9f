//! The certificate service on an in-process node.

mod acme_client;
mod backup_before_use;
mod guards;
mod issuing;
