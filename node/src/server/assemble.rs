//! Constructs a member's components: peer transport, Raft replica, services, dispatcher and API.
//! This is the only place where they are connected.

use std::sync::Arc;
use std::time::Duration;

use access_service::AccessService;
use audit_service::AuditService;
use axum::Router;
use backup_service::ScheduledBackups;
use certificate_service::CertificateService;
use cluster_service::{
    BootstrapPlan, CertificateNaming, ClusterServices, NewClusterOptions, Roster, SlotIdentity,
};
use doctor_service::Doctor;
use gateway::{Dispatcher, Gateway, Services};
use key_service::KeyService;
use pipeline::{NodeInfo, Pipeline};
use raft_store::{RecoveredReplica, Replica};
use signing_tokens::SigningTokens;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};
use transport::Peers;
use trust::TrustRoot;
use wrapping::Unwrapper;

use super::api_probe::HttpsProbe;
use super::failure::ServerError;
use super::listeners::ListenerTask;
use super::node::{NodeContext, StartMode};
use super::peer_router::{PeerForwarder, PeerRouter};
use super::signing_members::SigningMembers;
use crate::admin::{BootstrapResponse, LifecycleState};
use crate::data_dir::{LocalMembership, REPLICA};

/// The time limit for committing a new cluster's first log entry.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);

/// An assembled cluster member, which serves its peers but not yet API clients.
pub(super) struct AssembledNode {
    pub(super) local_membership: LocalMembership,
    pub(super) roster: Arc<Roster>,
    pub(super) replica: Replica,
    pub(super) keys: KeyService,
    pub(super) signing_tokens: SigningTokens,
    pub(super) certificates: CertificateService,
    pub(super) access: AccessService,
    pub(super) audit: AuditService,
    pub(super) pipeline: Pipeline,
    pub(super) cluster: ClusterServices,
    pub(super) backups: ScheduledBackups,
    pub(super) doctor: Doctor,
    pub(super) gateway: Gateway<Services>,
    pub(super) router: Router,
    pub(super) peer_listener: ListenerTask,
    pub(super) span_exporter: Option<outbound::SpanExporter>,
}

pub(super) async fn assemble(
    node: &NodeContext,
    start_mode: StartMode,
    listener: TcpListener,
) -> Result<AssembledNode, ServerError> {
    let local = local_membership(&start_mode, node);
    let phase = "recovering";
    let node_id = Some(local.node.0);
    node.stage.send_replace(LifecycleState { phase, node_id, ..LifecycleState::default() });

    let roster = Roster::new(local.node, local.pinned.clone(), local.seeds.clone());
    let roster = Arc::new(roster.with_address_overrides(node.config.moved.clone()));
    let identity = SlotIdentity::new(node.slot.clone(), node.keys.identity_spki.clone());
    let identity = identity.with_delegates(roster.clone());
    let peers = Peers::new(Arc::new(identity), roster.clone(), node.budget.peers())?;
    let service = Arc::new(PeerRouter::new(Handle::current()));

    let config = replica_config(node, &local);
    let recovered = match &start_mode {
        StartMode::Resume(_) => {
            RecoveredReplica::open(config, peers.clone(), roster.clone()).await?
        }
        StartMode::Bootstrap { .. } | StartMode::Join { .. } => {
            RecoveredReplica::create(config, peers.clone(), roster.clone()).await?
        }
    };
    // Persist the membership before taking part in Raft, so that after a crash the node restarts as
    // this member.
    if let StartMode::Join { before, .. } = &start_mode {
        match before {
            None => node.dir.write(&local)?,
            Some(before) => {
                let kept = node.dir.replace_member(before, &local)?;
                let was = before.node;
                let kept = kept.display();
                info!(%was, %kept, "moved the replaced member's data aside");
            }
        }
        node.dir.mark_finished()?;
    }
    roster.attach(recovered.state());
    // Accept peer connections before starting Raft. Nodes query their peers during startup, so
    // nodes that start together would otherwise wait for each other.
    let peer_listener = serve_peers(&recovered, listener, peers.clone(), Arc::clone(&service))?;
    let (replica, report) = recovered.start().await?;
    info!(?report, "the Raft replica has started");

    if let StartMode::Bootstrap { plan, minting, reply } = start_mode {
        let audit = node.config.audit.log_options.clone();
        let options = NewClusterOptions { format: node.config.format_max, minting, audit };
        cluster_service::start(&node.environment, &replica, &plan, options, BOOTSTRAP_TIMEOUT)
            .await?;
        node.dir.write(&local)?;
        node.dir.mark_finished()?;
        if let Some(reply) = reply {
            let _ = reply.send(Ok(bootstrap_response(&plan)));
        }
    }

    let pipeline = Pipeline::new(
        replica.clone(),
        node_info(node, &local),
        roster.lineage(),
        node.environment.clone(),
    );
    let unwrapper = Unwrapper::new(node.slot.clone());
    let members =
        SigningMembers { own_id: local.node, peers: peers.clone(), roster: roster.clone() };
    let settings = node.config.signing_tokens.clone();
    let signing_tokens = SigningTokens::new(pipeline.local.clone(), Arc::new(members), settings);
    let keys = KeyService::new(
        pipeline.local.clone(),
        pipeline.requests.clone(),
        pipeline.operations.clone(),
        pipeline.system.clone(),
        unwrapper.clone(),
        node.config.cache,
    )
    .with_signing_tokens(signing_tokens.clone());
    let advertised = &node.config.api.as_ref().unwrap_or(&node.config.peers).advertise;
    let certificates = gateway::new_certificate_service(&pipeline, &keys)
        .with_list_base_url(&node.config.crl.base_url(advertised));
    let trusted_roster = Arc::clone(&roster);
    let members = audit_service::AuditPeers {
        peers: peers.clone(),
        addresses: roster.clone(),
        operators: Arc::new(move || trusted_roster.pinned()),
    };
    let options = node.config.audit.options(&node.config.data_dir, node.config.reserve);
    let handles = audit_service::AuditHandles {
        local: pipeline.local.clone(),
        requests: pipeline.requests.clone(),
        system: pipeline.system.clone(),
        recorder: pipeline.recorder.clone(),
        replica: replica.clone(),
    };
    let audit = AuditService::new(handles, unwrapper.clone(), members, options);
    let trusted_roster = Arc::clone(&roster);
    let operators = Arc::new(move || TrustRoot::clone(&trusted_roster.pinned()));
    let access = AccessService::new(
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
        CertificateNaming {
            configured: node.config.api_names.clone(),
            probe: Arc::new(HttpsProbe),
        },
    );
    match node.auto_bootstrap() {
        Ok(Some(auto_bootstrap)) => cluster.auto_admission.configure(auto_bootstrap),
        Ok(None) => {}
        // Only warn if the files named in `[bootstrap]` cannot be read. This node is already a
        // member, and needs them only to admit other nodes automatically.
        Err(error) => warn!(%error, "this node cannot admit expected members automatically"),
    }
    let forwarder = PeerForwarder { peers, addresses: roster.clone() };
    let (span_exporter, tracer) = node.config.traces.start(&local.name).unzip();
    let monitor = gateway::RequestMonitor::new(node.config.log.slow_request, tracer);
    let backups = gateway::new_backup_service(&cluster);
    let doctor = gateway::new_doctor(&pipeline, &cluster);
    let parts = gateway::ServiceParts {
        keys: keys.clone(),
        certificates: certificates.clone(),
        access: access.clone(),
        cluster: cluster.clone(),
        backups: backups.clone(),
        doctor: doctor.clone(),
        audit: audit.clone(),
    };
    let services = Services::new(&pipeline, parts)
        .with_issuer_url(node.config.api_issuer_url.as_deref())
        .with_monitor(monitor);
    let options = gateway::GatewayOptions {
        stale_max: node.config.api_stale_max,
        failures_max: node.config.access.failures_max,
        ..gateway::GatewayOptions::default()
    };
    let gateway = Gateway::new(Dispatcher::new(services.clone(), Arc::new(forwarder), options));
    let router = api::router(gateway.clone());
    service.serve_all(
        cluster.peer_handler.clone(),
        audit.clone(),
        signing_tokens.clone(),
        services,
    );
    Ok(AssembledNode {
        pipeline,
        local_membership: local,
        roster,
        replica,
        keys,
        signing_tokens,
        certificates,
        access,
        audit,
        cluster,
        backups,
        doctor,
        gateway,
        router,
        peer_listener,
        span_exporter,
    })
}

/// Serves peer connections on Raft's own runtime, so that API load cannot delay heartbeats.
fn serve_peers(
    recovered: &RecoveredReplica,
    listener: TcpListener,
    peers: Peers,
    service: Arc<PeerRouter>,
) -> std::io::Result<ListenerTask> {
    service.serve_raft(recovered.handler());
    let stop = CancellationToken::new();
    let listener = listener.into_std()?;
    let stopped = stop.clone();
    let task = recovered.runtime().spawn(async move {
        match TcpListener::from_std(listener) {
            Ok(listener) => peers.serve(listener, service, stopped).await,
            Err(error) => error!(%error, "the peer listener is closed"),
        }
    });
    Ok(ListenerTask { stop, task })
}

fn local_membership(start_mode: &StartMode, node: &NodeContext) -> LocalMembership {
    let name = node.config.name.clone();
    match start_mode {
        StartMode::Resume(local) => local.clone(),
        StartMode::Bootstrap { plan, .. } => LocalMembership {
            node: plan.member.node,
            name,
            cluster: plan.cluster,
            pinned: plan.pinned.clone(),
            seeds: vec![plan.member.clone()],
            replica: REPLICA.into(),
        },
        StartMode::Join { admitted, .. } => LocalMembership {
            node: admitted.node,
            name,
            cluster: admitted.cluster,
            pinned: admitted.pinned.clone(),
            seeds: admitted.members.clone(),
            replica: node.dir.unused_replica_name(admitted.node),
        },
    }
}

fn node_info(node: &NodeContext, local: &LocalMembership) -> NodeInfo {
    NodeInfo {
        id: local.node,
        name: local.name.clone(),
        api_address: node.config.api_address(),
        peer_address: node.config.peers.advertise.clone(),
        zone: node.config.zone.clone(),
        audit: node.config.audit.log_options.clone(),
        version: env!("CARGO_PKG_VERSION").into(),
        format_max: node.config.format_max,
    }
}

fn replica_config(node: &NodeContext, local: &LocalMembership) -> raft_store::Config {
    let path = node.dir.replica(local);
    raft_store::Config {
        heartbeat: node.config.raft.heartbeat,
        election_min: node.config.raft.election_min,
        election_max: node.config.raft.election_max,
        audit_disk: node.config.audit.dir.clone(),
        // A key in use has four records. The rest is for callers, and for what all requests read.
        record_cache_bytes: (4 << 20) + node.config.cache.keys.clamp(10_000, 200_000) * 1_280,
        reserve_bytes: node.config.reserve,
        format_max: node.config.format_max,
        scrub_interval: node.config.scrub_interval,
        ..raft_store::Config::new(path, local.node, local.cluster, local.pinned.lineage)
    }
}

/// Builds the response to `init` after a successful bootstrap.
fn bootstrap_response(plan: &BootstrapPlan) -> BootstrapResponse {
    BootstrapResponse {
        node_id: plan.member.node.0,
        cluster_id: plan.cluster.to_string(),
        lineage_id: plan.pinned.lineage.to_string(),
        token: plan.token.clone(),
        ca: plan.authority_pem.clone(),
        addresses: vec![plan.member.api_address.clone()],
    }
}
