//! The contract on every kind of token, then the special behaviour of each kind.
//!
//! PKCS#11 modules read their configuration from the environment of the process. Their tests
//! therefore run in a child process of this binary with an environment of its own (`child.rs`).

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
