//! The metadata that every request carries, regardless of its type and protocol.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use model_types::{Action, Namespace, NodeId, OperationId};
use pipeline::{
    IdempotencyKey, Precondition, RequestAttributes, RequestContext, RequestOrigin, RequestProgress,
};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use zeroize::Zeroizing;

/// The credential exactly as the caller presented it.
///
/// Followers forward a bearer token itself, not its hash. If the leader accepted hashes, an
/// attacker who can impersonate a node could authenticate with the token hashes from a stolen copy
/// of the replicated state.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub enum Credential {
    None,
    Bearer(Zeroizing<Vec<u8>>),
    /// A client certificate chain in DER, leaf first.
    Certificates(Vec<Vec<u8>>),
    /// The `SubjectPublicKeyInfo` of the certificate with which a KMIP client connected.
    KmipCertificate(Vec<u8>),
    /// Like `KmipCertificate`, for a client of the AWS API.
    RegisteredCertificate(Vec<u8>),
    Signed(Arc<pipeline::SignedRequest>),
}

/// What a follower does with a request that needs the leader.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Routing {
    /// Forward the request to the leader.
    Leader,
    /// Return the leader's address, so that the caller can connect to it directly.
    Redirect,
}

/// The caller, ids, deadline and options of a request.
#[derive(Clone, Debug)]
pub struct RequestMetadata {
    pub credential: Credential,
    /// The caller's IP address, if it is known.
    pub source: Option<IpAddr>,
    /// The source address was reported by a trusted proxy.
    pub is_forwarded: bool,
    pub id: String,
    /// An id that stays the same across retries of this request, so that the state machine applies
    /// its change only once.
    pub operation: OperationId,
    pub namespace: Namespace,
    pub deadline: Instant,
    pub dry_run: bool,
    pub precondition: Precondition,
    pub idempotency: Option<IdempotencyKey>,
    /// Serve a read from the local state, which may lag behind the leader's.
    pub stale: bool,
    pub routing: Routing,
    /// The HTTP request, if its action can need approval.
    pub original: Option<Arc<pipeline::OriginalRequest>>,
    /// The reason that the caller gave for a change or an export.
    pub reason: Option<String>,
    pub hints: pipeline::ProtocolHints,
}

impl RequestMetadata {
    /// Metadata for a request that the node itself makes, without a credential.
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
            original: None,
            reason: None,
            hints: pipeline::ProtocolHints::default(),
        }
    }

    pub(crate) fn context(&self, action: Action, gateway_node: NodeId) -> RequestContext {
        RequestContext {
            action,
            attributes: RequestAttributes::default(),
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
            origin: RequestOrigin {
                gateway_node,
                source: self.source,
                is_forwarded: self.is_forwarded,
                original: self.original.clone(),
                reason: self.reason.clone(),
                hints: self.hints.clone(),
            },
        }
    }
}

/// Hashes a request, to detect an idempotency key that is reused for a different request.
///
/// These hashes are stored in the replicated state and compared with later retries, so every
/// release must pass the same arguments for the same request.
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

    /// The credential of a KMIP client that presented this certificate chain.
    pub fn kmip(certificates: &[Vec<u8>]) -> Self {
        leaf_public_key(certificates).map_or(Self::None, Self::KmipCertificate)
    }

    /// The credential of an AWS client that presented this certificate chain instead of a signature.
    pub fn registered(certificates: &[Vec<u8>]) -> Self {
        leaf_public_key(certificates).map_or(Self::None, Self::RegisteredCertificate)
    }

    /// Converts the credential to the type that the request pipeline verifies. A bearer token is
    /// replaced by its hash.
    pub fn to_verifiable(&self) -> pipeline::Credential {
        match self {
            Self::None => pipeline::Credential::None,
            Self::Bearer(text) => pipeline::Credential::bearer(text),
            Self::Certificates(chain) => {
                pipeline::Credential::Certificates { chain: chain.clone() }
            }
            Self::KmipCertificate(spki) => pipeline::Credential::kmip_certificate(spki),
            Self::RegisteredCertificate(spki) => pipeline::Credential::RegisteredCertificate {
                fingerprint: pipeline::key_fingerprint(spki),
            },
            Self::Signed(signed) => pipeline::Credential::Signed(Arc::clone(signed)),
        }
    }
}

/// Returns the `SubjectPublicKeyInfo` of the first certificate in a chain.
fn leaf_public_key(certificates: &[Vec<u8>]) -> Option<Vec<u8>> {
    identity::CertificateKey::from_der(certificates.first()?).map(|key| key.spki)
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "None",
            Self::Bearer(_) => "Bearer(..)",
            Self::Certificates(_) => "Certificates(..)",
            Self::KmipCertificate(_) => "KmipCertificate(..)",
            Self::RegisteredCertificate(_) => "RegisteredCertificate(..)",
            Self::Signed(_) => "Signed(..)",
        })
    }
}
