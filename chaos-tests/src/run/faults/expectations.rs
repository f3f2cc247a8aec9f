//! Checks a fault's `expect` table while the fault is active.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use wire::Code;

use super::Injection;
use crate::checks::planned::PlannedChange;
use crate::history::{Action, Outcome};
use crate::run::RunError;
use crate::run::poller::Poller;
use crate::run::state::RunState;
use crate::scenario::fault::Probe;
use crate::scenario::schedule::ScheduledFault;
use crate::units;
use crate::workload::{Caller, Value};

const REACTION_TIMEOUT: Duration = Duration::from_secs(20);
/// The leader waits longer after each loss of the preferred zone.
const RETURN_TIMEOUT: Duration = Duration::from_mins(3);
/// The end of that wait, which contains the transfer but no retries that the fault caused.
const TRANSFER_NANOS: u64 = 1_500_000_000;
/// The client number of probes in the history, above those of the workload.
const PROBE_CLIENT: u32 = 5000;
/// When a disabled key is tried, in milliseconds after the acknowledgement.
const REVOCATION_DELAYS_MS: [u64; 4] = [0, 1, 10, 100];

/// A client with a key of its own, which the leader has cached before the fault starts.
pub(super) struct Prober {
    caller: Arc<Caller>,
    value: Value,
    latency_max: Duration,
}

impl Prober {
    /// Creates the key, unless the fault's expectations send no requests.
    pub(super) async fn prepare(
        run: &RunState,
        scheduled: &ScheduledFault,
    ) -> Result<Option<Self>, RunError> {
        let expect = &scheduled.fault.expect;
        if !expect.sends_requests() {
            return Ok(None);
        }
        let recorder = Arc::clone(&run.recorder);
        let mut caller = Caller::new(&run.cluster, PROBE_CLIENT, recorder, scheduled.seed);
        let latency_max = expect.latency.map_or(Duration::MAX, |it| Duration::from_millis(it.0));
        let poller = Poller::new(REACTION_TIMEOUT);
        loop {
            let leader = run.leader().filter(|leader| *leader < run.cluster.shape.nodes);
            let node = leader.unwrap_or(0);
            let key = new_key_name(run);
            let created = caller.create(node, &key).await;
            if let (_, Some(value)) = caller.encrypt(node, &key, 64).await {
                return Ok(Some(Self { caller: Arc::new(caller), value, latency_max }));
            }
            poller.retry(format!("no key can be created before the fault: {created}")).await?;
        }
    }

    async fn send(&self, run: &RunState, probe: Probe, node: usize) -> Outcome {
        match probe {
            Probe::Create => self.caller.create(node, &new_key_name(run)).await,
            Probe::Decrypt => self.caller.decrypt(node, &self.value).await,
            Probe::Describe => self.caller.act(node, &self.value.key, Action::Describe).await,
            Probe::Disable => self.caller.act(node, &self.value.key, Action::Disable).await,
        }
    }

    /// Repeats a request until it has the expected error code, or succeeds if `code` is `None`.
    async fn await_outcome(
        &self,
        run: &RunState,
        (probe, node): (Probe, usize),
        code: Option<&str>,
        limit: Duration,
    ) -> Result<(), RunError> {
        let poller = Poller::new(limit);
        let started = Instant::now();
        loop {
            let sent = Instant::now();
            let outcome = self.send(run, probe, node).await;
            let is_expected = match &outcome {
                Outcome::Ok(_) => code.is_none(),
                Outcome::Refused(actual) => code == Some(actual),
                Outcome::Unknown => false,
            };
            let elapsed = started.elapsed();
            let latency = sent.elapsed();
            let name = &run.cluster.nodes[node].name;
            if is_expected && latency > self.latency_max {
                let reason =
                    format!("{probe:?} through {name} exceeded `expect.latency` at {latency:.1?}");
                return Err(RunError::Timeout { limit: self.latency_max, reason });
            }
            if is_expected && elapsed <= limit {
                return Ok(());
            }
            let expected = code.unwrap_or("ok");
            let reason = format!(
                "{probe:?} through {name} must give `{expected}`, and gave `{outcome}` at \
                 {elapsed:.1?}"
            );
            poller.retry(reason).await?;
        }
    }

    /// Sends requests for the disabled key to every node. A paused node answers them when it
    /// resumes, so they run in the background. The history checks examine the results.
    async fn use_disabled_key(&self, run: &RunState) {
        for delay in REVOCATION_DELAYS_MS {
            sleep(Duration::from_millis(delay)).await;
            for node in 0..run.cluster.shape.kek_holders() {
                let caller = Arc::clone(&self.caller);
                let value = self.value.clone();
                run.probes.spawn(async move {
                    let describe = caller.act(node, &value.key, Action::Describe);
                    tokio::join!(caller.decrypt(node, &value), describe);
                });
            }
        }
    }
}

/// Each attempt needs a new name, because a create with an unknown outcome may have succeeded.
fn new_key_name(run: &RunState) -> String {
    format!("probe-{}", run.recorder.now())
}

impl Injection<'_> {
    /// Waits for each expected reaction, and records those that do not come in time.
    pub(super) async fn check_expectations(&self) {
        let run = self.run;
        let expect = &self.scheduled.fault.expect;
        let limit = expect.within.map_or(REACTION_TIMEOUT, |span| Duration::from_millis(span.0));
        if expect.exits == Some(true) {
            let has_exited = || self.nodes().all(|node| !node.is_running());
            self.expect_eventually("the node is still running", limit, has_exited).await;
        }
        if expect.new_leader {
            let has_moved = || run.leader().is_some_and(|node| !self.targets.contains(&node));
            self.expect_eventually("no other node became leader", limit, has_moved).await;
        }
        let Some(prober) = &self.prober else { return };
        let mut nodes: Vec<_> = (0..run.cluster.shape.kek_holders()).collect();
        if nodes.iter().any(|node| !self.affected.contains(node)) {
            nodes.retain(|node| !self.affected.contains(node));
        }
        if let Some(code) = &expect.create_fails_with {
            let result = prober.await_outcome(run, (Probe::Create, nodes[0]), Some(code), limit);
            self.record_expectation(result.await.err());
        }
        // `Disable` sorts last, because the other probes need an enabled key.
        let mut probes = expect.succeeds.clone();
        probes.sort_unstable();
        for probe in probes {
            for node in &nodes {
                let result = prober.await_outcome(run, (probe, *node), None, limit).await;
                if probe == Probe::Disable && result.is_ok() {
                    prober.use_disabled_key(run).await;
                }
                self.record_expectation(result.err());
            }
        }
    }

    /// Returns the Raft term, if it must stay the same and the cluster reports it.
    pub(super) async fn read_term(&self) -> Option<u64> {
        if !self.scheduled.fault.expect.no_election {
            return None;
        }
        self.run.cluster.client.cluster().await.ok().map(|status| status.term)
    }

    pub(super) async fn expect_term(&self, before: Option<u64>) {
        if self.scheduled.fault.expect.no_election {
            let after = self.read_term().await;
            let differs = before.is_none() || after != before;
            self.record_expectation(
                differs.then_some("the Raft term has changed, or no leader reported it"),
            );
        }
    }

    pub(super) fn expect_no_exit(&self) {
        if self.scheduled.fault.expect.exits == Some(false) {
            let exited = self.nodes().find(|node| !node.is_running());
            self.record_expectation(
                exited.map(|node| format!("{} exited: {}", node.name, node.last_log_line())),
            );
        }
    }

    /// Checks what each target has logged since its log had the length in `offsets`.
    pub(super) fn expect_log(&self, offsets: &[u64]) -> Result<(), RunError> {
        for text in &self.scheduled.fault.expect.log {
            for (node, offset) in self.nodes().zip(offsets) {
                let is_missing = !node.log_since(*offset)?.contains(text);
                self.record_expectation(
                    is_missing.then(|| format!("{} did not log {text:?}", node.name)),
                );
            }
        }
        Ok(())
    }

    /// Returns each counter of `expect.peer_counters`, summed over the nodes without a fault. A sum
    /// is `None` if none of them reports that counter.
    pub(super) async fn read_peer_counters(&self) -> Vec<Option<u64>> {
        let mut sums = Vec::new();
        for name in &self.scheduled.fault.expect.peer_counters {
            let mut sum = None;
            for (index, node) in self.run.cluster.nodes.iter().enumerate() {
                if !self.affected.contains(&index)
                    && let Some(value) = node.counter(name).await
                {
                    *sum.get_or_insert(0) += value;
                }
            }
            sums.push(sum);
        }
        sums
    }

    pub(super) async fn expect_peer_counters_above(
        &self,
        before: &[Option<u64>],
    ) -> Result<(), RunError> {
        let names = &self.scheduled.fault.expect.peer_counters;
        for ((name, before), after) in names.iter().zip(before).zip(self.read_peer_counters().await)
        {
            let after = after.ok_or_else(|| RunError::UnknownMetric(name.clone()))?;
            let is_unchanged = after <= before.unwrap_or(0);
            self.record_expectation(
                is_unchanged.then(|| format!("{name} did not increase on any other node")),
            );
        }
        Ok(())
    }

    pub(super) async fn read_arbiter_terms(&self) -> Option<u64> {
        if !self.scheduled.fault.expect.arbiter_leads {
            return None;
        }
        self.run.cluster.arbiter_terms().await
    }

    /// If the arbiter did not lead, the cluster did nothing wrong, but the fault missed its purpose.
    pub(super) async fn require_arbiter_terms_above(
        &mut self,
        before: Option<u64>,
    ) -> Result<(), RunError> {
        if !self.scheduled.fault.expect.arbiter_leads {
            return Ok(());
        }
        if before.is_none() || self.read_arbiter_terms().await <= before {
            return Err(RunError::Unsupported(
                "the arbiter did not report a term as leader".into(),
            ));
        }
        self.observe("the arbiter led".into());
        Ok(())
    }

    /// Waits until the preferred zone leads again. P7 checks the transfer if the fault runs alone.
    pub(super) async fn expect_leader_to_return(&mut self) -> Result<(), RunError> {
        if !self.scheduled.fault.expect.leader_returns {
            return Ok(());
        }
        let run = self.run;
        let shape = &run.cluster.shape;
        let has_returned = || {
            run.leader().and_then(|leader| shape.zones.get(leader)) == shape.preferred_zone.as_ref()
        };
        run.cluster.await_healthy(RETURN_TIMEOUT).await?;
        if has_returned() {
            return Err(RunError::Unsupported("the preferred zone led when it was healed".into()));
        }
        let healthy_at = run.recorder.now();
        self.expect_eventually("the leadership did not return", RETURN_TIMEOUT, has_returned).await;
        let returned_at = run.recorder.now();
        let waited = units::duration(Duration::from_nanos(returned_at - healthy_at));
        self.observe(format!("waited {waited} for the preferred zone to lead"));
        if self.scheduled.fault.alone {
            let during = healthy_at.max(returned_at.saturating_sub(TRANSFER_NANOS))..returned_at;
            run.observations().planned_changes.push(PlannedChange { during, stopped_node: None });
        }
        Ok(())
    }

    /// Checks the response to a snapshot request during which the disk failed. The snapshot may
    /// exist all the same, so the node must not report a definite failure.
    pub(super) fn expect_indefinite(&self, error: &client::Error) {
        let is_wrong = error
            .code()
            .is_some_and(|code| !matches!(code, Code::OutcomeUnknown | Code::ShuttingDown));
        self.record_expectation(is_wrong.then(|| format!("a snapshot request got: {error}")));
    }

    async fn expect_eventually(
        &self,
        problem: &str,
        limit: Duration,
        condition: impl Fn() -> bool,
    ) {
        let poller = Poller::new(limit);
        let mut result = Ok(());
        while result.is_ok() && !condition() {
            result = poller.retry(problem).await;
        }
        self.record_expectation(result.err());
    }

    fn record_expectation(&self, problem: Option<impl std::fmt::Display>) {
        let mut observations = self.run.observations();
        observations.expectations += 1;
        if let Some(problem) = problem {
            self.run.print(&format!("  unexpected: {problem}"));
            observations.unmet_expectations.push(format!("{}: {problem}", self.title()).into());
        }
    }
}
