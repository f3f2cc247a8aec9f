//! The HSM slot of a node: it holds the key encryption key (KEK), and only this crate uses the KEK.
//!
//! A slot is a PKCS#11 token (SoftHSM, Kryoptic, a hardware device) or the embedded token, a file
//! that is encrypted under a PIN. Both implement one contract (`contract.rs`): a KEK is generated
//! inside a slot, is transferred between slots only under RSA-OAEP, and is never returned to a
//! caller. [`Slot`] is the interface for the rest of the program: asynchronous calls that run on
//! worker threads, each with a deadline; a health check every second; and recovery from a device
//! that lost its sessions, its login or its keys.
//!
//! This crate deliberately contains no Raft and no HTTP, and it does not cache unwrapped keys.

#![forbid(unsafe_code)]

mod accept;
mod canary;
mod config;
mod contract;
mod embedded;
mod error;
#[cfg(test)]
mod fake;
mod fault;
mod health;
mod info;
mod keys;
mod known_keys;
mod lock;
mod memory_kek;
mod metrics;
mod pin;
mod pkcs11;
mod pool;
mod probe;
mod report;
mod slot;
mod slow_hash;
mod spki;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod worker;

pub use accept::Accept;
pub use config::{Options, Pkcs11Config, RefusedPin, TokenConfig};
pub use embedded::{change_pin, check_pin};
pub use error::{HsmError, OpenError};
pub use health::Health;
pub use info::Info;
pub use keys::{KekId, MadeEpoch, NodeKeys};
pub use metrics::METRICS;
pub use pin::{PinFile, PinSource, read as read_pin};
pub use probe::probe;
pub use report::{Finding, Report, Verdict};
pub use slot::{Rewrap, Slot};
pub use spki::check_recipient;
