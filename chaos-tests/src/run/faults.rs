//! Injects one fault, keeps it active for its duration, and heals it.

mod corruption;
mod disk;
mod expectations;
mod load;
mod maintenance;
mod network;
mod process;
mod signing_token;
mod wrong_results;

use std::time::Duration;

use tokio::task::block_in_place;
use tokio::time::{Instant, sleep_until};

use self::expectations::Prober;
use super::RunError;
use super::nemesis::{FaultNodes, OuterFaults, run_fault};
use super::node::ManagedNode;
use super::state::RunState;
use crate::bucket::BucketFault;
use crate::dev_cluster::Signal;
use crate::proxy::{Delivery, Link};
use crate::random::Random;
use crate::report::{FaultCategory, FaultRecord};
use crate::scenario::fault::FaultKind;
use crate::scenario::schedule::ScheduledFault;

/// How long a fault waits for a restarted node before it releases the node anyway.
const RESTART_TIMEOUT: Duration = Duration::from_secs(20);
/// The PKCS#11 error `CKR_DEVICE_ERROR`.
const DEVICE_ERROR: u32 = 0x30;

/// One fault in progress. Each kind of fault breaks something, calls [`Self::hold`], and repairs
/// what it broke.
pub(super) struct Injection<'a> {
    run: &'a RunState,
    scheduled: &'a ScheduledFault,
    targets: &'a [usize],
    peers: &'a [usize],
    outer: &'a OuterFaults,
    /// The targets of this fault and of the faults in which it is nested.
    affected: Vec<usize>,
    record: &'a mut FaultRecord,
    random: Random,
    prober: Option<Prober>,
}

impl<'a> Injection<'a> {
    pub(super) async fn new(
        run: &'a RunState,
        scheduled: &'a ScheduledFault,
        FaultNodes { targets, peers }: &'a FaultNodes,
        outer: &'a OuterFaults,
        record: &'a mut FaultRecord,
    ) -> Result<Self, RunError> {
        let prober = Prober::prepare(run, scheduled).await?;
        let affected = [&targets[..], &outer.targets].concat();
        let random = Random::new(scheduled.seed);
        if scheduled.fault.peers.is_some() {
            let names: Vec<_> = peers.iter().map(|peer| &*run.cluster.nodes[*peer].name).collect();
            record.description = format!("{} towards {}", record.description, names.join(", "));
        }
        Ok(Self { run, scheduled, targets, peers, outer, affected, record, random, prober })
    }

    pub(super) async fn run(mut self) -> Result<(), RunError> {
        let log_offsets: Vec<_> = self.nodes().map(ManagedNode::log_len).collect();
        let peer_counters = self.read_peer_counters().await;
        let arbiter_terms = self.read_arbiter_terms().await;
        let term = self.read_term().await;
        self.record.nodes = self.targets.to_vec();
        let leader = self.run.leader().filter(|it| self.targets.contains(it));
        self.record.hit_leader = leader.is_some();
        self.record.started = self.run.recorder.now();
        self.record.ended = self.record.started;
        let role = match leader {
            Some(_) if self.targets.len() > 1 => " (including the leader)",
            Some(_) => " (leader)",
            None => "",
        };
        self.run.print(&format!("{}{role}", self.title()));
        self.inject().await?;
        self.expect_term(term).await;
        self.expect_peer_counters_above(&peer_counters).await?;
        self.expect_log(&log_offsets)?;
        self.expect_leader_to_return().await?;
        self.require_arbiter_terms_above(arbiter_terms).await
    }

    async fn inject(&mut self) -> Result<(), RunError> {
        match self.scheduled.fault.kind {
            FaultKind::Kill { during_startup } => self.kill(during_startup).await?,
            FaultKind::Pause {} => self.pause().await,
            FaultKind::Partition { shape } => self.partition(shape).await?,
            FaultKind::Delay { round_trip } => {
                self.degrade_links(Link::with_round_trip(Duration::from_millis(round_trip.0)))
                    .await;
            }
            FaultKind::PacketLoss { percent } => {
                let lossy = Delivery::Lossy(percent);
                self.degrade_links(Link { requests: lossy, responses: lossy, cut: false }).await;
            }
            FaultKind::Resets {} => self.reset_connections().await,
            FaultKind::PowerLoss {} => self.cut_power().await?,
            FaultKind::FullDisk { free_mib } => self.fill_disks(free_mib).await?,
            FaultKind::SlowDisk { delay } => {
                self.slow_down_disks(Duration::from_millis(delay.0)).await?;
            }
            FaultKind::CpuQuota { percent } => self.limit_cpu(percent).await?,
            FaultKind::GreedyTenant {} => self.run_greedy_tenant().await?,
            FaultKind::DiskError { error, files } => self.fail_disks(error, files).await?,
            FaultKind::Corruption { damage, files, start_isolated } => {
                self.corrupt(damage, files, start_isolated).await?;
            }
            FaultKind::DiskLoss {} => self.lose_disk().await?,
            FaultKind::ClockJump { seconds } => self.shift_clocks(seconds).await?,
            FaultKind::HsmOutage {} => self.impair_hsms(&format!("fail={DEVICE_ERROR}")).await,
            FaultKind::SlowHsm { delay } => self.impair_hsms(&format!("slow={}", delay.0)).await,
            FaultKind::WrongHsmResults { frequency } => self.corrupt_hsm_results(frequency).await,
            FaultKind::HsmLoss {} => self.replace_hsm().await?,
            FaultKind::SigningTokenOutage {} => self.take_signing_token().await?,
            FaultKind::SlowBucket { delay } => {
                self.impair_bucket(BucketFault::Slow(Duration::from_millis(delay.0))).await;
            }
            FaultKind::FullBucket {} => self.impair_bucket(BucketFault::Full).await,
            FaultKind::BucketOutage {} => self.impair_bucket(BucketFault::Outage).await,
            FaultKind::Restart {} => self.restart_gracefully().await?,
            FaultKind::TransferLeader {} => self.transfer_leader().await?,
            FaultKind::RemoveNode {} => self.remove_node().await?,
            FaultKind::RotateKek {} => self.rotate_kek().await?,
            FaultKind::Snapshot {} => self.compact_log().await?,
            FaultKind::Upgrade {} => self.upgrade().await?,
        }
        Ok(())
    }

    /// Waits while the fault is active: checks its expectations, runs its nested faults, and
    /// sleeps for the rest of its duration.
    async fn hold(&mut self) {
        let end = Instant::now() + self.scheduled.duration;
        self.check_expectations().await;
        let mut outer = self.outer.clone();
        match self.scheduled.fault.peers {
            Some(_) => outer.has_link_fault = true,
            None if self.record.category == FaultCategory::Bucket => {}
            // A node with a slow disk still takes part in everything.
            None if matches!(self.scheduled.fault.kind, FaultKind::SlowDisk { .. }) => {}
            None => outer.targets.extend(self.targets),
        }
        for fault in &self.scheduled.fault.during {
            let duration = fault.duration.pick(&mut self.random);
            let seed = self.random.next_u64();
            let nested = ScheduledFault { fault: fault.clone(), duration, seed, ..*self.scheduled };
            if let Err(error) = run_fault(self.run, &nested, &outer).await {
                self.run.stop_early(format!("{}: {error}", fault.kind.description()));
            }
        }
        self.run.stop.run_until_cancelled(sleep_until(end)).await;
        self.expect_no_exit();
        self.record.ended = self.run.recorder.now();
    }

    async fn shift_clocks(&mut self, seconds: i32) -> Result<(), RunError> {
        self.nodes().try_for_each(|node| node.set_clock_offset(seconds))?;
        self.hold().await;
        Ok(self.nodes().try_for_each(|node| node.set_clock_offset(0))?)
    }

    async fn impair_hsms(&mut self, quirk: &str) {
        self.nodes().flat_map(|node| &node.hsm_faults).for_each(|hsm| hsm.set(quirk));
        self.hold().await;
        self.nodes().flat_map(|node| &node.hsm_faults).for_each(|hsm| hsm.set(""));
    }

    async fn impair_bucket(&mut self, fault: BucketFault) {
        let proxy = &self.run.cluster.destination().proxy;
        proxy.set_fault(Some(fault));
        // The check `bucket` relies on the fault being active for all of the recorded time.
        self.record.started = self.run.recorder.now();
        self.hold().await;
        proxy.set_fault(None);
    }

    /// Fails the node's HSM for good, and replaces it with an empty one.
    async fn replace_hsm(&mut self) -> Result<(), RunError> {
        self.impair_hsms(&format!("fail={DEVICE_ERROR}")).await;
        for node in self.nodes() {
            node.stop(Signal::KILL).await?;
            block_in_place(|| node.softhsm.as_ref().expect("checked before").destroy_and_renew());
        }
        self.run.erase_disk(self.targets[0]).await?;
        self.run.rejoin(self.targets[0], &["--replace"]).await
    }

    /// Starts the targets that are down. A node that does not recover is not an error here, since
    /// another fault may be the cause. The recovery check decides once all faults have ended.
    async fn start_targets(&mut self) -> Result<(), RunError> {
        self.targets.iter().try_for_each(|node| self.run.cluster.start_node(*node))?;
        if self.outer.has_link_fault {
            return Ok(());
        }
        for node in self.targets {
            if let Err(error) = self.run.cluster.await_serving(*node, RESTART_TIMEOUT).await {
                self.observe(error.to_string());
            }
        }
        Ok(())
    }

    fn nodes(&self) -> impl Iterator<Item = &'a ManagedNode> + use<'a> {
        let nodes = &self.run.cluster.nodes;
        self.targets.iter().map(|node| &nodes[*node])
    }

    fn title(&self) -> String {
        let names: Vec<_> = self.nodes().map(|node| &*node.name).collect();
        format!("{} on {}", self.record.description, names.join(", "))
    }

    /// Notes a node's reaction in the terminal and in the report.
    fn observe(&mut self, observation: String) {
        self.run.print(&format!("  {observation}"));
        self.record.observations.push(observation);
    }
}
