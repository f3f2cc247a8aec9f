//! A PKCS#11 2.40 library whose keys are in a Strongroom cluster (docs/using/pkcs11.md, ADR 56).
//!
//! `ffi` converts C arguments and is the only module with `unsafe` code. It calls `module`, which
//! has the sessions and object handles. `object` describes key versions as PKCS#11 objects,
//! `operation` translates mechanisms to API requests, and `cluster` sends them.
//!
//! The library runs inside other people's programs. It therefore starts no thread, and holds no
//! lock while it waits for the network (see `fork`).

#![allow(
    clippy::wildcard_imports,
    reason = "the constants of `cryptoki_sys` have their own prefixes"
)]

mod cluster;
mod config;
mod error;
#[expect(unsafe_code, reason = "PKCS#11 is a C interface")]
mod ffi;
mod fork;
mod info;
mod log;
mod mechanism;
mod module;
mod object;
mod operation;
#[cfg(test)]
mod released;

pub use cluster::is_valid_response;
