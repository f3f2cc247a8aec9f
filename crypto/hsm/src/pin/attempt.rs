//! A single login attempt. It is recorded on disk before the PIN is sent, and its outcome
//! afterwards.

use std::path::Path;

use argon2::Error;
use secrecy::SecretString;

use super::history::{PinFingerprint, PinHistory, RetryBlocked, Salt};
use super::history_file::PinHistoryFile;
use crate::config::RejectedPinPolicy;
use crate::error::OpenError;
use crate::slow_hash::{Argon2Cost, slow_hash};

/// The Argon2id parameters for hashing attempted PINs. OWASP's minimum for passwords is enough,
/// because only 16 bits of each hash are stored.
const COST: Argon2Cost = Argon2Cost { memory_kib: 19 * 1024, passes: 2, lanes: 1 };

/// The token to log in to.
pub(crate) struct LoginTarget<'a> {
    pub(crate) label: &'a str,
    pub(crate) serial: &'a str,
    /// Whether the token reports a failed login since the last successful one.
    pub(crate) has_failed_logins: bool,
}

/// The token's response to a PIN.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum LoginOutcome {
    Accepted,
    Rejected,
    /// The login failed for a reason unrelated to the PIN.
    Inconclusive,
}

/// A login attempt in progress. It holds a file lock that blocks other processes from logging in to
/// the same token.
#[must_use]
pub(crate) struct LoginAttempt {
    file: PinHistoryFile,
    history: PinHistory,
    fingerprint: PinFingerprint,
}

impl LoginAttempt {
    /// Records the start of a login attempt. Fails if earlier attempts rule out trying this PIN.
    pub(crate) fn begin(
        directory: &Path,
        target: &LoginTarget<'_>,
        pin: &SecretString,
        retry_policy: RejectedPinPolicy,
    ) -> Result<Self, OpenError> {
        let failed = |path: &Path, reason: &dyn std::fmt::Display| OpenError::PinHistoryFile {
            path: path.to_owned(),
            reason: reason.to_string(),
        };
        let file = PinHistoryFile::lock(directory, target.label, target.serial)
            .map_err(|error| failed(directory, &error))?;
        let mut history = file.read().map_err(|error| failed(file.path(), &error))?;
        let pin_fingerprint =
            fingerprint(pin, &history.salt).map_err(|error| failed(file.path(), &error))?;
        match retry_policy {
            RejectedPinPolicy::NeverRetry => {
                history.begin(pin_fingerprint, target.has_failed_logins).map_err(|cause| {
                    match cause {
                        RetryBlocked::Rejected => OpenError::WrongPin,
                        RetryBlocked::Interrupted => OpenError::LoginInterrupted,
                    }
                })?;
            }
            RejectedPinPolicy::RetryOnce => history.begin_forced(pin_fingerprint),
        }
        file.write(&history).map_err(|error| failed(file.path(), &error))?;
        Ok(Self { file, history, fingerprint: pin_fingerprint })
    }

    pub(crate) fn end(mut self, outcome: LoginOutcome) {
        match outcome {
            LoginOutcome::Accepted => self.history.accept(self.fingerprint),
            LoginOutcome::Rejected => self.history.record_rejection(self.fingerprint),
            LoginOutcome::Inconclusive => self.history.record_inconclusive(self.fingerprint),
        }
        if let Err(error) = self.file.write(&self.history) {
            let path = self.file.path().display();
            tracing::warn!(%path, %error, "cannot record the outcome of the login attempt");
        }
    }
}

/// Returns a fingerprint that is the same on every node that has this PIN for this token.
pub(crate) fn shared_fingerprint(pin: &SecretString, label: &str) -> Result<PinFingerprint, Error> {
    let hash = crypto::sha256(format!("strongroom shared PIN {label}").as_bytes());
    fingerprint(pin, hash.first_chunk().expect("a salt is shorter than a hash"))
}

fn fingerprint(pin: &SecretString, salt: &Salt) -> Result<PinFingerprint, Error> {
    let hash = slow_hash::<32>(pin, salt, COST)?;
    Ok([hash[0], hash[1]])
}
