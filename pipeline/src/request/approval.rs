//! The approval state that accompanies a request through the gateway and the pipeline.

use model::{ApprovalRequest, ApprovalSubject, ApprovalTarget, Quorum};
use model_types::{ApprovalId, Effect, Revision, Time};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// An HTTP request as the client sent it. If it needs approval, approvers see it, and it is sent again
/// when it is executed.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct OriginalRequest {
    pub method: String,
    pub path: String,
    pub body: Zeroizing<String>,
    /// The approval that this request executes. Otherwise, an equal approved request is looked up.
    pub approval: Option<ApprovalId>,
}

impl std::fmt::Debug for OriginalRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OriginalRequest").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The approval data that the gateway, the services and the pipeline share while they handle a
/// request.
#[derive(Clone, Debug, Default)]
pub struct ApprovalProgress {
    /// A hash of the typed request, if its action can need approval.
    pub request_digest: Option<[u8; 32]>,
    /// Set by a service if the request needs a second admin's approval although no rule says so.
    pub needs_second_admin: bool,
    /// The parameters of a cryptographic operation, which its service sets. Approvers see them if
    /// the request did not come through the native API.
    pub details: Vec<(String, String)>,
    /// Set if the request was held back, and must now be stored for its approvers.
    pub demand: Option<Box<ApprovalDemand>>,
    /// The executed approval and its approvers, for the audit record.
    pub(crate) audit_details: Vec<(String, String)>,
}

/// An authorized and valid request that needs approval, and is not stored yet.
#[derive(Clone, Debug)]
pub struct ApprovalDemand {
    pub subject: ApprovalSubject,
    pub targets: Vec<(ApprovalTarget, Revision)>,
    pub fingerprint: [u8; 16],
    pub quorums: Vec<Quorum>,
    /// What approvers see if the request did not come through the native API.
    pub details: Vec<(String, String)>,
    /// The effects that can need approval, and that the request's name does not reveal.
    pub effects: Vec<Effect>,
    /// When the key would expire.
    pub key_expires_at: Option<Time>,
}

/// A stored request that lacks approvals.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PendingApproval {
    pub id: ApprovalId,
    pub hash: [u8; 32],
    pub needed: u8,
    pub have: u8,
    pub expires_at: Time,
}

impl PendingApproval {
    pub fn new(request: &ApprovalRequest, needed: u8, have: u8) -> Self {
        Self { id: request.id, hash: request.hash, needed, have, expires_at: request.expires_at }
    }
}
