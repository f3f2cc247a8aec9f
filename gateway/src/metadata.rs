//! One request, apart from what it asks for.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model_types::{Action, Namespace, NodeId, OperationId};
use pipeline::{About, IdempotencyKey, Invocation, Origin, Precondition, RequestProgress};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::forwarding::legacy::{AttemptError, LegacyResponse};

/// What the caller showed, as it came.
///
/// The text of a token travels to the leader, which hashes it. What the state knows of a token is thereby
/// worth nothing to whoever copies a state and speaks for a member.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub enum Credential {
    None,
    Bearer(Zeroizing<Vec<u8>>),
    /// A client's certificate, and those that follow it.
    Certificates(Vec<Vec<u8>>),
    /// The digest of a token's text: all that members forward whose program is older than format 4.
    #[serde(skip)]
    Digest([u8; 32]),
}

/// How far a request is taken.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Routing {
    /// To the node that leads.
    Leader,
    /// The caller wants to be told where the leader is, and to ask there itself.
    Redirect,
    /// Not past this node: another one forwarded it.
    Here,
}

#[derive(Clone, Debug)]
pub struct RequestMetadata {
    pub credential: Credential,
    /// Where the caller's connection comes from.
    pub source: Option<IpAddr>,
    /// A trusted proxy told the source.
    pub is_forwarded: bool,
    pub id: String,
    /// Kept when the request is repeated: a change that is told twice happens once.
    pub operation: OperationId,
    pub namespace: Namespace,
    pub deadline: Instant,
    pub dry_run: bool,
    pub precondition: Precondition,
    pub idempotency: Option<IdempotencyKey>,
    /// Read from this node's own state, however old.
    pub stale: bool,
    pub routing: Routing,
    /// The same request for a leader whose program is older than format 4.
    pub legacy: Option<Arc<dyn LegacyEncoder>>,
}

/// The same request for a leader whose program is older than format 4, which knows requests only as the
/// door for HTTP has them. With it a rolling upgrade loses no request; once format 4 is in force no member
/// needs it.
pub trait LegacyEncoder: fmt::Debug + Send + Sync {
    /// Of the time that its caller is willing to wait this much is left.
    fn encode(&self, request: &RequestMetadata, remaining: Duration) -> Bytes;

    /// Reads what the leader sent back.
    fn read(&self, response: Bytes) -> Result<LegacyResponse, AttemptError>;
}

impl RequestMetadata {
    /// One of the node itself, without a caller.
    pub(crate) fn internal(operation: OperationId, deadline: Instant) -> Self {
        Self::new(Credential::None, operation.to_string(), operation, deadline)
    }

    pub(crate) fn new(
        credential: Credential,
        id: String,
        operation: OperationId,
        deadline: Instant,
    ) -> Self {
        Self {
            credential,
            source: None,
            is_forwarded: false,
            id,
            operation,
            namespace: Namespace::default(),
            deadline,
            dry_run: false,
            precondition: Precondition::default(),
            idempotency: None,
            stale: false,
            routing: Routing::Leader,
            legacy: None,
        }
    }

    pub(crate) fn context(&self, action: Action, edge: NodeId) -> Invocation {
        Invocation {
            action,
            about: About::default(),
            attempt: 1,
            progress: RequestProgress::default(),
            credential: self.credential.to_verifiable(),
            request_id: self.id.clone(),
            operation: self.operation,
            namespace: self.namespace.clone(),
            deadline: self.deadline,
            dry_run: self.dry_run,
            precondition: self.precondition.clone(),
            idempotency: self.idempotency.clone(),
            stale: self.stale,
            origin: Origin { edge, source: self.source, is_forwarded: self.is_forwarded },
        }
    }
}

/// Hashes a request, to detect an idempotency key that is reused for a different request.
///
/// The replicated state stores fingerprints, so a protocol must never change what it passes here.
pub fn idempotency_fingerprint<'a>(
    operation: &'a str,
    parameters: impl IntoIterator<Item = (&'a str, &'a str)>,
    body: &'a [u8],
) -> [u8; 32] {
    let mut parts = vec![operation.as_bytes()];
    for (name, value) in parameters {
        parts.extend([name.as_bytes(), value.as_bytes()]);
    }
    parts.push(body);
    crypto::digest::sha256_parts(&parts)
}

impl Credential {
    /// Selects the credential of a request. A bearer token takes precedence over a client certificate.
    pub fn new(token: Option<&[u8]>, certificates: &[Vec<u8>]) -> Self {
        match token {
            Some(token) => Self::Bearer(token.to_vec().into()),
            None if certificates.is_empty() => Self::None,
            None => Self::Certificates(certificates.to_vec()),
        }
    }

    /// What the state can be asked for.
    pub fn to_verifiable(&self) -> pipeline::Credential {
        match self {
            Self::None => pipeline::Credential::None,
            Self::Bearer(text) => pipeline::Credential::bearer(text),
            Self::Certificates(chain) => {
                pipeline::Credential::Certificates { chain: chain.clone() }
            }
            Self::Digest(digest) => pipeline::Credential::Bearer { digest: *digest },
        }
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "None",
            Self::Bearer(_) => "Bearer(..)",
            Self::Certificates(_) => "Certificates(..)",
            Self::Digest(_) => "Digest(..)",
        })
    }
}
