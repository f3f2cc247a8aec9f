//! Verifies JWTs and client certificates, and extracts the caller's identity.
//!
//! All functions are pure: keys, roots and the current time are arguments. Signing, fetching,
//! caching and revocation lists are outside this crate. Keys or key URLs embedded in a credential
//! are never trusted.

#![forbid(unsafe_code)]

mod certificate;
mod claims;
mod discovery;
mod error;
mod json;
mod jwk;
mod jwt;
mod kubernetes;
mod malleability;
mod name_constraints;
mod names;
mod registered;
mod signature;
mod subject;
#[cfg(test)]
mod tests;

pub use certificate::{check_root, verify_chain};
pub use claims::passes_group_filter;
pub use discovery::jwks_uri;
pub use error::{CredentialError, IssuerConfigError};
pub use jwk::{fingerprint, read_key, read_keys, write_key};
pub use jwt::{Jwt, is_jwt};
pub use kubernetes::{parse_review_response, review_request, service_account};
pub use malleability::malleated_certificate;
pub use registered::{CertificateKey, UnusableCertificate, requested_key};
pub use subject::Identity;
