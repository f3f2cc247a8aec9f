//! Classifies the files that cannot be used, and decides whether a read may go on without them.

use std::fmt::Display;
use std::io;

use crypto::backup::OpenError;
use outbound::{BucketError, RequestError};

use super::BackupFailure;

/// Why a file cannot be used.
#[derive(Clone, Debug)]
pub(super) struct Problem {
    pub(super) failure: BackupFailure,
    /// What to say before suggesting `--accept-incomplete`. `None` if that option does not help,
    /// because another attempt may succeed and an earlier state would lose keys needlessly.
    pub(super) advice: Option<&'static str>,
}

impl Problem {
    pub(super) fn damaged(file: &dyn Display, cause: &dyn Display) -> Self {
        BackupFailure::damaged(file, cause).into()
    }

    pub(super) fn of_read(file: &dyn Display, error: &io::Error) -> Self {
        let failure = BackupFailure::of_read(file, error);
        if !is_archived(error) {
            return failure.into();
        }
        Self { failure, advice: Some("It is archived, so thaw its chain. Only if you cannot wait") }
    }

    pub(super) fn of_open(file: &dyn Display, error: &OpenError) -> Self {
        if let OpenError::Io(error) = error {
            return Self::of_read(file, error);
        }
        let problem = Self::from(BackupFailure::of_open(file, error));
        problem.or_advise("Check --identity. Only if that key is lost")
    }

    /// Lets `--accept-incomplete` pass this problem.
    pub(super) fn or_advise(self, advice: &'static str) -> Self {
        Self { advice: self.advice.or(Some(advice)), ..self }
    }

    pub(super) fn is_damage(&self) -> bool {
        matches!(self.failure, BackupFailure::Damaged(_))
    }
}

impl From<BackupFailure> for Problem {
    fn from(failure: BackupFailure) -> Self {
        let advice = match failure {
            BackupFailure::Damaged(_) => Some("To use an earlier state instead"),
            BackupFailure::Inconclusive(_) => None,
        };
        Self { failure, advice }
    }
}

/// Fails at the first problem that the operator has not accepted, and otherwise returns them all.
pub(super) fn tolerate(
    problems: impl IntoIterator<Item = Problem>,
    accepts_incomplete: bool,
) -> Result<Vec<BackupFailure>, BackupFailure> {
    let judge = |Problem { failure, advice }| match advice {
        Some(_) if accepts_incomplete => Ok(failure),
        Some(advice) => Err(failure.append(&format!(". {advice}, pass --accept-incomplete"))),
        None => Err(failure),
    };
    problems.into_iter().map(judge).collect()
}

/// Whether S3 has moved the object to a storage class from which it must be restored first.
fn is_archived(error: &io::Error) -> bool {
    let Some(BucketError::Request { cause, .. }) =
        error.get_ref().and_then(|error| error.downcast_ref())
    else {
        return false;
    };
    matches!(&**cause, RequestError::Rejected(rejection) if rejection.code == "InvalidObjectState")
}
