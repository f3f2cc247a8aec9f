//! Starts a replica in three steps: recover its files, ask the peers whether it has lost votes or
//! log entries, and run Raft.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use opaque_arc::OpaqueArc;
use tokio::runtime::Handle;
use tokio::sync::watch;
use transport::{BoxFuture, Peers};

use crate::audit_files::AuditFiles;
use crate::config::{AddressBook, Config};
use crate::consensus::early_election::EarlyElection;
use crate::consensus::handler::RaftHandler;
use crate::consensus::heartbeats::HeartbeatSender;
use crate::consensus::housekeeping::Housekeeping;
use crate::consensus::leader_watch::LeaderWatch;
use crate::consensus::log_store::LogStore;
use crate::consensus::network::RaftTransport;
use crate::consensus::raft::{Raft, raft_config};
use crate::consensus::readiness::Readiness;
use crate::consensus::runtime::RaftRuntime;
use crate::consensus::vote_pause::VotePause;
use crate::disk_budget::DiskBudget;
use crate::error::OpenError;
use crate::fatal::FatalSignal;
use crate::fencing::durable_state::DurableState;
use crate::fencing::fence::FenceState;
use crate::fencing::invalid_messages::InvalidMessageMonitor;
use crate::fencing::promises::PromiseTracker;
use crate::fencing::resync::ResyncTask;
use crate::metrics::RECOVERY_PATH;
use crate::recovery::{self, OpenStorage, RecoveryClient, RecoveryReport, SnapshotFetcher};
use crate::replica::{Replica, ReplicaInner};
use crate::state::{LogSize, StateMachine, StateReader};
use crate::storage::scrub::{Scrubber, scrub_leaves};

/// A replica whose files are recovered but which does not vote or acknowledge entries yet.
///
/// Its records can be read, so the node can find its peers, and it responds to the queries that
/// peers make during their own startup.
pub struct RecoveredReplica {
    config: Config,
    client: RecoveryClient,
    opened: OpenStorage,
    handler: RaftHandler,
    fatal: FatalSignal,
    runtime: RaftRuntime,
}

impl Replica {
    /// Creates a replica in an empty directory. It belongs to no cluster until
    /// [`Replica::initialise`] makes it one, or a leader adds it.
    pub async fn create(
        config: Config,
        peers: Peers,
        addresses: Arc<dyn AddressBook>,
    ) -> Result<Self, OpenError> {
        let created = RecoveredReplica::create(config, peers, addresses).await?;
        Ok(created.start().await?.0)
    }

    /// Recovers and starts the replica stored in the configured directory.
    pub async fn open(
        config: Config,
        peers: Peers,
        addresses: Arc<dyn AddressBook>,
    ) -> Result<(Self, RecoveryReport), OpenError> {
        RecoveredReplica::open(config, peers, addresses).await?.start().await
    }
}

impl RecoveredReplica {
    /// Creates a replica in an empty directory.
    pub fn create(
        config: Config,
        peers: Peers,
        addresses: Arc<dyn AddressBook>,
    ) -> BoxFuture<'static, Result<Self, OpenError>> {
        Box::pin(async move {
            Self::recover(config, peers, addresses, |config, fatal, _| {
                recovery::create(config, fatal)
            })
            .await
        })
    }

    /// Recovers the replica stored in the configured directory, without starting Raft.
    pub fn open(
        config: Config,
        peers: Peers,
        addresses: Arc<dyn AddressBook>,
    ) -> BoxFuture<'static, Result<Self, OpenError>> {
        Box::pin(async move {
            Self::recover(config, peers, addresses, |config, fatal, fetcher| {
                recovery::open(config, fatal, &|snapshots, index| fetcher.fetch(snapshots, index))
            })
            .await
        })
    }

    /// Returns the handler for peer RPCs. Serve it before calling `start`, so that peers that are
    /// also starting get responses.
    pub fn handler(&self) -> RaftHandler {
        self.handler.clone()
    }

    /// Returns read access to the recovered records.
    pub fn state(&self) -> StateReader {
        StateReader(Arc::clone(&self.opened.store))
    }

    /// Returns Raft's dedicated runtime. Serve peer connections on it, so that API load does not
    /// delay heartbeats.
    pub fn runtime(&self) -> Handle {
        self.runtime.handle()
    }

    /// Checks with the peers that this node has not lost a vote or an acknowledged entry, then
    /// starts Raft.
    pub fn start(self) -> BoxFuture<'static, Result<(Replica, RecoveryReport), OpenError>> {
        Box::pin(async move {
            let Self { config, client, opened, handler, fatal, runtime } = self;
            let OpenStorage { lock, log, store, snapshots, mut report } = opened;
            let durable = DurableState::new(log.clone(), Arc::clone(&store));
            let budget = Arc::clone(&handler.budget);
            let RecoveryClient { peers, addresses, .. } = client.clone();
            // Query the peers on Raft's runtime, because connections stay on the runtime that
            // opened them.
            let fence_state = Arc::clone(&handler.fence_state);
            let query_client = client.clone();
            let compare = async move { recovery::compare(&fence_state, &query_client).await };
            let compared = runtime.handle().spawn(compare).await;
            report.compared_with =
                compared.map_err(|error| OpenError::Raft(error.to_string()))??;
            report.doubted_by = handler.fence_state.current().map(|fence_reason| fence_reason.by);
            publish(&report);

            let log_size = Arc::new(LogSize::default());
            let snapshot = snapshots.newest().map_or(0, |file| file.index());
            let since = log.entry_sizes(snapshot + 1..=store.applied_index());
            log_size.add(since.iter().map(|(_, bytes)| *bytes as u64).sum());

            let machine = StateMachine::new(
                Arc::clone(&store),
                Arc::clone(&snapshots),
                Some(log.clone()),
                Arc::clone(&log_size),
                Arc::clone(&budget),
                config.format_max,
            );
            let subscribers = machine.subscribers();
            let mut log_store = LogStore::new(log.clone(), Some(Arc::clone(&store)));
            log_store.vote_pause = Arc::new(VotePause::new(config.election_min));
            let network = RaftTransport {
                peers,
                addresses,
                snapshots: Arc::clone(&snapshots),
                budget: Arc::clone(&budget),
                promises: Arc::clone(&handler.promises),
                durable: durable.clone(),
                fence_state: Arc::clone(&handler.fence_state),
                invalid_messages: Arc::clone(&handler.invalid_messages),
                successor: Arc::clone(&handler.successor),
                withdrawn: Arc::clone(&handler.withdrawn),
                min_send_index: Arc::default(),
                heartbeats_paused: Arc::default(),
                state: handler.state.clone(),
                round_trips: Arc::default(),
                vote_pause: Arc::clone(&log_store.vote_pause),
                sequences: Arc::default(),
            };
            let round_trips = Arc::clone(&network.round_trips);
            let raft = start_raft(&config, &runtime, network.clone(), log_store, machine).await?;
            let _ = handler.raft.set(raft.clone());

            let (leader_sender, leader) = watch::channel(None);
            // The longest time until an election starts: the leader's lease plus the maximum
            // election timeout.
            let election_time = config.election_max * 2;
            let leader_watch = LeaderWatch {
                raft: raft.clone(),
                leader: leader_sender,
                contact: Arc::clone(&handler.contact),
                contact_timeout: election_time,
                budget: Arc::clone(&budget),
                fatal: fatal.clone(),
                shutting_down: runtime.shutting_down(),
            };
            // Tasks are boxed, so that Tokio's task code is compiled once for all of them.
            runtime.handle().spawn(leader_watch.run().boxed());
            let resync = ResyncTask {
                raft: raft.clone(),
                fence_state: Arc::clone(&handler.fence_state),
                durable,
                client,
                snapshots: Arc::clone(&snapshots),
                fatal: fatal.clone(),
            };
            runtime.handle().spawn(resync.run().boxed());
            let invalid_messages = Arc::clone(&handler.invalid_messages);
            let contact = Arc::clone(&handler.contact);
            runtime.handle().spawn(
                invalid_messages.close_term_gaps(raft.clone(), contact, election_time * 3).boxed(),
            );
            let heartbeats = HeartbeatSender {
                raft: raft.clone(),
                network: network.clone(),
                contact: Arc::clone(&handler.contact),
                period: config.heartbeat,
                lease: config.election_max,
            };
            runtime.handle().spawn(heartbeats.run().boxed());
            let may_campaign = Arc::new(AtomicBool::new(true));
            let early_election = EarlyElection {
                raft: raft.clone(),
                network: network.clone(),
                contact: Arc::clone(&handler.contact),
                may_campaign: Arc::clone(&may_campaign),
                lease: Duration::from_millis(raft.config().election_timeout_max),
                election_min: config.election_min,
            };
            runtime.handle().spawn(early_election.run().boxed());
            let membership_lock = Arc::default();
            let housekeeping = Housekeeping {
                raft: raft.clone(),
                store: Arc::clone(&store),
                snapshots: Arc::clone(&snapshots),
                log_size,
                budget: Arc::clone(&budget),
                network,
                membership_lock: Arc::clone(&membership_lock),
                snapshot_log_bytes: config.snapshot_log_bytes,
                interval: config.housekeeping,
            };
            runtime.handle().spawn(housekeeping.run().boxed());
            let scrub = Scrubber {
                raft: raft.clone(),
                store: Arc::clone(&store),
                snapshots: Arc::clone(&snapshots),
                interval: config.scrub_interval,
                first_pause: config.first_scrub_pause,
            };
            runtime.handle().spawn(scrub.run().boxed());
            runtime
                .handle()
                .spawn(scrub_leaves(AuditFiles(Arc::clone(&store)), config.scrub_interval).boxed());
            let inner = ReplicaInner {
                node: config.node,
                raft,
                log,
                store,
                snapshots,
                budget,
                handler,
                leader,
                subscribers,
                election_time,
                round_trips,
                may_campaign,
                transfer_lock: Arc::default(),
                archive_progress: crate::ArchiveProgress::default(),
                proposal_lock: Arc::default(),
                membership_lock,
                fatal,
                recovery: report.clone(),
                runtime,
                lock: Mutex::new(Some(lock)),
            };
            Ok((Replica(OpaqueArc::new(inner)), report))
        })
    }

    async fn recover(
        config: Config,
        peers: Peers,
        addresses: Arc<dyn AddressBook>,
        recover: fn(&Config, &FatalSignal, &SnapshotFetcher) -> Result<OpenStorage, OpenError>,
    ) -> Result<Self, OpenError> {
        let fatal = FatalSignal::new();
        let runtime = RaftRuntime::start().map_err(OpenError::io(&config.dir))?;
        let client = RecoveryClient { own_id: config.node, peers, addresses };
        let fetcher = SnapshotFetcher { client: client.clone(), runtime: runtime.handle() };
        let (config, opened) = {
            let fatal = fatal.clone();
            let recovered = tokio::task::spawn_blocking(move || {
                let opened =
                    check_free_space(&config).and_then(|()| recover(&config, &fatal, &fetcher));
                (config, opened)
            });
            recovered.await.map_err(|error| OpenError::Raft(error.to_string()))?
        };
        let opened = opened?;
        let budget = DiskBudget::new(&config.dir, Arc::clone(&config.space), config.reserve_bytes);
        let budget = budget.map(|budget| budget.with_audit_disk(config.audit_disk.clone()));
        let durable = DurableState::new(opened.log.clone(), Arc::clone(&opened.store));
        let invalid_messages = Arc::new(InvalidMessageMonitor::new(Arc::clone(&client.addresses)));
        let handler = RaftHandler {
            append_order: Arc::default(),
            uploads: Arc::default(),
            budget: Arc::new(budget.map_err(OpenError::io(&config.dir))?),
            raft: Arc::new(OnceLock::new()),
            snapshots: Arc::clone(&opened.snapshots),
            promises: Arc::new(PromiseTracker::default()),
            fence_state: Arc::new(FenceState::open(
                &config,
                durable,
                Arc::clone(&invalid_messages),
                Arc::clone(&client.addresses),
            )?),
            invalid_messages,
            successor: Arc::default(),
            state: StateReader(Arc::clone(&opened.store)),
            readiness: Arc::new(Readiness::new(opened.report.last_log_index)),
            contact: Arc::default(),
            fatal: fatal.clone(),
            withdrawn: Arc::default(),
        };
        Ok(Self { config, client, opened, handler, fatal, runtime })
    }
}

impl std::fmt::Debug for RecoveredReplica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecoveredReplica")
            .field("report", &self.opened.report)
            .finish_non_exhaustive()
    }
}

async fn start_raft(
    config: &Config,
    runtime: &RaftRuntime,
    network: RaftTransport,
    log_store: LogStore,
    machine: StateMachine,
) -> Result<Raft, OpenError> {
    let node = config.node.0;
    let raft_config = Arc::new(raft_config(config)?);
    let starting = async move { Raft::new(node, raft_config, network, log_store, machine).await };
    let started = runtime.handle().spawn(starting).await;
    let started = started.map_err(|error| OpenError::Raft(error.to_string()))?;
    started.map_err(|error| OpenError::Raft(error.to_string()))
}

fn publish(report: &RecoveryReport) {
    let path = serde_json::to_value(report.path).ok();
    let path = path.as_ref().and_then(serde_json::Value::as_str).unwrap_or_default();
    RECOVERY_PATH.of(&[path]).set(true);
    tracing::info!(?report, "the replica is recovered");
}

/// Fails if the disk is too full for startup recovery, which writes to the Raft log's files and may
/// rebuild the state machine. Running out of space midway would leave files that look corrupt.
fn check_free_space(config: &Config) -> Result<(), OpenError> {
    const RESERVE_DIVISOR: u64 = 32;
    let dir = config.dir.clone();
    let needed = config.reserve_bytes / RESERVE_DIVISOR;
    let free = config.space.free_bytes(&dir).map_err(OpenError::io(&dir))?;
    if free < needed { Err(OpenError::StorageFull { dir, free, needed }) } else { Ok(()) }
}
