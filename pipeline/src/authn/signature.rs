//! Requests that are signed with AWS Signature Version 4, and the checks that need no secret.

use std::sync::OnceLock;

use model::{AccessKey, AccessKeyHandle};
use model_types::{AccessKeyKind, Span, Time, XKS_SERVICE};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// How far a signature's time may be from the leader's clock.
const CLOCK_SKEW_MAX: Span = Span(5 * 60 * 1_000);

/// The parts of an HTTP request that its signature covers.
#[derive(Clone, Default, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRequest {
    pub access_key_id: String,
    pub session_token: Option<Zeroizing<String>>,
    /// In the form `20260102T030405Z`.
    pub timestamp: String,
    pub region: String,
    pub service: String,
    /// The canonical request without its last line, which is the digest of the body.
    pub canonical_head: Zeroizing<Vec<u8>>,
    /// The value of `x-amz-content-sha256`.
    pub declared_digest: Option<String>,
    pub signature: [u8; 32],
    /// The gateway sets this from the bytes that it receives.
    #[serde(with = "set_once")]
    pub body_digest: OnceLock<[u8; 32]>,
}

/// Why a signed request is not authentic. AWS clients tell these apart.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SignatureFailure {
    /// The access key does not exist or is revoked, or the session token is wrong.
    UnknownCredential,
    ExpiredSession,
    OtherRegion,
    TooOld,
    TooNew,
    Mismatch,
}

impl SignedRequest {
    pub fn handle(&self) -> Option<AccessKeyHandle> {
        AccessKeyHandle::parse(&self.access_key_id)
    }

    /// The kind of access key that may sign for the request's service.
    pub fn kind(&self) -> AccessKeyKind {
        if self.service == XKS_SERVICE { AccessKeyKind::Xks } else { AccessKeyKind::Kms }
    }

    /// The time of the signature, if `timestamp` is valid.
    pub fn time(&self) -> Option<Time> {
        let text = Some(&self.timestamp)
            .filter(|it| it.len() == 16 && it.is_ascii() && it.ends_with('Z'))?;
        let parts =
            [&text[..4], "-", &text[4..6], "-", &text[6..11], ":", &text[11..13], ":", &text[13..]];
        parts.concat().parse().ok().map(|it: values::Time| Time(it.0))
    }

    /// The date, region, service and terminator from which the signing key is derived.
    pub fn scope(&self) -> [&str; 4] {
        [self.timestamp.get(..8).unwrap_or_default(), &self.region, &self.service, "aws4_request"]
    }

    /// The text whose HMAC is the signature. `None` if the body was not received, or is not the declared one.
    pub fn string_to_sign(&self) -> Option<String> {
        let body = hex::encode(self.body_digest.get()?);
        let request = hex::encode(
            Sha256::new_with_prefix(&self.canonical_head).chain_update(&body).finalize(),
        );
        let text =
            ["AWS4-HMAC-SHA256", &self.timestamp, &self.scope().join("/"), &request].join("\n");
        self.declared_digest.as_ref().is_none_or(|it| *it == body).then_some(text)
    }

    /// Checks everything but the signature itself.
    pub fn check(&self, key: &AccessKey, region: &str, now: Time) -> Result<(), SignatureFailure> {
        let token = self.session_token.as_ref().map(|it| <[u8; 32]>::from(Sha256::digest(it)));
        if token != key.session_digest || key.aws_id() != self.access_key_id {
            return Err(SignatureFailure::UnknownCredential);
        }
        if key.expires_at.is_some_and(|at| at <= now) {
            return Err(if token.is_some() {
                SignatureFailure::ExpiredSession
            } else {
                SignatureFailure::UnknownCredential
            });
        }
        match self.time() {
            // An XKS request names the real AWS region that sends it.
            _ if self.region != region && self.kind() == AccessKeyKind::Kms => {
                Err(SignatureFailure::OtherRegion)
            }
            Some(time) if time > now.plus(CLOCK_SKEW_MAX) => Err(SignatureFailure::TooNew),
            Some(time) if time.plus(CLOCK_SKEW_MAX) >= now => Ok(()),
            Some(_) | None => Err(SignatureFailure::TooOld),
        }
    }
}

impl std::fmt::Debug for SignedRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SignedRequest")
            .field("access_key_id", &self.access_key_id)
            .finish_non_exhaustive()
    }
}

mod set_once {
    use std::sync::OnceLock;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(
        cell: &OnceLock<[u8; 32]>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        cell.get().serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<OnceLock<[u8; 32]>, D::Error> {
        Ok(Option::<[u8; 32]>::deserialize(deserializer)?.map_or_default(OnceLock::from))
    }
}
