//! A mock three-node cluster in one process, for testing the gateway and protocol crates. The nodes
//! serve one request of each kind and record what they execute. Tests can inject network faults.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{Future, ready};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use model::{Attribution, AuditedOperation, CommitVerdict, IntendedOutcome, Principal, ReadSet};
use model_types::{Action, NodeId, OperationId, Version};
use pipeline::{AuditRecord, Environment, Error, FollowerRecords, RemoteVerdict, RequestContext};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::erased::{
    DecodedRequest, EncodedRequest, ErasedRequest, ErasedResponse, typed_requests,
};
use crate::forwarding::audit_records::serve_audit_records;
use crate::forwarding::envelope::serve_forwarded;
use crate::forwarding::forwarder::{ForwardError, ForwardFormat, Forwarder};
use crate::monitor::RequestMonitor;
use crate::node::{CatchUp, Node, Record, ResponseFuture};
use crate::requests::execute::ServiceRequest;
use crate::requests::sealing::{BatchResults, OperationResult};
use crate::requests::{Authenticate, Encrypt};
use crate::{AdmittedRequest, Credential, Dispatcher, Gateway, GatewayOptions, RequestMetadata};

/// The only bearer token that the mock nodes accept.
pub const TOKEN: &str = "t0ken";
/// How long a request waits for a leader in the mock cluster.
pub const LEADER_WAIT: Duration = Duration::from_millis(300);

type ForwardFuture<'a> = Pin<Box<dyn Future<Output = Result<Bytes, ForwardError>> + Send + 'a>>;

/// Returns a request without a credential that counts as having passed the gateway's checks, for
/// unit tests of handlers.
pub fn admitted_request(action: Action) -> AdmittedRequest {
    let request =
        RequestMetadata::new(Credential::None, "r-1".into(), OperationId([1; 16]), Instant::now());
    AdmittedRequest::for_tests(action, request)
}

/// One node of a [`MockCluster`].
#[derive(Clone, Debug)]
pub struct MockNode {
    id: NodeId,
    environment: Environment,
    cluster: Arc<MockCluster>,
}

/// Three mock nodes with ids 1 to 3, and the simulated network between them.
pub struct MockCluster {
    leader: watch::Sender<Option<(u64, NodeId)>>,
    dispatchers: OnceLock<BTreeMap<NodeId, Dispatcher<MockNode>>>,
    faults: Mutex<BTreeMap<NodeId, Fault>>,
    /// The executed requests in order, each with the node that executed it.
    executed: Mutex<Vec<(NodeId, RequestContext)>>,
    /// The value that every mock node reports as the time since it last heard from a leader.
    leader_contact_age: Mutex<Option<Duration>>,
    /// The nodes that have not replicated [`TOKEN`] yet.
    lagging: Mutex<BTreeSet<NodeId>>,
    /// The nodes that have no state yet.
    joining: Mutex<BTreeSet<NodeId>>,
    barriers: AtomicUsize,
    /// Shared by all nodes. A test can set it before the first request.
    pub(crate) monitor: OnceLock<RequestMonitor>,
    audit_log: Mutex<Vec<(NodeId, Action)>>,
    unauthenticated: Mutex<Vec<Option<IpAddr>>>,
    serves_on_any: AtomicBool,
    /// For each message that a follower sent with audit records, their attempt numbers by caller.
    record_messages: Mutex<Vec<Vec<Vec<u16>>>>,
}

impl std::fmt::Debug for MockCluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MockCluster").field("executed", &self.executed()).finish_non_exhaustive()
    }
}

/// A fault that affects the requests forwarded to one mock node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    /// The node is unreachable.
    Dead,
    /// The node executes requests, but its responses are lost.
    DropsResponses,
    /// The node executes requests, and its responses arrive 10 ms later.
    DelaysResponses,
    /// The node accepts requests, but never executes or answers them.
    Paused,
    /// The node's state is from an older release, and stays so.
    NotMigrated,
    /// The node reports state format 3, so that it rejects newer actions.
    OldFormat,
}

impl MockCluster {
    /// Creates a cluster in which the node with id `leader`, if any, is the leader.
    pub fn new(leader: Option<u64>) -> Arc<Self> {
        let cluster = Arc::new(Self {
            leader: watch::Sender::new(leader.map(|leader| (1, NodeId(leader)))),
            dispatchers: OnceLock::new(),
            faults: Mutex::default(),
            executed: Mutex::default(),
            leader_contact_age: Mutex::new(Some(Duration::ZERO)),
            lagging: Mutex::default(),
            joining: Mutex::default(),
            barriers: AtomicUsize::new(0),
            monitor: OnceLock::new(),
            audit_log: Mutex::default(),
            unauthenticated: Mutex::default(),
            serves_on_any: AtomicBool::new(false),
            record_messages: Mutex::default(),
        });
        let options = GatewayOptions { leader_wait: LEADER_WAIT, ..GatewayOptions::default() };
        let dispatchers = (1..=3).map(|id| {
            let node = MockNode {
                id: NodeId(id),
                environment: Environment::system(),
                cluster: Arc::clone(&cluster),
            };
            (NodeId(id), Dispatcher::new(node.clone(), Arc::new(node), options))
        });
        assert!(cluster.dispatchers.set(dispatchers.collect()).is_ok(), "dispatchers already set");
        cluster
    }

    pub fn dispatcher(&self, node: u64) -> &Dispatcher<MockNode> {
        &self.dispatchers.get().expect("`new` sets the dispatchers")[&NodeId(node)]
    }

    /// Creates a gateway in front of a node's dispatcher.
    pub fn gateway(&self, node: u64) -> Gateway<MockNode> {
        Gateway::new(self.dispatcher(node).clone())
    }

    /// Counts failed logins from `source` at a node until the address is throttled.
    pub fn throttle(&self, node: u64, source: IpAddr) {
        while self.dispatcher(node).count_failed_login(Some(source)).is_ok() {}
    }

    /// The audit records so far, each with the node that wrote it.
    pub fn audit_log(&self) -> Vec<(NodeId, Action)> {
        self.audit_log.lock().unwrap().clone()
    }

    /// Lets followers compute the [`Use`] request themselves.
    pub fn serve_on_any_node(&self) {
        self.serves_on_any.store(true, Ordering::Relaxed);
    }

    /// For each message with audit records that reached a leader, their attempt numbers by caller.
    pub fn record_messages(&self) -> Vec<Vec<Vec<u16>>> {
        self.record_messages.lock().unwrap().clone()
    }

    /// Makes a node the leader in a new term.
    pub fn set_leader(&self, leader: u64) {
        self.leader.send_modify(|now| *now = Some((now.map_or(1, |(t, _)| t) + 1, NodeId(leader))));
    }

    /// Leaves the cluster without a leader.
    pub fn lose_leader(&self) {
        self.leader.send_replace(None);
    }

    /// Sets the time since the nodes last had contact with a leader.
    pub fn set_leader_contact_age(&self, age: Option<Duration>) {
        *self.leader_contact_age.lock().unwrap() = age;
    }

    /// Makes a node reject [`TOKEN`] and report the oldest state format, until it
    /// has caught up with the leader.
    pub fn lag(&self, node: u64) {
        self.lagging.lock().unwrap().insert(NodeId(node));
    }

    /// Leaves a node without a state until it has caught up with the leader.
    pub fn join(&self, node: u64) {
        self.joining.lock().unwrap().insert(NodeId(node));
    }

    /// The number of read barriers that the leader has run.
    pub fn barriers(&self) -> usize {
        self.barriers.load(Ordering::Relaxed)
    }

    /// The source addresses of the rejected unauthenticated requests, in order.
    pub fn unauthenticated(&self) -> Vec<Option<IpAddr>> {
        self.unauthenticated.lock().unwrap().clone()
    }

    /// Applies `fault` to all requests that are forwarded to `node` from now on.
    pub fn inject_fault(&self, node: u64, fault: Fault) {
        self.faults.lock().unwrap().insert(NodeId(node), fault);
    }

    /// Removes all injected faults.
    pub fn heal(&self) {
        self.faults.lock().unwrap().clear();
    }

    /// The node and operation id of each executed request, in order.
    pub fn executed(&self) -> Vec<(NodeId, OperationId)> {
        self.executed
            .lock()
            .unwrap()
            .iter()
            .map(|(node, context)| (*node, context.operation))
            .collect()
    }

    /// The context of the most recently executed request.
    pub fn last_context(&self) -> Option<RequestContext> {
        self.executed.lock().unwrap().last().map(|(_, context)| context.clone())
    }
}

impl MockNode {
    fn audit(&self, action: Action, context: &mut RequestContext) {
        let mut log = self.cluster.audit_log.lock().unwrap();
        context.progress.leaf = Some(log.len() as u64);
        log.push((self.id, action));
    }
}

impl Node for MockNode {
    fn id(&self) -> NodeId {
        self.id
    }

    fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.cluster.leader.subscribe()
    }

    fn api_address(&self, node: NodeId) -> Option<String> {
        Some(format!("node-{node}:8443"))
    }

    fn monitor(&self) -> &RequestMonitor {
        self.cluster.monitor.get_or_init(RequestMonitor::default)
    }

    fn environment(&self) -> &Environment {
        &self.environment
    }

    fn knows_from(&self, credential: &pipeline::Credential, _: Option<IpAddr>) -> bool {
        self.knows(credential)
    }

    fn barrier(&self) -> ResponseFuture<'_, u64> {
        self.cluster.barriers.fetch_add(1, Ordering::Relaxed);
        Box::pin(async {
            // Yield, so that concurrent requests arrive while the barrier is in progress.
            tokio::task::yield_now().await;
            Ok(0)
        })
    }

    fn wait_applied(&self, _: u64, _: Instant) -> ResponseFuture<'_, ()> {
        self.cluster.lagging.lock().unwrap().remove(&self.id);
        self.cluster.joining.lock().unwrap().remove(&self.id);
        Box::pin(ready(Ok(())))
    }

    fn state_format(&self) -> Result<u16, Error> {
        let fault = self.cluster.faults.lock().unwrap().get(&self.id).copied();
        if self.cluster.lagging.lock().unwrap().contains(&self.id) {
            return Ok(model::FORMAT_OLDEST);
        }
        Ok(if fault == Some(Fault::OldFormat) { 3 } else { model::FORMAT })
    }

    fn is_migrated(&self) -> bool {
        let has_fault =
            self.cluster.faults.lock().unwrap().get(&self.id) == Some(&Fault::NotMigrated);
        !has_fault && !self.cluster.joining.lock().unwrap().contains(&self.id)
    }

    fn record<'a>(
        &'a self,
        record: &'a Record,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, u64> {
        if !self.knows(&context.credential) {
            return Box::pin(ready(Err(Error::Unauthenticated)));
        }
        self.audit(record.action, context);
        Box::pin(ready(Ok(0)))
    }

    fn may_compute_as_follower(&self) -> bool {
        self.cluster.serves_on_any.load(Ordering::Relaxed)
    }

    async fn commit_for_follower(
        &self,
        _: NodeId,
        groups: Vec<FollowerRecords>,
    ) -> Vec<RemoteVerdict> {
        let attempts = |group: &FollowerRecords| {
            group.entries.iter().map(|it| it.attribution.attempt).collect()
        };
        self.cluster.record_messages.lock().unwrap().push(groups.iter().map(attempts).collect());
        // The leaf index is the first byte of the operation id, so that tests can match them.
        let verdicts = |group: FollowerRecords| {
            let is_known = self.knows(&group.credential);
            group.entries.into_iter().map(move |entry| {
                let committed =
                    RemoteVerdict::Committed(CommitVerdict::Stands, entry.operation.0[0].into());
                if is_known { committed } else { RemoteVerdict::Declined }
            })
        };
        groups.into_iter().flat_map(verdicts).collect()
    }

    fn count_unauthenticated(&self, source: Option<IpAddr>) {
        self.cluster.unauthenticated.lock().unwrap().push(source);
    }

    fn was_removed(&self) -> bool {
        false
    }

    fn leader_contact_age(&self) -> Option<Duration> {
        *self.cluster.leader_contact_age.lock().unwrap()
    }

    fn knows(&self, credential: &pipeline::Credential) -> bool {
        let digest = crypto::sha256(TOKEN.as_bytes());
        *credential == pipeline::Credential::Bearer { digest }
            && !self.cluster.lagging.lock().unwrap().contains(&self.id)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the mock supports only these actions")]
    fn decode(action: Action, mut body: EncodedRequest<'_>) -> Option<DecodedRequest<Self>> {
        match action {
            Action::RotateKey => body.decode::<_, Change>(),
            Action::Encrypt => body.decode::<_, Encrypt>(),
            Action::Sign => body.decode::<_, Use>(),
            Action::ListKeys => body.decode::<_, Read>(),
            Action::TransferLeader => body.decode::<_, Once>(),
            Action::RevokeToken => body.decode::<_, RevokeOwnToken>(),
            Action::CreateToken => body.decode::<_, MakeSecret>(),
            Action::ShowKey => body.decode::<_, CutOff>(),
            Action::DisableKey => body.decode::<_, Panics>(),
            Action::Authenticate => body.decode::<_, Authenticate>(),
            Action::Record => body.decode::<_, Record>(),
            Action::CatchUp => body.decode::<_, CatchUp>(),
            _ => None,
        }
    }

    fn execute<'a>(
        &'a self,
        request: ErasedRequest<'a, Self>,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, ErasedResponse> {
        request.0.handle(self, context)
    }
}

impl Forwarder for MockNode {
    fn forward(
        &self,
        to: NodeId,
        encoding: ForwardFormat,
        request: Bytes,
        _: Instant,
    ) -> ForwardFuture<'_> {
        Box::pin(async move {
            let fault = self.cluster.faults.lock().unwrap().get(&to).copied();
            let dispatcher = self.cluster.dispatcher(to.0);
            let node = dispatcher.node();
            let payload = request.clone();
            let serve = async move {
                if encoding == ForwardFormat::AuditRecords {
                    serve_audit_records(node, self.id, payload).await.expect("valid records")
                } else {
                    serve_forwarded(node, self.id, payload).await
                }
            };
            match fault {
                None | Some(Fault::NotMigrated | Fault::OldFormat) => Ok(serve.await),
                Some(Fault::Dead) => Err(ForwardError::NotSent),
                Some(Fault::DropsResponses) => {
                    serve.await;
                    Err(ForwardError::Unknown)
                }
                Some(Fault::DelaysResponses) => {
                    let response = serve.await;
                    tokio::time::sleep(Duration::from_millis(10)).await;
                    Ok(response)
                }
                Some(Fault::Paused) => std::future::pending().await,
            }
        })
    }
}

macro_rules! mock_requests {
    ($($name:ident: $action:ident = |$node:ident, $context:ident| $serve:expr;)*) => {$(
        #[derive(Debug, Deserialize, Serialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {}

        impl ServiceRequest<MockNode> for $name {
            const ACTION: Action = Action::$action;
            /// The id of the node that executed the request.
            type Response = NodeId;

            async fn handle(
                &self,
                $node: &MockNode,
                $context: &mut RequestContext,
            ) -> Result<NodeId, Error> {
                $serve.await
            }
        }

        typed_requests!(MockNode: $name);
    )*};
}

mock_requests! {
    Change: RotateKey = |node, context| ready(act(node, context));
    Use: Sign = |node, context| compute(node, context);
    Read: ListKeys = |node, context| ready(act(node, context));
    Status: ShowCluster = |node, context| ready(act(node, context));
    Once: TransferLeader = |node, context| ready(act(node, context));
    RevokeOwnToken: RevokeToken = |node, context| ready(revoke_own_token(node, context));
    MakeSecret: CreateToken = |node, context| ready(make_secret(node, context));
    CutOff: ShowKey = |node, _context| cut_off(node);
    Panics: DisableKey = |node, context| async { panicked(node, context) };
    UnknownToLeader: MakeSnapshot = |node, context| ready(act(node, context));
}

impl ServiceRequest<MockNode> for Authenticate {
    const ACTION: Action = Action::Authenticate;
    type Response = ();

    async fn handle(&self, node: &MockNode, context: &mut RequestContext) -> Result<(), Error> {
        if node.knows(&context.credential) { Ok(()) } else { Err(Error::Unauthenticated) }
    }
}

/// The mock's encryption returns the bytes `ciphertext` for every item.
impl ServiceRequest<MockNode> for Encrypt {
    const ACTION: Action = Action::Encrypt;
    type Response = BatchResults;

    async fn handle(
        &self,
        node: &MockNode,
        context: &mut RequestContext,
    ) -> Result<BatchResults, Error> {
        act(node, context)?;
        node.audit(Action::Encrypt, context);
        let result = || OperationResult {
            secret: None,
            bytes: b"ciphertext".to_vec(),
            public_key: Vec::new(),
            scheme: None,
            is_invalid: false,
            is_compromised: false,
            key: self.name.to_string(),
            version: Version(1),
        };
        Ok(self.items.iter().map(|_| Ok(result())).collect())
    }
}

typed_requests!(MockNode: Authenticate, Encrypt);

/// Records the request as executed if the node is the leader and the credential is valid.
fn act(node: &MockNode, context: &RequestContext) -> Result<NodeId, Error> {
    if node.cluster.leader.borrow().is_none_or(|(_, leader)| leader != node.id) {
        return Err(Error::NotLeader { leader: None });
    }
    if !node.knows(&context.credential) {
        return Err(Error::Unauthenticated);
    }
    if context.dry_run {
        return Err(Error::DryRun);
    }
    node.cluster.executed.lock().unwrap().push((node.id, context.clone()));
    Ok(node.id)
}

/// Like [`act`], but a follower succeeds if it has replicated [`TOKEN`] and the leader commits its
/// audit record.
async fn compute(node: &MockNode, context: &mut RequestContext) -> Result<NodeId, Error> {
    let Some(leader) = context.progress.remote_committer.clone() else { return act(node, context) };
    if node.cluster.lagging.lock().unwrap().contains(&node.id) {
        return Err(Error::NotLeader { leader: None });
    }
    match leader.commit(audit_record(context)).await {
        RemoteVerdict::Committed(_, leaf) => context.progress.leaf = Some(leaf),
        RemoteVerdict::Declined => return Err(Error::NotLeader { leader: None }),
        RemoteVerdict::Unknown => return Err(Error::OutcomeUnknown),
    }
    Ok(node.id)
}

fn audit_record(context: &RequestContext) -> AuditRecord {
    let (key, roles, namespace, policies, anchors, valid_until) = Default::default();
    let by = Principal::Cluster;
    let read_set = ReadSet { key, by, roles, namespace, policies, anchors, valid_until };
    let RequestContext { action, attempt, operation, .. } = *context;
    let (request_id, edge, source, details) = Default::default();
    let attribution =
        Attribution { action, attempt, request_id, edge, source, details, basis: None };
    let (basis, decided_at, versions, aad, again) = Default::default();
    let intent = IntendedOutcome::Release;
    let entry = AuditedOperation {
        operation,
        attribution,
        basis,
        decided_at,
        intent,
        versions,
        aad,
        again,
    };
    AuditRecord { read_set: Arc::new(read_set), entry }
}

/// Simulates revoking the caller's own token, so that a retry fails authentication.
fn revoke_own_token(node: &MockNode, context: &RequestContext) -> Result<NodeId, Error> {
    repeated(node, context, Error::Unauthenticated)
}

fn make_secret(node: &MockNode, context: &RequestContext) -> Result<NodeId, Error> {
    repeated(node, context, Error::AlreadyDone { id: "7f".into() })
}

fn repeated(node: &MockNode, context: &RequestContext, error: Error) -> Result<NodeId, Error> {
    let mut executed = node.cluster.executed.lock().unwrap();
    executed.push((node.id, context.clone()));
    if executed.len() == 1 { Ok(node.id) } else { Err(error) }
}

/// Simulates node 1 as a leader without a quorum, which fails with `NotLeader` after a delay.
async fn cut_off(node: &MockNode) -> Result<NodeId, Error> {
    if node.id != NodeId(1) {
        return Ok(node.id);
    }
    tokio::time::sleep(LEADER_WAIT).await;
    Err(Error::NotLeader { leader: None })
}

fn panicked(node: &MockNode, context: &RequestContext) -> Result<NodeId, Error> {
    act(node, context)?;
    panic!("injected panic in a request handler")
}
