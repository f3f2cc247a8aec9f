//! Machine-readable error details, for API front ends that need finer error codes than Strongroom's
//! own REST API has.

use std::fmt;
use std::ops::Deref;

use model::{EntityKind, RejectDetail};
use model_types::{Export, State, Version};
use serde::{Deserialize, Serialize};

use super::AcmeProblem;

/// The machine-readable cause of an error. Field names are those of the native API.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum ErrorDetail {
    /// The kind of entity that is missing or already exists.
    Entity(EntityKind),
    /// The lifecycle state that forbids the operation: the state of `version` if set, else of the key.
    KeyState { state: State, version: Option<Version> },
    /// A request field has an invalid value.
    Field { name: String },
    /// A request field has more than `max` bytes or items.
    FieldLimit { name: String, max: u64 },
    /// The request would exceed a quota or a rate limit.
    Quota { name: String, max: u64 },
    /// The usage mask of a KMIP object does not include the operation.
    UsageMask,
    /// The key's material may leave the cluster only as this setting allows.
    ExportLimit(Export),
    /// The version is older than the key's `decrypt_from` or `protect_from`.
    VersionTooOld,
    /// An RSA key is still being generated, or waits for its turn. A retry makes progress.
    KeyGeneration,
    /// The node has more work than it can finish.
    Overloaded,
    /// Concurrent changes kept invalidating the request.
    Conflict,
    /// The request did not finish in time, although the cluster has a leader.
    Deadline,
    /// The type of an ACME error. See [`Self::for_peer`] for its encoding.
    #[serde(skip)]
    Acme(AcmeProblem),
    /// Like [`Self::Acme`], for a request that the audit log records as denied.
    #[serde(skip)]
    AcmeDenial(AcmeProblem),
}

impl ErrorDetail {
    /// Returns the form in which the detail is sent to another node. Release 0.5 expects the type of
    /// an ACME error as the name of a field.
    #[must_use]
    pub fn for_peer(self) -> Self {
        let (Self::Acme(problem) | Self::AcmeDenial(problem)) = self else { return self };
        Self::Field { name: problem.as_str().into() }
    }

    /// Reverses [`Self::for_peer`].
    pub fn from_peer(detail: Self) -> Self {
        let Self::Field { name } = &detail else { return detail };
        AcmeProblem::parse(name).map_or(detail, Self::Acme)
    }
}

/// The text of an error, with an optional machine-readable [`ErrorDetail`].
///
/// Only the text is serialized and compared, because nodes on older releases expect a plain string.
/// Between nodes, the detail travels as extra bytes after the encoded response, which older nodes
/// ignore.
#[derive(Clone, Deserialize, Serialize)]
#[serde(transparent)]
pub struct ErrorMessage {
    text: String,
    #[serde(skip)]
    pub(super) detail: Option<Box<ErrorDetail>>,
}

impl From<RejectDetail> for ErrorDetail {
    fn from(detail: RejectDetail) -> Self {
        match detail {
            RejectDetail::Entity(kind) => Self::Entity(kind),
            RejectDetail::VersionState(version, state) => {
                Self::KeyState { state, version: Some(version) }
            }
            RejectDetail::Quota { name, max } => Self::Quota { name, max },
        }
    }
}

impl From<String> for ErrorMessage {
    fn from(text: String) -> Self {
        Self { text, detail: None }
    }
}

impl From<&str> for ErrorMessage {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<ErrorMessage> for String {
    fn from(message: ErrorMessage) -> Self {
        message.text
    }
}

impl Deref for ErrorMessage {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl PartialEq for ErrorMessage {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl fmt::Display for ErrorMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.text, f)
    }
}

impl fmt::Debug for ErrorMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acme_error_reaches_a_peer_as_a_field_name() {
        let detail = ErrorDetail::Acme(AcmeProblem::BadNonce);
        assert_eq!(detail.clone().for_peer(), ErrorDetail::Field { name: "badNonce".into() });
        for detail in [detail, ErrorDetail::Field { name: "ttl".into() }] {
            assert_eq!(ErrorDetail::from_peer(detail.clone().for_peer()), detail);
        }
    }

    #[test]
    fn the_detail_does_not_change_the_encoding() {
        let detail = Some(Box::new(ErrorDetail::Entity(EntityKind::Key)));
        let message = ErrorMessage { text: "the key orders".into(), detail };
        assert_eq!(trust::encode(&message), trust::encode(&"the key orders"));
    }
}
