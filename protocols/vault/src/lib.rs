//! Vault's HTTP API: the transit engine, the `sys` and `auth` paths that its clients need, and a
//! read-only KV mount.
//!
//! `server` finds a request's endpoint in `routes`, and runs its handler inside the gateway's
//! admission checks. `error` has all statuses and the texts for the services' errors.
//!
//! This crate only translates. It makes no access decisions and stores nothing.

#![forbid(unsafe_code)]

mod auth;
mod call;
mod error;
mod fields;
mod kv;
mod pki;
mod reply;
mod routes;
mod server;
mod sys;
mod transit;

pub use fields::is_valid_body;
pub use routes::{AuthMethod, InvalidMount, Mounts};
pub use server::{VaultOptions, VaultProtocol, router, startup_router};
