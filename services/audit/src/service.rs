//! The audit service type, its configuration, and the state that its tasks share.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use audit_search::AuditLogView;
use futures_util::future::join_all;
use model::{AuditHead, AuditLog, Reject, StateReadError, view};
use model_types::NodeId;
use opaque_arc::OpaqueArc;
use outbound::{AllowedHosts, ClientCertificate, Proxy, SinkDirectory};
use pipeline::{AuditRecorder, CallerRequests, Error, LocalState, SystemChanges};
use raft_store::{AddressBook, AuditFiles, LeafError, Replica, View};
use tokio::time::Instant;
use transport::Peers;
use trust::TrustRoot;
use wrapping::Unwrapper;

use crate::peer_protocol::{
    AUDIT_MESSAGE_PREFIX, AuditPeerRequest, AuditPeerResponse, DeliveryFailures, MemberReports,
};
use crate::statistics::RecentRequests;

/// The timeout for a request to another member, and for a commit.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The minimum interval between a member's reports of request counts or sink positions. A healthy
/// member sends each once per second.
const REPORT_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// What the audit service needs to contact other members and to verify operator signatures.
#[derive(Clone)]
pub struct AuditPeers {
    pub peers: Peers,
    pub addresses: Arc<dyn AddressBook>,
    /// Returns the operator keys that this node has verified. Tampering with the replicated state
    /// cannot add to them.
    pub operators: Arc<dyn Fn() -> Arc<TrustRoot> + Send + Sync>,
}

/// This node's audit log configuration.
#[derive(Clone, Debug)]
pub struct AuditOptions {
    /// The maximum disk space for the audit log on this node, in bytes.
    pub bytes_max: Option<u64>,
    pub sink_directory: SinkDirectory,
    pub hosts: AllowedHosts,
    /// The proxy for sinks, and for witnesses unless `witness_proxy` is set.
    pub proxy: Option<Proxy>,
    pub witness_proxy: Option<Proxy>,
    /// The TLS client certificate to present to sinks that request one.
    pub client_certificate: Option<ClientCertificate>,
}

/// The capabilities that the audit service needs from the request pipeline and from storage.
#[derive(Debug)]
pub struct AuditHandles {
    pub local: LocalState,
    pub requests: CallerRequests,
    pub system: SystemChanges,
    pub recorder: AuditRecorder,
    /// Provides this node's audit log files and its disk and replication status.
    pub replica: Replica,
}

/// Signs, replicates, searches, delivers and prunes the audit log. Clones share the same state.
#[derive(Clone, Debug)]
pub struct AuditService {
    pub(crate) local: LocalState,
    pub(crate) requests: CallerRequests,
    pub(crate) system: SystemChanges,
    pub(crate) recorder: AuditRecorder,
    pub(crate) replica: Replica,
    pub(crate) log_view: AuditLogView,
    pub(crate) unwrapper: Unwrapper,
    pub(crate) members: OpaqueArc<AuditPeers>,
    pub(crate) options: Arc<AuditOptions>,
    pub(crate) shared: OpaqueArc<AuditTaskState>,
}

#[derive(Debug, Default)]
pub(crate) struct AuditTaskState {
    pub(crate) wants_checkpoint: AtomicBool,
    pub(crate) wants_cosigned: AtomicBool,
    /// The index of the oldest audit record that fits on this node's disk.
    pub(crate) floor: AtomicU64,
    /// This node has deleted its audit records below this index for lack of disk space. Unlike
    /// `floor`, the value is kept when space becomes available again, because the deletion must
    /// still be recorded.
    pub(crate) dropped: AtomicU64,
    /// Why the audit log is degraded, if it is.
    pub(crate) degraded_reason: Mutex<Option<&'static str>>,
    /// The largest checkpoint size for which a caller has requested witness cosignatures.
    pub(crate) wants_witnessed: AtomicU64,
    pub(crate) recent_requests: Mutex<RecentRequests>,
    pub(crate) failures: Mutex<DeliveryFailures>,
    /// The members' latest audit log reports. Only the leader collects them.
    pub(crate) reports: Mutex<MemberReports>,
    /// When each member last submitted each kind of report, for rate limiting.
    last_report_at: Mutex<BTreeMap<(NodeId, &'static str), Instant>>,
}

impl AuditService {
    pub fn new(
        handles: AuditHandles,
        unwrapper: Unwrapper,
        members: AuditPeers,
        options: AuditOptions,
    ) -> Self {
        let AuditHandles { local, requests, system, recorder, replica } = handles;
        Self {
            local,
            requests,
            system,
            recorder,
            log_view: AuditLogView::new(replica.clone()),
            replica,
            unwrapper,
            members: OpaqueArc::new(members),
            options: options.into(),
            shared: OpaqueArc::default(),
        }
    }

    /// Returns a handle for reading this node's copy of the log, which checks no permission.
    pub fn log_view(&self) -> AuditLogView {
        self.log_view.clone()
    }

    /// Returns [`AuditPeers::operators`].
    pub fn operators(&self) -> Arc<dyn Fn() -> Arc<TrustRoot> + Send + Sync> {
        Arc::clone(&self.members.operators)
    }

    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&View<'_>) -> Result<T, StateReadError>,
    ) -> Result<T, Error> {
        Ok(self.local.read(read)?)
    }

    pub(crate) fn log(&self) -> Result<(AuditLog, AuditHead), Error> {
        let stored = self.read(|view| Ok(view::audit_log(view)?.zip(view::audit_head(view)?)))?;
        Ok(stored.ok_or_else(Reject::no_audit_log)?)
    }

    /// Runs `work` on the audit log files, on a thread that may block.
    pub(crate) async fn with_files<T: Send + 'static>(
        &self,
        work: impl FnOnce(&AuditFiles) -> Result<T, LeafError> + Send + 'static,
    ) -> Result<T, Error> {
        let view = self.log_view.clone();
        pipeline::spawn_blocking(move || view.read_files(work))
            .await
            .map_err(|_| Error::ShuttingDown)?
    }

    /// Whether `node` sent this kind of report too recently. The rate limit stops a member from
    /// flooding the Raft log.
    pub(crate) fn is_rate_limited(&self, node: NodeId, kind: &'static str) -> bool {
        lock(&self.shared.last_report_at)
            .insert((node, kind), Instant::now())
            .is_some_and(|last| last.elapsed() < REPORT_INTERVAL_MIN)
    }

    pub(crate) fn other_members(&self) -> Result<Vec<NodeId>, Error> {
        let members = self.read(|view| view::present_members(view))?;
        Ok(members
            .iter()
            .map(|member| member.node)
            .filter(|node| *node != self.local.node_id())
            .collect())
    }

    /// Sends a request to a peer. Returns `None` on any failure, because all callers retry later.
    pub(crate) async fn call_peer(
        &self,
        node: NodeId,
        message: &AuditPeerRequest,
    ) -> Option<AuditPeerResponse> {
        let address = self.members.addresses.peer_address(node)?;
        let request = [vec![AUDIT_MESSAGE_PREFIX], trust::encode(message)].concat();
        let until = Instant::now()
            + if let AuditPeerRequest::Leaves(_) = message {
                10 * REQUEST_TIMEOUT
            } else {
                REQUEST_TIMEOUT
            };
        let reply = self
            .members
            .peers
            .call(node.0, &address, transport::Channel::Forward, request.into(), until)
            .await;
        trust::decode(&reply.ok()?).ok()
    }

    pub(crate) async fn call_peers(
        &self,
        nodes: Vec<NodeId>,
        message: &AuditPeerRequest,
    ) -> Vec<(NodeId, Option<AuditPeerResponse>)> {
        let call = |node| async move { (node, self.call_peer(node, message).await) };
        join_all(nodes.into_iter().map(call)).await
    }
}

impl fmt::Debug for AuditPeers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AuditPeers(..)")
    }
}

pub(crate) fn commit_deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
