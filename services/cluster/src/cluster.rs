//! Constructs a node's cluster services and starts their background tasks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use transport::Peers;
use wrapping::Unwrapper;

use crate::auto_bootstrap::{AutoAdmission, OperatorTakeover, RemovalDetector, ScaleDown};
use crate::backups::{BackupPeers, ConnectedBackups};
use crate::cluster_ca::{
    CaRotation, CertificateManager, CertificateNaming, CertificateOptions, NameValidator,
};
use crate::divergence::{DivergedMembers, DivergenceMonitor};
use crate::exposures::ExposureService;
use crate::handles::{ClusterHandles, Handles};
use crate::kek::{
    BulkRotator, DamagedVersions, EpochGenerator, KekService, Reconciler, RejectedShares,
    RewrapChecker, Rewrapper, StateObserver, WrapRateLimiter,
};
use crate::leadership::{FitnessMonitor, Leadership, LogClock, PreferredZone, run_as_arbiter};
use crate::membership::drain::DrainCoordinator;
use crate::membership::joining::{
    AdmissionHandler, JoinApprovals, JoinHandler, JoinTokens, ReplacementChecker, UnwrapChallenges,
};
use crate::membership::members::MemberService;
use crate::membership::operators::OperatorRotation;
use crate::membership::roster::Roster;
use crate::metrics::ARBITER;
use crate::peer::client::PeerClient;
use crate::peer::discovery::AddressDiscovery;
use crate::peer::handler::PeerHandler;
use crate::peer::introduction::Introducer;
use crate::peer::reporter::MemberReporter;
use crate::peer::round_trips::RoundTripMonitor;
use crate::purge::PurgeService;
use crate::recovery_kits::RecoveryKits;
use crate::settings::SettingsService;
use crate::state::StateService;
use crate::status::condition::{NodeCondition, Warnings};
use crate::status::follow_ups::FollowUps;
use crate::status::monitor::MemberMonitor;
use crate::status::outage::OutageReporter;
use crate::status::overview::StatusService;
use crate::status::poller::StatusPoller;
use crate::status::standbys::StandbyMonitor;
use crate::token_cleanup::TokenSweeper;
use crate::upgrade::Upgrade;
use crate::wake::ReconcilerWaker;

/// Startup options for the background tasks.
#[derive(Clone, Debug)]
pub struct TaskOptions {
    /// The upper bound of the Raft election timeout.
    pub election_max: Duration,
    /// Enables requesting the client-facing certificate from the cluster CA. `None` if the operator
    /// supplies a certificate.
    pub certificate: Option<CertificateOptions>,
    /// The replicas that this node had before it joined, which may hold destroyed keys.
    pub old_data: Vec<PathBuf>,
}

impl Default for TaskOptions {
    fn default() -> Self {
        Self { election_max: Duration::from_millis(400), certificate: None, old_data: Vec::new() }
    }
}

/// All cluster management services of one node. Each service owns its state, which clones share.
#[derive(Clone, Debug)]
pub struct ClusterServices {
    /// This node's health and readiness.
    pub condition: NodeCondition,
    pub overview: StatusService,
    pub members: MemberService,
    pub join_tokens: JoinTokens,
    pub approvals: JoinApprovals,
    pub leadership: Leadership,
    pub drain: DrainCoordinator,
    pub kek: KekService,
    pub exposures: ExposureService,
    pub kits: RecoveryKits,
    pub operators: OperatorRotation,
    pub cluster_ca: CaRotation,
    pub certificates: CertificateManager,
    pub backup_peers: BackupPeers,
    pub purges: Arc<PurgeService>,
    pub settings: SettingsService,
    pub state: StateService,
    pub auto_admission: AutoAdmission,
    pub takeover: OperatorTakeover,
    pub removal_detector: RemovalDetector,
    pub upgrade: Upgrade,
    /// Handles RPCs from other nodes.
    pub peer_handler: PeerHandler,
    background: BackgroundTasks,
}

/// Components that only the background tasks use.
#[derive(Clone, Debug)]
struct BackgroundTasks {
    handles: Handles,
    unwrapper: Unwrapper,
    peers: Peers,
    roster: Arc<Roster>,
    peer_client: PeerClient,
    reporter: MemberReporter,
    status_poller: StatusPoller,
    observer: StateObserver,
    generator: EpochGenerator,
    damaged: DamagedVersions,
    diverged: DivergedMembers,
    scaling: ScaleDown,
    name_validator: NameValidator,
    wake: ReconcilerWaker,
}

impl ClusterServices {
    /// Constructs and connects all cluster services. Call [`Self::run`] to start their background
    /// tasks.
    pub fn new(
        handles: ClusterHandles,
        unwrapper: Unwrapper,
        peers: Peers,
        roster: Arc<Roster>,
        warnings: Warnings,
        naming: CertificateNaming,
    ) -> Self {
        let handles = Arc::new(handles);
        let wake = ReconcilerWaker::default();
        handles.local.subscribe(Arc::new(wake.clone()));
        let damaged = DamagedVersions::default();
        let rejected_shares = RejectedShares::default();
        let diverged = DivergedMembers::default();
        let condition = NodeCondition::new(handles.clone(), unwrapper.clone(), warnings);
        let peer_client = PeerClient::new(handles.clone(), peers.clone(), roster.clone());
        let reporter =
            MemberReporter::new(handles.clone(), peer_client.clone(), rejected_shares.clone());
        let status_poller =
            StatusPoller::new(handles.clone(), peer_client.clone(), condition.clone());
        let leadership = Leadership::new(handles.clone(), status_poller.clone());
        let auto_admission = AutoAdmission::new(handles.clone(), peers.clone(), roster.clone());
        let scaling = ScaleDown {
            handles: handles.clone(),
            peer_client: peer_client.clone(),
            status_poller: status_poller.clone(),
            auto_admission: auto_admission.clone(),
        };
        let drain = DrainCoordinator::new(
            handles.clone(),
            peer_client.clone(),
            condition.clone(),
            status_poller.clone(),
            leadership.clone(),
            scaling.clone(),
        );

        let warnings = condition.warnings().clone();
        let upgrade =
            Upgrade::new(handles.clone(), peer_client.clone(), leadership.clone(), warnings);
        let generator = EpochGenerator::new(handles.clone(), unwrapper.clone());
        let observer = StateObserver::new(
            handles.clone(),
            unwrapper.clone(),
            roster.clone(),
            damaged.clone(),
            rejected_shares,
        );
        let kek = KekService::new(
            handles.clone(),
            unwrapper.clone(),
            observer.clone(),
            generator.clone(),
        );

        let takeover = OperatorTakeover::new(
            handles.clone(),
            roster.clone(),
            peer_client.clone(),
            auto_admission.clone(),
        );
        let removal_detector = RemovalDetector::new(
            handles.clone(),
            unwrapper.clone(),
            peers.clone(),
            roster.clone(),
            condition.clone(),
            auto_admission.clone(),
        );

        let discovery = AddressDiscovery::new(
            handles.clone(),
            peers.clone(),
            roster.clone(),
            peer_client.clone(),
            condition.clone(),
        );
        let replacements = ReplacementChecker {
            handles: handles.clone(),
            peer_client: peer_client.clone(),
            status_poller: status_poller.clone(),
        };
        let challenges =
            UnwrapChallenges::new(handles.clone(), unwrapper.slot().clone(), roster.clone());
        let admissions = AdmissionHandler {
            handles: handles.clone(),
            roster: roster.clone(),
            auto_admission: auto_admission.clone(),
            challenges,
            replacements: replacements.clone(),
        };
        let join_handler = JoinHandler {
            handles: handles.clone(),
            roster: roster.clone(),
            peer_client: peer_client.clone(),
            admissions: admissions.clone(),
            auto_admission: auto_admission.clone(),
            discovery: discovery.clone(),
            verifier: Arc::default(),
        };
        let members = MemberService {
            role_lock: Arc::default(),
            removal_lock: Arc::default(),
            handles: handles.clone(),
            status_poller: status_poller.clone(),
            leadership: leadership.clone(),
            auto_admission: auto_admission.clone(),
        };

        let name_validator = NameValidator {
            handles: handles.clone(),
            roster: roster.clone(),
            auto_admission: auto_admission.clone(),
            discovery: discovery.clone(),
            naming,
        };
        let certificates = CertificateManager::new(
            handles.clone(),
            unwrapper.clone(),
            peer_client.clone(),
            condition.clone(),
            name_validator.clone(),
        );
        let backups = ConnectedBackups::default();
        let backup_peers = BackupPeers {
            handles: handles.clone(),
            client: peer_client.clone(),
            diverged: diverged.clone(),
        };
        let overview = StatusService {
            follow_ups: FollowUps::new(handles.clone()),
            standbys: StandbyMonitor::new(handles.clone()),
            handles: handles.clone(),
            roster: roster.clone(),
            status_poller: status_poller.clone(),
            upgrade: upgrade.clone(),
            damaged: damaged.clone(),
            drain: drain.clone(),
            backups: backups.clone(),
            auto_admission: auto_admission.clone(),
        };
        let purges =
            Arc::new(PurgeService { handles: handles.clone(), peer_client: peer_client.clone() });
        let peer_handler = PeerHandler {
            rewrap_checker: RewrapChecker::new(
                handles.clone(),
                peer_client.clone(),
                unwrapper.slot().clone(),
                condition.warnings().clone(),
            ),
            purges: purges.clone(),
            slot: unwrapper.slot().clone(),
            preferred_zone: PreferredZone {
                leadership: leadership.clone(),
                condition: condition.clone(),
                peer_client: peer_client.clone(),
            },
            handles: handles.clone(),
            condition: condition.clone(),
            reporter: reporter.clone(),
            certificates: certificates.clone(),
            admissions,
            join_handler,
            backups: backups.clone(),
            drain: drain.clone(),
            takeover: takeover.clone(),
            auto_admission: auto_admission.clone(),
            discovery,
        };
        Self {
            condition,
            overview,
            members,
            join_tokens: JoinTokens::new(handles.clone(), roster.clone()),
            approvals: JoinApprovals::new(handles.clone(), roster.clone(), replacements),
            leadership,
            drain,
            kek,
            exposures: ExposureService::new(handles.clone()),
            kits: RecoveryKits::new(handles.clone(), roster.clone()),
            operators: OperatorRotation::new(handles.clone(), roster.clone()),
            cluster_ca: CaRotation::new(handles.clone(), unwrapper.clone()),
            certificates,
            backup_peers,
            purges,
            settings: SettingsService::new(
                handles.clone(),
                roster.clone(),
                name_validator.clone(),
                backups,
            ),
            state: StateService::new(handles.clone()),
            auto_admission,
            takeover,
            removal_detector,
            upgrade,
            peer_handler,
            background: BackgroundTasks {
                handles,
                unwrapper,
                peers,
                roster,
                peer_client,
                reporter,
                status_poller,
                observer,
                generator,
                damaged,
                diverged,
                scaling,
                name_validator,
                wake,
            },
        }
    }

    /// Starts the background tasks, which run until `stop` becomes `true`. They can be cancelled at
    /// any await point, because all their progress is recorded in the replicated state.
    pub fn run(&self, options: &TaskOptions, stop: &watch::Receiver<bool>) -> Vec<JoinHandle<()>> {
        let BackgroundTasks {
            handles,
            unwrapper,
            peers,
            roster,
            peer_client,
            status_poller,
            wake,
            ..
        } = self.background.clone();
        roster.attach(handles.replica.state());
        let rate_limiter = WrapRateLimiter::new(handles.clone());
        let reconciler = Reconciler {
            handles: handles.clone(),
            unwrapper: unwrapper.clone(),
            peers: peers.clone(),
            reporter: self.background.reporter.clone(),
            leadership: self.leadership.clone(),
            observer: self.background.observer.clone(),
            generator: self.background.generator.clone(),
            rewrapper: Rewrapper::new(
                handles.clone(),
                unwrapper.clone(),
                rate_limiter.clone(),
                self.background.damaged.clone(),
                self.peer_handler.rewrap_checker.clone(),
            ),
            removal_lock: Arc::clone(&self.members.removal_lock),
            rotator: BulkRotator::new(handles.clone(), unwrapper.clone(), rate_limiter),
            wake: wake.clone(),
            warnings: self.condition.warnings().clone(),
        };
        let divergence = DivergenceMonitor {
            handles: handles.clone(),
            peer_client: peer_client.clone(),
            warnings: self.condition.warnings().clone(),
            diverged: self.background.diverged.clone(),
        };
        let introducer = Introducer::new(
            handles.clone(),
            peers.clone(),
            roster,
            unwrapper.clone(),
            self.peer_handler.discovery.clone(),
        );
        let outages = OutageReporter {
            handles: handles.clone(),
            roster: self.background.roster.clone(),
            status_poller: status_poller.clone(),
            condition: self.condition.clone(),
        };
        // A node that cannot serve waits two election timeouts before it campaigns, so that one that
        // can has two chances to win first.
        let campaign_delay = options.election_max * 2;
        let spawn = |task: BoxFuture<'static, ()>| tokio::spawn(until_stopped(stop, task));
        let spawn_once_migrated = |task| spawn(self.upgrade.once_migrated(task));
        let mut tasks = vec![
            spawn(self.upgrade.clone().run(campaign_delay).boxed()),
            spawn(reconciler.run().boxed()),
            spawn(self.condition.clone().warn_while_fenced().boxed()),
            spawn(self.condition.clone().warn_about_mismatches().boxed()),
            spawn(divergence.run().boxed()),
            spawn(introducer.run().boxed()),
            spawn(outages.run().boxed()),
            spawn_once_migrated(self.purges.clone().run(options.old_data.clone()).boxed()),
        ];
        let is_arbiter = handles.local.node().is_arbiter();
        ARBITER.set(is_arbiter);
        if is_arbiter {
            // Give the other voters one more election to find a leader among themselves.
            let arbiter = run_as_arbiter(self.leadership.clone(), options.election_max);
            tasks.push(spawn(arbiter.boxed()));
            return tasks;
        }
        let fitness = FitnessMonitor::new(
            handles.clone(),
            unwrapper,
            self.condition.clone(),
            self.leadership.clone(),
            campaign_delay,
        );
        // Two round trips, for a vote and the first heartbeat, must fit within the election
        // timeout.
        let max_round_trip = options.election_max * 2 / 5;
        let warnings = self.condition.warnings().clone();
        let round_trips =
            RoundTripMonitor::new(peer_client.clone(), warnings.clone(), max_round_trip);
        let leadership = self.leadership.clone();
        let log_clock = LogClock::new(handles.clone(), peer_client.clone(), leadership, warnings);
        let monitor = MemberMonitor {
            handles: handles.clone(),
            status_poller,
            round_trips,
            standbys: self.overview.standbys.clone(),
        };
        let token_sweeper = TokenSweeper::new(handles);
        tasks.extend([
            spawn_once_migrated(self.overview.follow_ups.clone().publish_metric().boxed()),
            spawn_once_migrated(fitness.run().boxed()),
            spawn(self.leadership.clone().watch_disk(self.condition.clone()).boxed()),
            // This runs before the migration, whose commands are rejected if the replicated clock lags.
            spawn(log_clock.run().boxed()),
            spawn_once_migrated(self.peer_handler.preferred_zone.clone().run().boxed()),
            spawn_once_migrated(
                self.background.name_validator.clone().wait_for_allowlist().boxed(),
            ),
            spawn_once_migrated(token_sweeper.run().boxed()),
            spawn_once_migrated(self.cluster_ca.clone().run().boxed()),
            spawn_once_migrated(self.background.scaling.clone().run().boxed()),
            spawn_once_migrated(monitor.run().boxed()),
            spawn_once_migrated(self.overview.standbys.clone().run().boxed()),
            spawn_once_migrated(self.takeover.clone().claim_first_token().boxed()),
        ]);
        if let Some(certificate) = &options.certificate {
            self.certificates.check_initial_certificate(certificate.current_pem.as_deref());
            let renew = self.certificates.clone().renew(certificate.clone());
            tasks.push(spawn_once_migrated(renew.boxed()));
        }
        tasks
    }
}

/// Runs `work` until `stop` is set. The future is boxed, so that Tokio's task code is compiled once
/// for all background tasks.
pub(crate) fn until_stopped(
    stop: &watch::Receiver<bool>,
    work: impl Future<Output = ()> + Send + 'static,
) -> BoxFuture<'static, ()> {
    let mut stop = stop.clone();
    Box::pin(async move {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = work => {}
        }
    })
}
