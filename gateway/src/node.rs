//! The gateway's interface to the local node, and the requests that every node serves.

use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use model_types::{Action, KeyId, NodeId, RequestKind};
use pipeline::{
    AuditKind, Environment, Error, FollowerRecords, RemoteOutcome, RemoteVerdict,
    RequestAttributes, RequestContext,
};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::erased::{DecodedRequest, EncodedRequest, ErasedRequest, ErasedResponse};
use crate::monitor::RequestMonitor;
use crate::requests::execute::ServiceRequest;

/// How the audit log treats requests with this action.
pub(crate) fn audit_kind(action: Action) -> AuditKind {
    match action.kind() {
        // Audit a backup as a write rather than a read, so that its audit record is committed
        // before any backup data is sent.
        RequestKind::Local if action == Action::MakeBackup => AuditKind::Change,
        RequestKind::Public | RequestKind::Local | RequestKind::Read => AuditKind::Read,
        RequestKind::CryptoOperation => AuditKind::Operation,
        RequestKind::Change | RequestKind::NonIdempotent => AuditKind::Change,
    }
}

/// Asks the leader to write the audit record for a client request that this node serves or rejects
/// itself. The response is a Raft read index: no acknowledged change has a higher index.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    pub action: Action,
    pub about: RequestAttributes,
    pub ending: RemoteOutcome,
}

impl<N: Node> ServiceRequest<N> for Record {
    const ACTION: Action = Action::Record;
    type Response = u64;

    async fn handle(&self, node: &N, context: &mut RequestContext) -> Result<u64, Error> {
        node.record(self, context).await
    }
}

/// An internal request for the leader's Raft read index. A node that has applied the log up to that
/// index has every change acknowledged so far.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CatchUp {}

impl<N: Node> ServiceRequest<N> for CatchUp {
    const ACTION: Action = Action::CatchUp;
    type Response = u64;

    async fn handle(&self, node: &N, _: &mut RequestContext) -> Result<u64, Error> {
        node.barrier().await
    }
}

/// A future that yields a request's response. It is boxed so that the service code behind it is not
/// compiled again in each calling crate.
pub type ResponseFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// What the gateway needs from the local node. Tests implement this with a mock.
pub trait Node: Clone + Send + Sync + 'static {
    fn id(&self) -> NodeId;

    /// Subscribes to the current Raft term and leader, which is `None` while no leader is known.
    fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>>;

    /// The address at which `node` serves the public API.
    fn api_address(&self, node: NodeId) -> Option<String>;

    /// Where this node reports the timings of its requests.
    fn monitor(&self) -> &RequestMonitor;

    /// The name of a joining, current or removed node.
    fn node_name(&self, _node: NodeId) -> Option<String> {
        None
    }

    /// Looks up a key in this node's possibly stale state.
    fn key_by_id(&self, _id: KeyId) -> Result<Option<model::Key>, Error> {
        Ok(None)
    }

    /// Whether this node has not yet caught up with a leader since its process started.
    fn is_starting(&self) -> bool {
        false
    }

    /// The injected clock and RNG, from which request and operation ids are generated.
    fn environment(&self) -> &Environment;

    /// Whether the local, possibly stale state accepts a credential. Never use this to grant
    /// access.
    fn knows(&self, credential: &pipeline::Credential) -> bool;

    /// Whether a credential is valid according to this node's possibly stale state, as in
    /// [`Self::knows`], and may also be used from the IP address `source`.
    fn knows_from(&self, credential: &pipeline::Credential, source: Option<IpAddr>) -> bool;

    /// Runs a Raft read barrier on the leader, and returns a log index at or after every
    /// acknowledged change.
    fn barrier(&self) -> ResponseFuture<'_, u64>;

    /// Waits until the local state machine has applied the log up to `index`.
    fn wait_applied(&self, index: u64, until: Instant) -> ResponseFuture<'_, ()>;

    /// Returns the version of the cluster's storage format, as far as this node knows.
    fn state_format(&self) -> Result<u16, Error>;

    /// Whether this node's state has everything that serving needs.
    fn is_migrated(&self) -> bool;

    /// Runs on the leader to write the audit record for a request that the receiving node served or
    /// rejected without forwarding it.
    fn record<'a>(
        &'a self,
        record: &'a Record,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, u64>;

    /// Whether this follower should try to compute cryptographic operations itself.
    fn may_compute_as_follower(&self) -> bool;

    /// Runs on the leader to commit the audit records of operations that the follower `from`
    /// computed. Returns one verdict for each record.
    fn commit_for_follower(
        &self,
        from: NodeId,
        groups: Vec<FollowerRecords>,
    ) -> impl Future<Output = Vec<RemoteVerdict>> + Send;

    /// Counts a finished request for the cluster's statistics.
    fn count_request(&self, _request: audit_service::CountedRequest) {}

    /// Counts a rejected unauthenticated request for the audit log.
    fn count_unauthenticated(&self, source: Option<IpAddr>);

    /// Whether this node was removed from the cluster. A removed node gets no updates, so it may
    /// consider revoked credentials valid.
    fn was_removed(&self) -> bool;

    /// The time since this node last had contact with a leader, or `None` if it never had any.
    fn leader_contact_age(&self) -> Option<Duration>;

    /// Decodes a request that another node forwarded. Returns `None` if this node does not support it.
    fn decode(action: Action, body: EncodedRequest<'_>) -> Option<DecodedRequest<Self>>;

    /// Executes a request on this node, without forwarding it.
    fn execute<'a>(
        &'a self,
        request: ErasedRequest<'a, Self>,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, ErasedResponse>;
}
