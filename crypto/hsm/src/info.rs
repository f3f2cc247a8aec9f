//! The description of an open token.

use std::collections::BTreeSet;

use crate::accept::Accept;

/// What is known about the token, for `status` and the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Info {
    /// `embedded` or `pkcs11`.
    pub kind: &'static str,
    pub label: String,
    pub serial: String,
    pub model: String,
    /// The capabilities of the device and how it is used, in words.
    pub profile: String,
    /// Its weaknesses, all of them accepted.
    pub accepted: BTreeSet<Accept>,
}
