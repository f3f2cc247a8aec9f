//! Which token a node uses, and how calls to it are run.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use secrecy::SecretString;

use crate::accept::Accept;
use crate::pin::PinSource;

/// The token of this node.
#[derive(Clone, Debug)]
pub enum TokenConfig {
    /// A file that this program writes; it is created if it does not exist.
    Embedded {
        path: PathBuf,
        pin: SecretString,
    },
    Pkcs11(Pkcs11Config),
}

/// A token of a PKCS#11 module, found by its label, and by its serial number where labels repeat.
#[derive(Clone, Debug)]
pub struct Pkcs11Config {
    pub module: PathBuf,
    pub token_label: String,
    pub serial: Option<String>,
    pub pin: PinSource,
    /// The directory that remembers the refused PINs of this token, over restarts. It is made if it is
    /// missing. All programs that log in for one node name the same.
    pub tries: PathBuf,
    pub refused_pin: RefusedPin,
    /// The weaknesses that the operator has accepted, by name.
    pub accept: BTreeSet<Accept>,
}

/// What is done with a PIN that the token refused before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusedPin {
    Withhold,
    /// An operator says that it is right now: the token gets it once, also as its last try.
    PresentOnce,
}

/// How calls to the token are run.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Threads, each with a session of its own.
    pub workers: usize,
    /// Calls that may wait; one more is refused as `HsmError::Busy`.
    pub queue: usize,
    /// How long a call may take, including its wait in the queue.
    pub deadline: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self { workers: 4, queue: 1024, deadline: Duration::from_secs(5) }
    }
}
