//! Measures how far each standby is behind in time, which bounds the data that a recovery from it
//! would lose.
//!
//! The leader samples the end of its log. A standby that has acknowledged a sample's index has
//! every change that was acknowledged before the sample's time. The result may be too large, but
//! never too small.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{Member, MembershipState, RecordStandbyProgress, view};
use model_types::{NodeId, Span, Time};
use pipeline::Error;
use tokio::time::Instant;

use crate::handles::Handles;
use crate::lock::lock;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// The poll interval of a follower, or of a leader without learners.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
const SAMPLES_MAX: usize = 1_024;
/// How often the progress is stored. A new leader overestimates by up to this much for a standby
/// that it cannot reach.
const STORE_INTERVAL: Span = Span(20_000);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Tracks the progress of the standbys. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct StandbyMonitor {
    handles: Handles,
    progress: Arc<Mutex<Progress>>,
}

impl StandbyMonitor {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles, progress: Arc::default() }
    }

    pub(crate) async fn run(self) {
        loop {
            let is_active = self.handles.local.is_leader()
                && !self.handles.replica.status().learners.is_empty();
            if is_active && let Err(error) = self.store_if_due().await {
                tracing::debug!(%error, "cannot store the progress of the standbys");
            }
            pipeline::next_poll(if is_active { SAMPLE_INTERVAL } else { IDLE_INTERVAL }).await;
        }
    }

    /// Returns, for each standby, the age of the oldest acknowledged change that it may lack.
    pub(crate) fn behind(&self) -> Result<BTreeMap<NodeId, Span>, Error> {
        let now = self.handles.local.now();
        let behind = |(node, time): (NodeId, Time)| (node, Span(now.0.saturating_sub(time.0)));
        Ok(self.complete_until(now)?.into_iter().map(behind).collect())
    }

    /// Takes a sample, and returns the time up to which each standby has every change.
    fn complete_until(&self, now: Time) -> Result<BTreeMap<NodeId, Time>, Error> {
        let local = &self.handles.local;
        let mut members = local.read(|view| view::members(view))?;
        // A standby that has never caught up may lack everything.
        let created_at = members.iter().map(|member| member.joined_at).min().unwrap_or_default();
        members.retain(|member| member.is_standby() && member.standing != MembershipState::Removed);
        let mut stored = local.read(|view| view::standby_progress(view))?;
        stored.insert(local.node_id(), local.read(|view| view::now(view))?);

        let status = self.handles.replica.status();
        let mut progress = lock(&self.progress);
        // A leader that has lost its quorum does not know what its successor has acknowledged. It
        // cannot have a successor while its lease lasts.
        if let Some(matched) = status.replication.filter(|_| self.handles.replica.holds_lease()) {
            progress.record(status.term, now, status.last_log_index, &matched);
        }
        let known = |Member { node, .. }: &Member| {
            (
                *node,
                progress
                    .complete_until
                    .get(node)
                    .max(stored.get(node))
                    .copied()
                    .unwrap_or(created_at),
            )
        };
        Ok(members.iter().map(known).collect())
    }

    async fn store_if_due(&self) -> Result<(), Error> {
        let current = self.complete_until(self.handles.local.now())?;
        let stored = self.handles.local.read(|view| view::standby_progress(view))?;
        let is_due = |(node, time): (&NodeId, &Time)| {
            stored.get(node).is_none_or(|stored| stored.plus(STORE_INTERVAL) <= *time)
        };
        if current.iter().any(is_due) {
            let deadline = Instant::now() + COMMIT_TIMEOUT;
            self.handles.system.commit(RecordStandbyProgress(current), deadline).await?;
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
struct Progress {
    term: u64,
    /// For sampled log indexes, the last time at which the log ended there.
    samples: BTreeMap<u64, Time>,
    complete_until: BTreeMap<NodeId, Time>,
}

impl Progress {
    fn record(&mut self, term: u64, now: Time, last_index: u64, matched: &BTreeMap<NodeId, u64>) {
        if std::mem::replace(&mut self.term, term) != term {
            // Another leader may have replaced the sampled entries.
            self.samples.clear();
        }
        if self.samples.len() >= SAMPLES_MAX {
            // Drop every other sample, so that older times get coarser.
            self.samples = std::mem::take(&mut self.samples).into_iter().rev().step_by(2).collect();
        }
        self.samples.insert(last_index, now);
        for (node, matched) in matched {
            if let Some((_, time)) = self.samples.range(..=matched).next_back() {
                let known = self.complete_until.entry(*node).or_default();
                *known = now.min(*time.max(known));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STANDBY: NodeId = NodeId(4);

    fn record(progress: &mut Progress, now: u64, last_index: u64, matched: u64) -> Option<u64> {
        progress.record(1, Time(now), last_index, &BTreeMap::from([(STANDBY, matched)]));
        progress.complete_until.get(&STANDBY).map(|time| time.0)
    }

    #[test]
    fn idle_time_does_not_count_as_lag() {
        let progress = &mut Progress::default();
        assert_eq!(record(progress, 100, 7, 0), None);
        assert_eq!(record(progress, 200, 7, 7), Some(200));
        assert_eq!(record(progress, 9_000, 7, 7), Some(9_000));
        assert_eq!(record(progress, 9_200, 8, 7), Some(9_000));
        assert_eq!(record(progress, 9_400, 9, 8), Some(9_200));
    }

    #[test]
    fn long_outage_needs_bounded_memory_and_is_never_understated() {
        let progress = &mut Progress::default();
        // Entry n is acknowledged at time n. The standby stops at 10, and later catches up.
        for now in 1..=20_000_u64 {
            let matched = now.min(10 + 3 * now.saturating_sub(10_000));
            let known = record(progress, now, now, matched).unwrap();
            assert!((matched.min(10)..=matched).contains(&known), "{known} at {now}");
            assert!(progress.samples.len() <= SAMPLES_MAX);
        }
        assert_eq!(progress.complete_until[&STANDBY], Time(20_000));
    }
}
