//! Reports a slow disk, and moves the leadership away from it if a quorum is much faster.
//!
//! Every request waits for the leader's own sync, but only for the fastest majority of the others.

use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use super::Leadership;
use crate::status::condition::NodeCondition;
use crate::status::condition::WarningKind;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A disk that takes this long for each sync is slow.
const SLOW_SYNC_TIME: Duration = Duration::from_millis(50);
/// A smaller difference between two disks could be noise, and would make the leadership flap.
const SLOWDOWN_MIN: u32 = 4;
/// How long a disk must be slow before it is reported, or much slower before its leader hands over.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// A node with a slow disk is not ready once a committed entry has waited this long to be applied.
const APPLY_DELAY_MAX: Duration = Duration::from_secs(4);

/// The oldest commit that this node is known to be waiting for, and since when.
#[derive(Default)]
struct ApplyDelay(Option<(u64, Instant)>);

impl ApplyDelay {
    fn update(&mut self, applied: u64, lag: u64, now: Instant) -> Duration {
        let waiting = self.0.filter(|(index, _)| applied < *index);
        self.0 = waiting.or((lag > 0).then_some((applied + lag, now)));
        self.0.map_or_default(|(_, since)| now - since)
    }
}

fn is_much_slower(sync_time: Duration, other: Duration) -> bool {
    sync_time >= SLOW_SYNC_TIME && sync_time >= other * SLOWDOWN_MIN
}

/// Whether a majority of all voters is much faster than the leader. `others` has the sync times of
/// the other voters that respond.
fn has_faster_quorum(own: Duration, others: &[Duration], voters: usize) -> bool {
    others.iter().filter(|other| is_much_slower(own, **other)).count() > voters / 2
}

impl Leadership {
    /// Whether a member would have to hand the leadership back, because its disk is much slower.
    pub(super) fn has_slower_disk(&self, node: NodeId) -> bool {
        let replica = &self.handles.replica;
        is_much_slower(replica.sync_time(node), replica.sync_time(self.handles.local.node_id()))
    }

    /// Polls this node's sync time, and updates its warning, its readiness and the leadership.
    pub(crate) async fn watch_disk(self, condition: NodeCondition) {
        let replica = &self.handles.replica;
        let mut slow_since = None;
        let mut slower_since = None;
        let mut last_index = 0;
        let mut apply_delay = ApplyDelay::default();
        loop {
            pipeline::next_poll(POLL_INTERVAL).await;
            let own = replica.sync_time(self.handles.local.node_id());
            let now = Instant::now();
            slow_since = (own >= SLOW_SYNC_TIME).then(|| slow_since.unwrap_or(now));
            let is_slow = slow_since.is_some_and(|since| now - since >= GRACE_PERIOD);
            let problem = is_slow.then(|| {
                format!(
                    "each sync of the data directory's disk takes {} ms or more, which delays \
                     requests and elections: give this node a faster disk, or more processor time if \
                     it is throttled",
                    SLOW_SYNC_TIME.as_millis()
                )
            });
            condition.warnings().report(WarningKind::SlowDisk, problem.map_or(Ok(()), Err));
            // A node that cannot apply entries must become unready. It still forwards requests, but it looks
            // up aliases and access keys in its own state first.
            let delay =
                apply_delay.update(replica.applied_index(), replica.lag().unwrap_or(0), now);
            condition.set_stalled(is_slow && delay >= APPLY_DELAY_MAX);

            let status = slow_since.map(|_| replica.status());
            let is_slower = status.is_some_and(|status| {
                let sent_index = std::mem::replace(&mut last_index, status.last_log_index);
                self.is_leader() && self.is_slower_than_quorum(own, &status, sent_index)
            });
            slower_since = is_slower.then(|| slower_since.unwrap_or(now));
            if slower_since.take_if(|since| since.elapsed() >= GRACE_PERIOD).is_some() {
                tracing::warn!(?own, "this leader's disk is much slower than those of a quorum");
                let faster = self.successor(|node, status| {
                    status.is_some_and(|status| status.fit)
                        && is_much_slower(own, replica.sync_time(node))
                });
                if let Some(node) = faster.await {
                    self.hand_over_to(node).await;
                }
            }
        }
    }

    /// Whether a majority of the voters syncs much faster than `own`. A voter counts only if it has stored
    /// the log up to `sent_index`, because its last measured sync time may otherwise be outdated.
    fn is_slower_than_quorum(
        &self,
        own: Duration,
        status: &raft_store::ReplicaStatus,
        sent_index: u64,
    ) -> bool {
        let replica = &self.handles.replica;
        let keeps_up = |voter: &&NodeId| {
            let matched = status.replication.as_ref().and_then(|all| all.get(voter));
            **voter != self.handles.local.node_id()
                && replica.is_responding(**voter)
                && matched >= Some(&sent_index)
        };
        status.voters.iter().all(|voters| {
            let others: Vec<_> =
                voters.iter().filter(keeps_up).map(|voter| replica.sync_time(*voter)).collect();
            has_faster_quorum(own, &others, voters.len())
        })
    }
}

#[test]
fn a_leader_hands_over_only_if_a_majority_is_much_faster() {
    let cases: [(u64, &[u64], usize, bool); 7] = [
        (1_500, &[1, 2], 3, true),
        (1_500, &[1, 1_400], 3, false),
        (1_500, &[1], 3, false),
        (400, &[150, 150], 3, false),
        (40, &[1, 1], 3, false),
        (150, &[1, 1, 1, 900], 5, true),
        (150, &[], 1, false),
    ];
    for (own, others, voters, expected) in cases {
        let others: Vec<_> = others.iter().copied().map(Duration::from_millis).collect();
        assert_eq!(
            has_faster_quorum(Duration::from_millis(own), &others, voters),
            expected,
            "{own}"
        );
    }
}

#[test]
fn the_apply_delay_counts_from_the_oldest_commit_that_is_not_applied() {
    let start = Instant::now();
    let mut delay = ApplyDelay::default();
    let steps = [(5, 0), (5, 2), (6, 4), (6, 9), (7, 8), (14, 1), (15, 0)];
    let delays = (0..).zip(steps).map(|(second, (applied, lag))| {
        delay.update(applied, lag, start + Duration::from_secs(second)).as_secs()
    });
    assert_eq!(delays.collect::<Vec<_>>(), [0, 0, 1, 2, 0, 1, 0]);
}
