//! Tests that run whole clusters in one process, with embedded HSM tokens, real Raft logs and
//! loopback networking.

// These clusters are connected to backups and the doctor by the same code as a real node.
#[expect(unreachable_pub, reason = "the gateway exports these functions")]
#[path = "../../../gateway/src/services/backups.rs"]
mod backup_glue;
#[expect(unreachable_pub, reason = "the gateway exports these functions")]
#[path = "../../../gateway/src/services/doctor.rs"]
mod doctor_glue;

mod backups;
mod cluster_ca;
mod divergence;
mod doctor;
mod drain;
mod enrolment;
mod expired;
mod exposures;
mod forged_members;
mod formats;
mod full_disks;
mod kits;
mod leadership;
mod liveness;
mod locations;
mod membership;
mod network;
mod node;
mod operators;
mod peer_service;
mod removal;
mod sites;
mod wrong_results;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crypto::SecretBytes;
use crypto::sign::OperatorKey;
use hsm::Slot;
use key_service::{CacheOptions, DecryptItem, EncryptItem, KeyService, NewKey};
use model::{ApproveJoin, EpochState, MembershipState, RequestJoin, view};
use model_types::{
    Action, Algorithm, KeyName, MemberRole, Minting, Namespace, NodeId, OperationId, Purpose, Span,
    Time,
};
use pipeline::{
    AuditKind, AuditRecorder, Clock, ConflictRetry, Credential, Entropy, EntropyError, Environment,
    Error, NodeInfo, Precondition, RequestAttributes, RequestContext, UncheckedChange,
};
use raft_store::{OpenError, RaftHandler, Replica};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;
use transport::{
    BoxFuture, Bytes, CancellationToken, Channel, PeerCaller, PeerRejection, Peers, UploadBody,
};
use trust::Operators;
use trust::signature::MEMBER;
use wrapping::Unwrapper;

use self::full_disks::TestDisk;
use self::network::{HostNameProbe, Network};
use self::node::{
    RestartInfo, TestNode, assemble, assemble_with, joining_node, open_slot, token_path,
};
use self::peer_service::{CutLinks, TestPeerService};
use super::*;
use crate::peer::client::PeerClient;
use crate::{NodeHealth, Role};

const TEST_TIMEOUT: Duration = Duration::from_secs(30);

fn key_name(name: &str) -> KeyName {
    KeyName::new(name).expect("valid key name")
}

/// Returns a request for an AES-256-GCM key with default options.
fn default_key(name: &str) -> NewKey {
    NewKey::plain(key_name(name), Algorithm::Aes256Gcm, Purpose::EncryptDecrypt)
}

struct TestCluster {
    dir: tempfile::TempDir,
    operator: OperatorKey,
    token: String,
    nodes: BTreeMap<u64, TestNode>,
    /// The join token that each node used, by node ID.
    used_join_tokens: BTreeMap<u64, String>,
}

impl TestCluster {
    async fn single_node() -> Self {
        Self::single_node_with_format(model::FORMAT).await
    }

    async fn single_node_with_format(format: u16) -> Self {
        let audit = pipeline::AuditLogOptions::default();
        let options = NewClusterOptions { format, minting: Minting::Within, audit };
        Self::bootstrap(format, async |environment, replica, plan| {
            start(environment, replica, plan, options, TEST_TIMEOUT).await.unwrap();
        })
        .await
    }

    /// Starts a first node, whose log `commit` begins.
    async fn bootstrap(
        format_max: u16,
        commit: impl AsyncFnOnce(&Environment, &Replica, &BootstrapPlan),
    ) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let operator = OperatorKey::generate().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let me = JoiningNode { format_max, ..joining_node("n1", &listener) };
        let slot = open_slot(dir.path(), "n1");
        let environment = Environment::system();
        let plan = testing::plan_cluster(&environment, &slot, &me, &operator).await;
        let roster = Roster::new(FIRST_NODE, plan.pinned.clone(), vec![plan.member.clone()]);
        let home = dir.path().join("n1");
        let network = Network::Loopback(listener);
        let commit = async |replica: &Replica| commit(&environment, replica, &plan).await;
        let node =
            assemble_with(home, slot, &me, FIRST_NODE, plan.cluster, roster, network, commit);
        let node = Box::pin(node).await.unwrap();
        let token = plan.token.clone();
        let nodes = BTreeMap::from([(1, node)]);
        let cluster = Self { dir, operator, token, nodes, used_join_tokens: BTreeMap::new() };
        // The background tasks have only just started, and must first find the KEK in the slot.
        let is_fit = |cluster: &Self| cluster.nodes[&1].condition.is_fit_to_lead();
        cluster.wait_until("the node can unwrap keys", is_fit).await;
        cluster
    }

    async fn three_nodes() -> Self {
        let mut cluster = Self::single_node().await;
        cluster.admit("n2").await;
        cluster.admit("n3").await;
        cluster.wait_until("three voters share one KEK", |cluster| cluster.is_steady(3)).await;
        cluster
    }

    /// Adds a node through the full join flow: request with a token, operator approval and replica
    /// startup.
    async fn admit(&mut self, name: &str) -> NodeId {
        self.admit_as(name, false).await
    }

    async fn admit_as(&mut self, name: &str, replace: bool) -> NodeId {
        self.admit_with(name, MemberRole::Voter, |me| me.replace = replace).await
    }

    async fn admit_with(
        &mut self,
        name: &str,
        role: MemberRole,
        with: impl FnOnce(&mut JoiningNode),
    ) -> NodeId {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let slot = open_slot(self.dir.path(), name);
        let mut me = joining_node(name, &listener);
        with(&mut me);
        let text = self.join_token_for(role).await;
        let used_token = text.clone();
        let addresses = self.addresses();
        let (pending_sender, mut pending) = watch::channel(None);
        let joining = tokio::spawn({
            let slot = slot.clone();
            let me = me.clone();
            async move {
                let deadline = Instant::now() + TEST_TIMEOUT;
                join(&slot, &text, &addresses, &me, deadline, |progress| {
                    if let JoinProgress::Pending { node, fingerprint } = progress {
                        pending_sender.send_replace(Some((node, fingerprint)));
                    }
                })
                .await
            }
        });
        pending.wait_for(Option::is_some).await.unwrap();
        let (node, fingerprint) = pending.borrow().clone().unwrap();
        self.approve(node, &fingerprint).await;
        let admitted = joining.await.unwrap().unwrap();
        assert_eq!(admitted.node, node);
        let roster = Roster::new(node, admitted.pinned, admitted.members);
        let home = self.dir.path().join(name);
        let network = Network::Loopback(listener);
        let started =
            assemble(home, slot, &me, node, admitted.cluster, roster, network).await.unwrap();
        self.nodes.insert(node.0, started);
        self.used_join_tokens.insert(node.0, used_token);
        node
    }

    async fn stop_node(&mut self, node: NodeId) -> RestartInfo {
        let node = self.nodes.remove(&node.0).unwrap();
        let stopped = node.restart_info();
        Box::pin(node.stop()).await;
        stopped
    }

    async fn restart_node(&mut self, stopped: &RestartInfo, listen: &str) {
        let node = stopped.start(self.dir.path(), listen, BTreeMap::new()).await.unwrap();
        self.nodes.insert(stopped.id.0, node);
    }

    /// Returns the node IDs of a three-node cluster, with the leader first.
    fn leader_first(&self) -> [NodeId; 3] {
        let leader = self.leader().node_id();
        let mut nodes: Vec<_> = self.nodes.keys().copied().map(NodeId).collect();
        nodes.sort_by_key(|node| *node != leader);
        nodes.try_into().unwrap()
    }

    /// Returns the peer addresses of all members. Any of them accepts join requests.
    fn addresses(&self) -> Vec<String> {
        let address = |node: &TestNode| node.handles.local.node().peer_address.clone();
        self.nodes.values().rev().map(address).collect()
    }

    async fn join_token(&self) -> String {
        self.join_token_for(MemberRole::Voter).await
    }

    async fn join_token_for(&self, role: MemberRole) -> String {
        let new = NewJoinToken {
            name: None,
            name_pattern: Some("n*".into()),
            zone: None,
            role,
            uses: 1,
            ttl: Span::from_hours(1),
        };
        let created = self
            .leader()
            .join_tokens
            .create(&mut self.request_context(Action::CreateJoinToken), new)
            .await
            .unwrap();
        created.value.1.to_string()
    }

    async fn approve(&self, node: NodeId, fingerprint: &str) {
        let joins = self
            .leader()
            .approvals
            .list(&mut self.request_context(Action::ListJoins))
            .await
            .unwrap()
            .value;
        let (join, _) = joins.iter().find(|(join, _)| join.node == node).unwrap();
        assert_eq!(
            join.statement.fingerprint(),
            fingerprint,
            "both sides must show the same fingerprint"
        );
        let bytes = join.statement.to_bytes();
        let untrusted_signature = OperatorKey::generate().unwrap().sign(MEMBER, &bytes);
        let result = self
            .leader()
            .approvals
            .approve(
                &mut self.request_context(Action::ApproveJoin),
                node,
                bytes.clone(),
                &untrusted_signature,
            )
            .await;
        assert_eq!(result.unwrap_err(), Error::TooFewSigners { expected: 1, found: 0 });
        let signature = self.operator.sign(join.statement.signature_domain(), &bytes);
        self.leader()
            .approvals
            .approve(&mut self.request_context(Action::ApproveJoin), node, bytes, &signature)
            .await
            .unwrap();
    }

    fn request_context(&self, action: Action) -> RequestContext {
        let mut id = [0; 16];
        crypto::random(&mut id).unwrap();
        RequestContext {
            action,
            attributes: RequestAttributes::default(),
            attempt: 1,
            progress: pipeline::RequestProgress::default(),
            credential: Credential::Bearer { digest: crypto::sha256(self.token.as_bytes()) },
            request_id: "test".into(),
            operation: OperationId(id),
            namespace: Namespace::default(),
            deadline: Instant::now() + Duration::from_secs(5),
            dry_run: false,
            precondition: Precondition::default(),
            idempotency: None,
            stale: false,
            origin: pipeline::RequestOrigin::default(),
        }
    }

    fn key_context(&self, action: Action, key: &str) -> RequestContext {
        RequestContext {
            attributes: RequestAttributes::from(&key_name(key)),
            ..self.request_context(action)
        }
    }

    /// Returns the leader's key service.
    fn keys(&self) -> &KeyService {
        &self.nodes[&self.leader().node_id().0].keys
    }

    fn leader(&self) -> &TestNode {
        self.try_leader().expect("the cluster has a leader")
    }

    /// Returns the leader with the highest term. After an election, the previous leader still
    /// regards itself as the leader until it learns of the new term.
    fn try_leader(&self) -> Option<&TestNode> {
        let leaders = self.nodes.values().filter_map(|node| {
            let (term, leader) = (*node.handles.local.watch_leader().borrow())?;
            (leader == node.node_id()).then_some((term, node))
        });
        leaders.max_by_key(|(term, _)| *term).map(|(_, node)| node)
    }

    fn health(&self, node: u64) -> NodeHealth {
        self.nodes[&node].condition.health()
    }

    /// Returns whether the cluster has converged: it has `voters` voters, its system keys exist,
    /// and every HSM holds only the active KEK.
    fn is_steady(&self, voters: usize) -> bool {
        self.nodes.values().any(TestNode::is_leader)
            && self.nodes.values().all(|node| {
                let status = node.replica().status();
                let has_converged = node.replica().read(|view| {
                    let cluster = view::cluster(view).unwrap()?;
                    view::key(view, &Namespace::system(), "lineage").unwrap()?;
                    let is_removed = |node: &NodeId| {
                        view::member(view, *node)
                            .unwrap()
                            .is_none_or(|member| member.standing == MembershipState::Removed)
                    };
                    Some(view::epochs(view).unwrap().iter().all(|epoch| {
                        if epoch.epoch == cluster.active_epoch {
                            epoch.acknowledged.len() == voters
                        } else {
                            matches!(epoch.state, EpochState::Retired | EpochState::Abandoned)
                                && epoch.acknowledged.difference(&epoch.forgotten).all(is_removed)
                        }
                    }))
                });
                has_converged == Some(true)
                    && status.voters.len() == 1
                    && status.voters[0].len() == voters
                    && node.unwrapper.can_unwrap()
                    // Also wait until the node's HSM has signed its in-memory fallback TLS key. If
                    // a test unplugs the HSM before that, the node cannot open connections.
                    && node.roster.delegates().signed().is_some()
            })
    }

    async fn wait_until(&self, condition: &str, done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        while !done(self) {
            if Instant::now() > deadline {
                for (id, node) in &self.nodes {
                    let epochs = node.replica().read(|view| view::epochs(view).unwrap());
                    eprintln!("{id}: {:?}", node.condition.health());
                    eprintln!("{id}: {:?}", node.replica().status());
                    for epoch in epochs {
                        eprintln!(
                            "{id}: epoch {} {:?} shares {:?} acknowledged {:?} forgotten {:?}",
                            epoch.epoch,
                            epoch.state,
                            epoch.shares.keys(),
                            epoch.acknowledged,
                            epoch.forgotten
                        );
                    }
                }
                panic!("timed out waiting until {condition}");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Creates a key, retrying on `NotLeader` as the gateway does, since a node that has lost its
    /// quorum may still consider itself the leader.
    async fn create_key(&self, name: &str) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            if let Some(leader) = self.try_leader() {
                let create = async |it: &mut RequestContext| {
                    leader.keys.create_key(it, &default_key(name)).await
                };
                match leader.with_retries(self.key_context(Action::CreateKey, name), create).await {
                    Err(Error::NotLeader { .. }) => {}
                    created => return drop(created.unwrap()),
                }
            }
            assert!(Instant::now() < deadline, "timed out creating the key {name}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn encrypt(&self, key: &str) -> Vec<u8> {
        self.try_encrypt(key).await.unwrap()
    }

    async fn try_encrypt(&self, key: &str) -> Result<Vec<u8>, Error> {
        let plaintext = SecretBytes::from_zeroizing(b"plain".to_vec().into());
        let item = EncryptItem {
            plaintext,
            aad: vec![],
            context: vec![],
            scheme: None,
            version: None,
            allows_old_version: false,
            oaep: None,
        };
        let context = self.key_context(Action::Encrypt, key);
        let done = self
            .leader()
            .with_retries(context, async |it| {
                self.keys().perform(it, &key_name(key), &[&item]).await
            })
            .await?;
        Ok(done.into_iter().next().unwrap()?.output.bytes)
    }

    async fn decrypts(&self, key: &str, ciphertext: &[u8]) -> Result<(), Error> {
        let item = DecryptItem { ciphertext: ciphertext.to_vec(), ..DecryptItem::default() };
        let context = self.key_context(Action::Decrypt, key);
        let done = self
            .leader()
            .with_retries(context, async |it| {
                self.keys().decrypt(it, Some(&key_name(key)), std::slice::from_ref(&item)).await
            })
            .await?;
        let opened = done.into_iter().next().unwrap()?;
        opened.output.secret.unwrap().expose(|bytes| assert_eq!(bytes, b"plain"));
        Ok(())
    }

    fn token(&self, node: NodeId) -> PathBuf {
        token_path(self.dir.path(), &self.nodes[&node.0].handles.local.node().name)
    }

    /// Simulates unplugging a node's HSM.
    fn unplug_hsm(&self, node: NodeId) {
        hsm::testing::unplug(&self.token(node)).unwrap();
    }

    fn replug_hsm(&self, node: NodeId) {
        hsm::testing::replug(&self.token(node)).unwrap();
    }

    async fn stop(self) {
        for node in self.nodes.into_values() {
            Box::pin(node.stop()).await;
        }
    }
}
