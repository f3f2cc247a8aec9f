//! Runs the conformance suite on every type of token, plus the tests specific to each type.
//!
//! PKCS#11 modules read their configuration from environment variables, so their tests run in child
//! processes (`child.rs`).

mod attacks;
mod child;
mod contract;
mod embedded;
mod faults;
mod pins;
mod pkcs11;
mod profiles;
mod shared_token;
mod support;
mod vendors;
mod wrong_results;
