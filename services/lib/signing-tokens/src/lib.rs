//! Signs with linked keys, whose private keys stay in PKCS#11 tokens (ADR 66).
//!
//! This crate checks no caller's permission. It enforces what the node's configuration allows, and
//! verifies every signature.
#![forbid(unsafe_code)]

mod connection;
mod link;
mod local_token;
mod login;
mod members;
mod metrics;
mod monitor;
mod signing_key;
mod tokens;

pub use link::{FoundLink, LinkSource, TokenObject};
pub use local_token::{HelperCommand, TokenSettings};
pub use members::{Members, SIGNING_MESSAGE_PREFIX};
pub use metrics::METRICS;
pub use signing_key::{LinkedKey, SigningKey};
pub use tokens::SigningTokens;
