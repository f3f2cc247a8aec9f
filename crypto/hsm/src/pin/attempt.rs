//! A single login attempt. It is recorded on disk before the PIN is sent, and its outcome
//! afterwards.

use std::path::Path;

use argon2::Error;
use secrecy::SecretString;

use super::history::{Mark, NotAgain, Salt, Tries};
use super::history_file::TriesFile;
use crate::config::RefusedPin;
use crate::error::OpenError;
use crate::slow_hash::{Cost, slow_hash};

/// OWASP's minimum Argon2id cost for passwords. Only 16 bits of the hash are stored.
const COST: Cost = Cost { memory_kib: 19 * 1024, passes: 2, lanes: 1 };

/// The token to log in to.
pub(crate) struct Target<'a> {
    pub(crate) label: &'a str,
    pub(crate) serial: &'a str,
    /// Whether the token reports a failed login since the last successful one.
    pub(crate) counts_failures: bool,
}

/// The token's response to a PIN.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verdict {
    Right,
    Refused,
    /// The login failed for a reason unrelated to the PIN.
    None,
}

/// A login attempt in progress. It holds a file lock that blocks other processes from logging in to
/// the same token.
#[must_use]
pub(crate) struct Attempt {
    file: TriesFile,
    tries: Tries,
    mark: Mark,
}

impl Attempt {
    /// Records the start of a login attempt. Fails if earlier attempts rule out trying this PIN.
    pub(crate) fn begin(
        directory: &Path,
        target: &Target<'_>,
        pin: &SecretString,
        refused: RefusedPin,
    ) -> Result<Self, OpenError> {
        let failed = |path: &Path, reason: &dyn std::fmt::Display| OpenError::Tries {
            path: path.to_owned(),
            reason: reason.to_string(),
        };
        let file = TriesFile::lock(directory, target.label, target.serial)
            .map_err(|error| failed(directory, &error))?;
        let mut tries = file.read().map_err(|error| failed(file.path(), &error))?;
        let mark = mark(pin, &tries.salt).map_err(|error| failed(file.path(), &error))?;
        match refused {
            RefusedPin::Withhold => {
                tries.begin(mark, target.counts_failures).map_err(|why| match why {
                    NotAgain::Refused => OpenError::WrongPin,
                    NotAgain::Unanswered => OpenError::Unanswered,
                })?;
            }
            RefusedPin::PresentOnce => tries.begin_once_more(mark),
        }
        file.write(&tries).map_err(|error| failed(file.path(), &error))?;
        Ok(Self { file, tries, mark })
    }

    pub(crate) fn end(mut self, verdict: Verdict) {
        match verdict {
            Verdict::Right => self.tries.accept(self.mark),
            Verdict::Refused => self.tries.refuse(self.mark),
            Verdict::None => self.tries.fail(self.mark),
        }
        if let Err(error) = self.file.write(&self.tries) {
            let path = self.file.path().display();
            tracing::warn!(%path, %error, "cannot record the outcome of the login attempt");
        }
    }
}

fn mark(pin: &SecretString, salt: &Salt) -> Result<Mark, Error> {
    let hash = slow_hash::<32>(pin, salt, COST)?;
    Ok([hash[0], hash[1]])
}
