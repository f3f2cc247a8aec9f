//! Constructs a member's components: peer transport, Raft replica, services, dispatcher and API.
//! This is the only place where they are connected.

use std::sync::Arc;
use std::time::Duration;

use access_service::Access;
use audit_service::Ledger;
use axum::Router;
use cluster_service::{ClusterServices, Founded, Naming, Roster, SlotIdentity};
use gateway::{Dispatcher, Gateway, Services};
use key_service::Keys;
use pipeline::{NodeInfo, Pipeline};
use raft_store::{Recovered, Replica};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};
use transport::Peers;
use trust::Pinned;
use wrapping::Unwrapper;

use super::api_probe::OverHttps;
use super::failure::Failure;
use super::listeners::Serving;
use super::node::{Begin, Node};
use super::peer_router::{ToLeader, WireService};
use crate::admin::{Founding, Stage};
use crate::data_dir::{Local, REPLICA};

/// The time limit for committing a new cluster's first log entry.
const FOUND: Duration = Duration::from_secs(30);

/// An assembled cluster member, which serves its peers but not yet API clients.
pub(super) struct Member {
    pub(super) local: Local,
    pub(super) roster: Arc<Roster>,
    pub(super) replica: Replica,
    pub(super) keys: Keys,
    pub(super) access: Access,
    pub(super) ledger: Ledger,
    pub(super) cluster: ClusterServices,
    pub(super) gateway: Gateway<Services>,
    pub(super) router: Router,
    pub(super) wire: Serving,
}

pub(super) async fn assemble(
    node: &Node,
    begin: Begin,
    listener: TcpListener,
) -> Result<Member, Failure> {
    let local = local(&begin, node);
    let (phase, node_id) = ("recovering", Some(local.node.0));
    node.stage.send_replace(Stage { phase, node_id, ..Stage::default() });

    let roster = Roster::new(local.node, local.pinned.clone(), local.seeds.clone());
    let roster = Arc::new(roster.with_moved(node.config.moved.clone()));
    let identity = SlotIdentity::new(node.slot.clone(), node.keys.identity_spki.clone());
    let identity = identity.of_member(roster.clone());
    let peers = Peers::new(Arc::new(identity), roster.clone(), node.budget.peers())?;
    let service = Arc::new(WireService::default());

    let config = replica_config(node, &local);
    let recovered = match &begin {
        Begin::Resume(_) => Recovered::open(config, peers.clone(), roster.clone()).await?,
        Begin::Found { .. } | Begin::Join { .. } => {
            Recovered::create(config, peers.clone(), roster.clone()).await?
        }
    };
    // Persist the membership before taking part in Raft, so that after a crash the node restarts as
    // this member.
    if let Begin::Join { before, .. } = &begin {
        match before {
            None => node.dir.write(&local)?,
            Some(before) => {
                let kept = node.dir.succeed(before, &local)?;
                let (was, kept) = (before.node, kept.display());
                info!(%was, %kept, "moved the replaced member's data aside");
            }
        }
        node.dir.finish()?;
    }
    roster.attach(recovered.state());
    // Serve peers before starting the replica, because nodes that start together query each other.
    let wire = answer_members(&recovered, listener, peers.clone(), Arc::clone(&service))?;
    let (replica, report) = recovered.start().await?;
    info!(?report, "the replica takes part");

    if let Begin::Found { founded, minting, answer } = begin {
        let format = node.config.format_max;
        cluster_service::start(&node.seams, &replica, &founded, format, minting, FOUND).await?;
        node.dir.write(&local)?;
        node.dir.finish()?;
        if let Some(answer) = answer {
            let _ = answer.send(Ok(founding(&founded)));
        }
    }

    let pipeline =
        Pipeline::new(replica.clone(), info(node, &local), roster.lineage(), node.seams.clone());
    let unwrapper = Unwrapper::new(node.slot.clone());
    let keys = Keys::new(
        pipeline.local.clone(),
        pipeline.requests.clone(),
        pipeline.operations.clone(),
        pipeline.system.clone(),
        unwrapper.clone(),
        node.config.cache,
    );
    let pins = Arc::clone(&roster);
    let members = audit_service::Members {
        peers: peers.clone(),
        addresses: roster.clone(),
        operators: Arc::new(move || pins.pinned()),
    };
    let options = node.config.audit.options(&node.config.data_dir, node.config.reserve);
    let handles = audit_service::AuditHandles {
        local: pipeline.local.clone(),
        requests: pipeline.requests.clone(),
        system: pipeline.system.clone(),
        recorder: pipeline.recorder.clone(),
        replica: replica.clone(),
    };
    let ledger = Ledger::new(handles, unwrapper.clone(), members, options);
    let pins = Arc::clone(&roster);
    let operators = Arc::new(move || Pinned::clone(&pins.pinned()));
    let access = Access::new(
        pipeline.local.clone(),
        pipeline.requests.clone(),
        pipeline.system.clone(),
        node.config.access.options.clone(),
        operators,
    );
    let cluster = ClusterServices::new(
        cluster_service::ClusterHandles {
            local: pipeline.local.clone(),
            requests: pipeline.requests.clone(),
            system: pipeline.system.clone(),
            replica: replica.clone(),
        },
        unwrapper,
        peers.clone(),
        roster.clone(),
        node.warnings.clone(),
        Naming { configured: node.config.api_names.clone(), probe: Arc::new(OverHttps) },
    );
    match node.installation() {
        Ok(Some(installation)) => cluster.unattended.belongs_to(installation),
        Ok(None) => {}
        // Unreadable bootstrap files do not prevent an existing member from serving.
        Err(error) => warn!(%error, "this node cannot admit expected members automatically"),
    }
    let forwarder = ToLeader { peers, addresses: roster.clone() };
    let services =
        Services::new(&pipeline, keys.clone(), access.clone(), cluster.clone(), ledger.clone());
    let options = gateway::Options {
        stale_max: node.config.api_stale_max,
        failures_max: node.config.access.failures_max,
        ..gateway::Options::default()
    };
    let gateway = Gateway::new(Dispatcher::new(services.clone(), Arc::new(forwarder), options));
    let router = api::router(gateway.clone());
    service.serve_all(
        pipeline.local,
        cluster.answering.clone(),
        ledger.clone(),
        services,
        router.clone(),
    );
    Ok(Member { local, roster, replica, keys, access, ledger, cluster, gateway, router, wire })
}

/// Serves peer connections on Raft's own runtime, so that API load cannot delay heartbeats.
fn answer_members(
    recovered: &Recovered,
    listener: TcpListener,
    peers: Peers,
    service: Arc<WireService>,
) -> std::io::Result<Serving> {
    service.serve_raft(recovered.handler());
    let (stop, listener) = (CancellationToken::new(), listener.into_std()?);
    let stopped = stop.clone();
    let task = recovered.runtime().spawn(async move {
        match TcpListener::from_std(listener) {
            Ok(listener) => peers.serve(listener, service, stopped).await,
            Err(error) => error!(%error, "the peer listener is closed"),
        }
    });
    Ok(Serving { stop, task })
}

fn local(begin: &Begin, node: &Node) -> Local {
    let name = node.config.name.clone();
    match begin {
        Begin::Resume(local) => local.clone(),
        Begin::Found { founded, .. } => Local {
            node: founded.member.node,
            name,
            cluster: founded.cluster,
            pinned: founded.pinned.clone(),
            seeds: vec![founded.member.clone()],
            replica: REPLICA.into(),
        },
        Begin::Join { admitted, .. } => Local {
            node: admitted.node,
            name,
            cluster: admitted.cluster,
            pinned: admitted.pinned.clone(),
            seeds: admitted.members.clone(),
            replica: node.dir.free_replica(admitted.node),
        },
    }
}

fn info(node: &Node, local: &Local) -> NodeInfo {
    NodeInfo {
        id: local.node,
        name: local.name.clone(),
        api_address: node.config.api.advertise.clone(),
        peer_address: node.config.peers.advertise.clone(),
        zone: node.config.zone.clone(),
        audit: node.config.audit.shape.clone(),
        version: env!("CARGO_PKG_VERSION").into(),
        format_max: node.config.format_max,
    }
}

fn replica_config(node: &Node, local: &Local) -> raft_store::Config {
    let path = node.dir.replica(local);
    raft_store::Config {
        heartbeat: node.config.raft.heartbeat,
        election_min: node.config.raft.election_min,
        election_max: node.config.raft.election_max,
        audit_disk: node.config.audit.dir.clone(),
        reserve_bytes: node.config.reserve,
        format_max: node.config.format_max,
        scrub_interval: node.config.scrub_interval,
        ..raft_store::Config::new(path, local.node, local.cluster, local.pinned.lineage)
    }
}

/// Builds the response to `init` after a successful bootstrap.
fn founding(founded: &Founded) -> Founding {
    Founding {
        node_id: founded.member.node.0,
        cluster_id: founded.cluster.to_string(),
        lineage_id: founded.pinned.lineage.to_string(),
        token: founded.token.clone(),
        ca: founded.authority_pem.clone(),
        addresses: vec![founded.member.api_address.clone()],
    }
}
