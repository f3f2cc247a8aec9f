//! The certificate service on an in-process node.

mod access;
mod acme_client;
mod backup_before_use;
mod expiring;
mod guards;
mod issuing;
mod revoking;
mod subjects;
