//! One presentation of a PIN: it is on disk before it begins, and its outcome when it ends.

use std::path::Path;

use argon2::Error;
use secrecy::SecretString;

use super::tries::{Mark, NotAgain, Salt, Tries};
use super::tries_file::TriesFile;
use crate::config::RefusedPin;
use crate::error::OpenError;
use crate::slow_hash::{Cost, slow_hash};

/// The least that OWASP advises for passwords; of the result 16 bits are kept.
const COST: Cost = Cost { memory_kib: 19 * 1024, passes: 2, lanes: 1 };

/// The token that gets the PIN.
pub(crate) struct Target<'a> {
    pub(crate) label: &'a str,
    pub(crate) serial: &'a str,
    /// It has counted a failed login since the last good one.
    pub(crate) counts_failures: bool,
}

/// What the token said of the PIN.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verdict {
    Right,
    Refused,
    /// It failed without a word about the PIN.
    None,
}

/// Keeps other processes from presenting a PIN to this token until it ends.
#[must_use]
pub(crate) struct Attempt {
    file: TriesFile,
    tries: Tries,
    mark: Mark,
}

impl Attempt {
    /// Fails if this PIN must not be presented.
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
            tracing::warn!(%path, %error, "how the token took the PIN is not kept");
        }
    }
}

fn mark(pin: &SecretString, salt: &Salt) -> Result<Mark, Error> {
    let hash = slow_hash::<32>(pin, salt, COST)?;
    Ok([hash[0], hash[1]])
}
