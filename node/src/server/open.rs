//! Opens a node's resources at startup: sockets, data directory, HSM and TLS certificate.

use std::sync::Arc;

use cluster_service::{WarningKind, Warnings};
use futures_util::FutureExt;
use pipeline::Environment;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use trust::fingerprint;

use super::awaiting_pin::{StartupContext, open_slot};
use super::descriptors::DescriptorBudget;
use super::failure::ServerError;
use super::listeners::ReservedPort;
use super::node::{NodeContext, replacement_message};
use super::{bootstrap_files, certificate, listeners, metrics_listener, restore_pause};
use crate::admin::{self, AWAITING_REPLACEMENT, AdminRequest, AdminState, LifecycleState};
use crate::config::Config;
use crate::data_dir::DataDir;
use crate::data_dir::LocalMembership;
use crate::slot::{CredentialRenewal, FileMonitor, OpenSlot, SealMonitor};
use crate::tls::ApiCertificate;

pub(super) struct OpenedNode {
    pub(super) node: NodeContext,
    /// The stored membership, if the node is already a member.
    pub(super) local: Option<LocalMembership>,
    /// `None` on an arbiter.
    pub(super) api: Option<ReservedPort>,
    pub(super) peers: TcpListener,
    pub(super) optional: OptionalPorts,
    /// Incoming requests from the admin socket.
    pub(super) requests: mpsc::Receiver<AdminRequest>,
}

/// The ports that are open only if the configuration asks for them.
pub(super) struct OptionalPorts {
    pub(super) aws: Option<ReservedPort>,
    pub(super) kmip: Option<ReservedPort>,
    pub(super) vault: Option<ReservedPort>,
    pub(super) plain_console: Option<ReservedPort>,
    pub(super) crl: Option<ReservedPort>,
}

/// Opens the node's resources. Returns `None` if shutdown is requested first.
pub(super) async fn open(
    config: Config,
    stop: &CancellationToken,
) -> Result<Option<OpenedNode>, ServerError> {
    let budget = DescriptorBudget::claim()?;

    // `setup` and the restart check read the same list, so they know every port that is opened here.
    let addresses = config.listeners();
    let reserve = |wanted: &str| {
        let listener = addresses.iter().find(|(key, _)| *key == wanted);
        listener.map(|&(key, address)| ReservedPort::new(key, address)).transpose()
    };
    let api = reserve("api.listen")?;
    let peers = listeners::bind("peers.listen", config.peers.listen)?;
    let optional = OptionalPorts {
        aws: reserve("aws.listen")?,
        kmip: reserve("kmip.listen")?,
        vault: reserve("vault.listen")?,
        plain_console: reserve("console.plain_listen")?,
        crl: reserve("crl.listen")?,
    };
    let admin_probes = metrics_listener::serve(config.admin_listen, budget.metrics)?;
    let warnings = Warnings::default();
    let renewal = CredentialRenewal::start(&config, &warnings);
    if let Some(api) = &api {
        restore_pause::wait_for_end(&config, api, budget.api, stop).await?;
        if stop.is_cancelled() {
            return Ok(None);
        }
    }
    let dir = DataDir::lock(&config.data_dir)?;
    dir.clear_unfinished()?;
    let local = dir.read(&config.name)?;
    if local.is_none() && dir.has_replica() {
        return Err(ServerError::NoNodeFile(config.data_dir));
    }
    let own =
        local.as_ref().and_then(|local| local.seeds.iter().find(|seed| seed.node == local.node));
    if let Some(own) = own.filter(|own| own.is_arbiter() != config.is_arbiter()) {
        return Err(ServerError::RoleChanged { is_arbiter: own.is_arbiter() });
    }
    warnings.report(WarningKind::OpenFiles, budget.check_recommended());
    let certificate = match &config.tls {
        Some(files) => certificate::load_and_watch(files, &warnings)?,
        None => ApiCertificate::self_signed(host(
            &config.api.as_ref().unwrap_or(&config.peers).advertise,
        ))?,
    };
    let (request_sender, mut requests) = mpsc::channel(4);
    let startup = StartupContext {
        config: &config,
        dir: &dir,
        local: local.as_ref(),
        api: api.as_ref(),
        connections_max: budget.api,
        certificate: &certificate,
        request_sender: &request_sender,
    };
    let Some(OpenSlot { slot, keys, sealed_pin }) =
        open_slot(&startup, &mut requests, stop).await?
    else {
        return Ok(None);
    };

    // An arbiter's statement has no enrolment key.
    let enrolment = if config.is_arbiter() { &[] } else { &keys.enrolment_spki[..] };
    let fingerprint = fingerprint(enrolment, &keys.identity_spki);
    let token = slot.info();
    info!(
        name = %config.name, %fingerprint, slot = token.kind, serial = token.serial,
        profile = token.profile, "the slot is open"
    );
    if !token.accepted.is_empty() {
        let accepted: Vec<_> = token.accepted.iter().map(|accept| accept.name()).collect();
        warn!(
            accepted = accepted.join(", "),
            "the HSM token has weaknesses that `hsm.accept` allows"
        );
    }
    // If the HSM does not hold the identity key that this node joined with, set the stored
    // membership aside. The node then waits for an operator instead of exiting, because a restart
    // would not help. A node whose state has diverged does the same at an operator's request.
    let is_replaced = dir.take_replacement_request()?;
    let (local, lost) = match local {
        Some(local) if local.matches_identity(&keys.identity_spki) && !is_replaced => {
            (Some(local), None)
        }
        lost => (None, lost),
    };
    let (stage, stage_receiver) =
        watch::channel(initial_state(&config, &keys, local.as_ref(), lost.as_ref()));
    let name = config.name.clone();
    let unattended = config.is_unattended();
    let files = FileMonitor::start(&config, token.serial.clone(), warnings.clone());
    let admin = AdminState {
        name,
        fingerprint,
        unattended,
        stage: stage_receiver,
        requests: request_sender,
        seal: sealed_pin.map(|pin| SealMonitor::start(&config, pin, renewal, warnings.clone())),
        files: Some(Arc::clone(&files)),
    };
    admin::spawn(admin::socket(&config.data_dir), admin);

    let expect = config.bootstrap.as_ref().map_or_default(|it| it.expect.clone());
    let (expected_sender, expected) = watch::channel(expect);
    if config.bootstrap.is_some() {
        tokio::spawn(
            bootstrap_files::watch_expected_members(config.clone(), expected_sender, stop.clone())
                .boxed(),
        );
    }
    let dir = Arc::new(dir);
    let environment = Environment::system();
    let node = NodeContext {
        config,
        dir,
        slot,
        keys,
        certificate,
        stage,
        environment,
        replaced_membership: lost,
        warnings,
        files,
        expected,
        budget,
        admin_probes,
    };
    Ok(Some(OpenedNode { node, local, api, peers, optional, requests }))
}

fn initial_state(
    config: &Config,
    keys: &hsm::NodeKeys,
    local: Option<&LocalMembership>,
    lost: Option<&LocalMembership>,
) -> LifecycleState {
    let (phase, note) = match (local, lost) {
        (Some(_), _) => ("recovering", None),
        (None, None) => ("uninitialised", None),
        (None, Some(lost)) => (AWAITING_REPLACEMENT, Some(replacement_message(lost, keys))),
    };
    if let Some(note) = &note {
        warn!("{note}");
    }
    // Only an empty node that waits for a manual `init` or `join` starts out "settled", which lets
    // a rolling deployment move on to the next node. A node with `[bootstrap]` must first contact
    // its peers.
    let settled = local.is_none() && lost.is_none() && !config.is_unattended();
    LifecycleState { phase, note, settled, ..LifecycleState::default() }
}

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
