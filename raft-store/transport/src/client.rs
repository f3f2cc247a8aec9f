//! The client side: opens and pools connections, and sends calls and uploads.

pub(crate) mod connection;
pub(crate) mod dial;
pub(crate) mod pool;
pub(crate) mod upload;
