//! Wires the in-process nodes of this crate's tests and of `service-fixture`.
//!
//! This crate's tests cannot use `service-fixture`: they would compile the gateway and all services,
//! and get cluster services whose types differ from their own.

use std::sync::Arc;

use crypto::sign::OperatorKey;
use hsm::Slot;
use pipeline::{AuditLogOptions, Environment, NodeInfo, Pipeline};
use raft_store::{OpenError, Replica};
use transport::Peers;
use transport::testing::MemoryNetwork;
use trust::Operators;
use trust::signature::MEMBER;
use wrapping::Unwrapper;

use crate::{
    ApiProbe, BootstrapPlan, CertificateNaming, ClusterHandles, ClusterServices, JoiningNode,
    Roster, SlotIdentity, Warnings, plan_bootstrap, prepare,
};

/// The identity and the test doubles of a node.
#[derive(Debug)]
pub struct NodeOptions {
    pub member: JoiningNode,
    pub slot: Slot,
    pub roster: Roster,
    /// `None` connects to peers over TCP.
    pub network: Option<MemoryNetwork>,
    pub raft: raft_store::Config,
    pub environment: Environment,
    pub audit: AuditLogOptions,
    pub probe: Arc<dyn ApiProbe>,
}

/// A node's components. The replica runs, but the node does not listen, and its services run no
/// background tasks.
#[derive(Debug)]
pub struct NodeParts {
    pub roster: Arc<Roster>,
    pub peers: Peers,
    pub handles: ClusterHandles,
    pub pipeline: Pipeline,
    pub unwrapper: Unwrapper,
    pub services: ClusterServices,
}

impl NodeOptions {
    /// Opens the replica, or creates it if its directory does not exist, and connects the components.
    pub async fn assemble(self) -> Result<NodeParts, OpenError> {
        let Self { member, slot, roster, network, raft, environment, audit, probe } = self;
        let roster = Arc::new(roster);
        let keys = slot.node_keys(&member.name).await.expect("the HSM is available");
        let identity = SlotIdentity::new(slot.clone(), keys.identity_spki);
        let identity = Arc::new(identity.with_delegates(roster.clone()));
        let peers = match network {
            Some(network) => network.peers(identity, roster.clone(), transport::Options::default()),
            None => Peers::new(identity, roster.clone(), transport::Options::default()),
        };
        let peers = peers.expect("the identity key is valid");

        let info = NodeInfo {
            id: raft.node,
            name: member.name,
            api_address: member.api_address,
            peer_address: member.peer_address,
            zone: member.zone,
            version: "test".into(),
            format_max: member.format_max,
            audit,
        };
        // The default segment size would preallocate much disk space for each test.
        let raft =
            raft_store::Config { segment_bytes: 1 << 20, format_max: member.format_max, ..raft };
        let replica = if raft.dir.exists() {
            Replica::open(raft, peers.clone(), roster.clone()).await?.0
        } else {
            Replica::create(raft, peers.clone(), roster.clone()).await?
        };
        roster.attach(replica.state());

        let pipeline = Pipeline::new(replica.clone(), info, roster.lineage(), environment);
        let Pipeline { local, requests, system, .. } = pipeline.clone();
        let handles = ClusterHandles { local, requests, system, replica };
        let unwrapper = Unwrapper::new(slot);
        let services = ClusterServices::new(
            handles.clone(),
            unwrapper.clone(),
            peers.clone(),
            roster.clone(),
            Warnings::default(),
            CertificateNaming { configured: Vec::new(), probe },
        );
        Ok(NodeParts { roster, peers, handles, pipeline, unwrapper, services })
    }
}

/// Plans a cluster whose first node is `member` and whose only operator is `operator`.
pub async fn plan_cluster(
    environment: &Environment,
    slot: &Slot,
    member: &JoiningNode,
    operator: &OperatorKey,
) -> BootstrapPlan {
    let prepared = prepare(environment, slot, member).await.expect("the HSM is available");
    let operators = Operators { keys: vec![operator.public().0], threshold: 1 };
    let signature = operator.sign(MEMBER, &prepared.statement.to_bytes());
    plan_bootstrap(environment, slot, member, &prepared, operators, &signature)
        .await
        .expect("the operator has signed the first member")
}
