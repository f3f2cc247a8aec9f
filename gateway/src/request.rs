//! One request, apart from what it asks for.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model_types::{Action, Namespace, NodeId, OperationId};
use pipeline::{About, IdempotencyKey, Invocation, Origin, Precondition, Trace};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::older::{Failed, Whole};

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
pub enum Reach {
    /// To the node that leads.
    Leader,
    /// The caller wants to be told where the leader is, and to ask there itself.
    Told,
    /// Not past this node: another one forwarded it.
    Here,
}

#[derive(Clone, Debug)]
pub struct Request {
    /// Has the receipt once the request is answered.
    pub trace: Trace,
    pub credential: Credential,
    /// Where the caller's connection comes from.
    pub source: Option<IpAddr>,
    /// A trusted proxy told the source.
    pub is_forwarded: bool,
    /// The bytes that the caller signed, where its protocol has it sign.
    pub signed: Option<Vec<u8>>,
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
    pub reach: Reach,
    /// The same request for a leader whose program is older than format 4.
    pub older: Option<Arc<dyn OlderForm>>,
}

/// The same request for a leader whose program is older than format 4, which knows requests only as the
/// door for HTTP has them. With it a rolling upgrade loses no request; once format 4 is in force no member
/// needs it.
pub trait OlderForm: fmt::Debug + Send + Sync {
    /// Of the time that its caller is willing to wait this much is left.
    fn encode(&self, request: &Request, remaining: Duration) -> Bytes;

    /// Reads what the leader sent back.
    fn read(&self, answer: Bytes) -> Result<Whole, Failed>;
}

impl Request {
    /// One of the node itself, without a caller.
    pub(crate) fn of_node(operation: OperationId, deadline: Instant) -> Self {
        let (trace, source, is_forwarded, signed, namespace, dry_run) = Default::default();
        let (precondition, idempotency, stale, older) = Default::default();
        Self {
            trace,
            credential: Credential::None,
            source,
            is_forwarded,
            signed,
            id: operation.to_string(),
            operation,
            namespace,
            deadline,
            dry_run,
            precondition,
            idempotency,
            stale,
            reach: Reach::Leader,
            older,
        }
    }

    pub(crate) fn invocation(&self, action: Action, edge: NodeId) -> Invocation {
        Invocation {
            action,
            about: About::default(),
            attempt: 1,
            trace: self.trace.clone(),
            credential: self.credential.shown(),
            request_id: self.id.clone(),
            operation: self.operation,
            namespace: self.namespace.clone(),
            deadline: self.deadline,
            dry_run: self.dry_run,
            precondition: self.precondition.clone(),
            idempotency: self.idempotency.clone(),
            stale: self.stale,
            origin: Origin {
                edge,
                source: self.source,
                is_forwarded: self.is_forwarded,
                signed: self.signed.clone(),
            },
        }
    }
}

impl Credential {
    /// What the state can be asked for.
    pub fn shown(&self) -> pipeline::Credential {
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
