//! Configuration of a node's HSM token and its worker pool.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use secrecy::SecretString;

use crate::pin::PinSource;
use crate::weakness::TokenWeakness;

/// Selects and configures this node's HSM token.
#[derive(Clone, Debug)]
pub enum TokenConfig {
    /// A software token in a PIN-encrypted file, which is created if it does not exist.
    Embedded {
        path: PathBuf,
        pin: SecretString,
    },
    Pkcs11(Pkcs11Config),
}

/// A PKCS#11 token, identified by its label and, if labels are not unique, its serial number.
#[derive(Clone, Debug)]
pub struct Pkcs11Config {
    pub module: PathBuf,
    pub token_label: String,
    pub serial: Option<String>,
    pub pin: PinSource,
    /// The directory that records rejected PINs across restarts. It is created if missing. All
    /// processes that log in for one node must use the same directory.
    pub pin_history_dir: PathBuf,
    pub rejected_pin_policy: RejectedPinPolicy,
    /// The token weaknesses that the operator has explicitly accepted.
    pub accept: BTreeSet<TokenWeakness>,
}

/// Whether to try a PIN that the token has rejected before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectedPinPolicy {
    NeverRetry,
    /// Try the PIN once more at an operator's request, even if it is the last attempt before the
    /// token locks.
    RetryOnce,
}

/// Limits for the worker pool that runs HSM calls.
#[derive(Clone, Copy, Debug)]
pub struct PoolOptions {
    /// The number of worker threads, each with its own session.
    pub workers: usize,
    /// The maximum number of queued calls. Further calls fail with `HsmError::Busy`.
    pub queue: usize,
    /// How long a call may take, including its wait in the queue.
    pub deadline: Duration,
}

impl Default for PoolOptions {
    fn default() -> Self {
        Self { workers: 4, queue: 1024, deadline: Duration::from_secs(5) }
    }
}
