//! ACME (RFC 8555) with external account binding, below `/acme/` on the API's listener.
//!
//! This crate checks that a request's signed URL is the one that it was sent to, passes it to the
//! leader, and renders the result. The leader verifies the signature and makes every decision.
#![forbid(unsafe_code)]

mod objects;
mod problem;
mod server;

pub use server::router;
