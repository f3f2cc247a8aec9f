//! KMIP 1.0 to 2.1: TTLV messages over mutual TLS, translated to the gateway's typed requests.
//!
//! `server` reads messages from a connection, `batch` runs their items in order, and each module in
//! `operations` translates one group of operations. This crate keeps no state and makes no access
//! decisions.
#![forbid(unsafe_code)]

mod algorithms;
mod attributes;
mod batch;
mod failure;
mod fields;
mod framing;
mod key_block;
mod message;
mod metrics;
mod operations;
mod parameters;
mod server;
mod session;
mod template;
mod version;

pub use message::is_valid_request;
pub use metrics::METRICS;
pub use server::KmipServer;
