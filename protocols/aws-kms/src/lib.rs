//! The AWS KMS API, STS's `GetCallerIdentity`, and in `xks` the External Key Store proxy API.
//!
//! `server` finds a request's operation in `operations`, and runs its handler inside the gateway's
//! admission checks. `sigv4` parses the signature, which the gateway verifies. `error` has all errors.
//!
//! This crate only translates. It makes no access decisions and stores nothing.

#![forbid(unsafe_code)]

mod arn;
mod call;
mod error;
mod input;
mod operations;
mod policy;
mod reply;
mod server;
mod sigv4;
mod specs;
mod web_identity;
mod xks;

pub use policy::is_translatable;
pub use server::{AwsProtocol, router};
pub use sigv4::has_valid_signature_form;
pub use xks::is_valid_xks_request;
