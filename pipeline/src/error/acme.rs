//! The types of error that the ACME protocol distinguishes.

use crate::{Error, ErrorDetail};

/// The types of error that RFC 8555, section 6.7, defines for an invalid request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum AcmeProblem {
    AlreadyRevoked,
    BadCsr,
    BadNonce,
    BadRevocationReason,
    Malformed,
    OrderNotReady,
    RejectedIdentifier,
    UnsupportedIdentifier,
}

impl AcmeProblem {
    /// In the order of the variants.
    const NAMES: [(Self, &str); 8] = [
        (Self::AlreadyRevoked, "alreadyRevoked"),
        (Self::BadCsr, "badCSR"),
        (Self::BadNonce, "badNonce"),
        (Self::BadRevocationReason, "badRevocationReason"),
        (Self::Malformed, "malformed"),
        (Self::OrderNotReady, "orderNotReady"),
        (Self::RejectedIdentifier, "rejectedIdentifier"),
        (Self::UnsupportedIdentifier, "unsupportedIdentifier"),
    ];

    /// The last part of the type's URN.
    pub fn as_str(self) -> &'static str {
        Self::NAMES[self as usize].1
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, known)| *known == name).map(|(problem, _)| *problem)
    }

    /// Returns an error of this type.
    pub fn error(self, message: impl Into<String>) -> Error {
        Error::Invalid(message.into().into()).with_detail(ErrorDetail::Acme(self))
    }

    /// Returns an error of this type that remains a denial if `cause` is one.
    pub fn caused_by(self, cause: &Error, message: impl Into<String>) -> Error {
        let error = self.error(message);
        if cause.is_denial() { error.with_detail(ErrorDetail::AcmeDenial(self)) } else { error }
    }

    /// Returns the type of `error`, if it has one.
    pub fn of(error: &Error) -> Option<Self> {
        let (ErrorDetail::Acme(problem) | ErrorDetail::AcmeDenial(problem)) = error.detail()?
        else {
            return None;
        };
        Some(*problem)
    }
}
