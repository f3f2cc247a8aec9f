//! Decides when a full backup is due, and which node takes it.

use std::cmp::Reverse;
use std::time::Duration;

use backup_store::messages::{BackupStatus, ChainStatus};
use model::ChainHead;
use model_types::{NodeId, Time};
use tokio::time::Instant;

/// A failed backup is retried after a tenth of the backup interval, capped at this delay.
const MAX_RETRY_DELAY: Duration = Duration::from_mins(10);
/// A restore fetches each increment with a request of its own.
const CHAIN_INCREMENTS_MAX: u64 = 10_000;
/// A restore keeps the increments in memory, so a chain ends when they reach this size or a quarter
/// of the full backup's, whichever is larger.
const CHAIN_BYTES_MIN: u64 = 64 << 20;
/// The shortest delay between two attempts to start a chain.
const CHAIN_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Failed attempts double the delay only this often, so that a chain starts soon after an outage.
const FAILURE_DOUBLINGS_MAX: u32 = 3;
/// Each attempt builds a snapshot, so the delay grows by a second for this much state.
const STATE_BYTES_PER_SECOND: u64 = 4 << 20;

/// Selects the node that should take a backup now, or `None` if no backup is due.
pub(crate) fn select_backup_node(
    now: Time,
    leader: NodeId,
    statuses: &[(NodeId, BackupStatus)],
    continuous: &[NodeId],
) -> Option<NodeId> {
    if statuses.iter().any(|(_, status)| status.running) {
        return None;
    }
    let last = statuses.iter().filter_map(|(_, status)| status.last).max();
    let failed = statuses.iter().filter_map(|(_, status)| Some(status.failed.as_ref()?.0)).max();
    let due = |(node, status): &(NodeId, BackupStatus)| {
        let interval = status.interval_ms?;
        let retry = (interval / 10).min(u64::try_from(MAX_RETRY_DELAY.as_millis()).ok()?);
        let is_within = |since: Option<Time>, ms: u64| since.is_some_and(|at| now.0 < at.0 + ms);
        if is_within(last.map(|last| last.at), interval) || is_within(failed, retry) {
            return None;
        }
        // Prefer a node whose last attempt did not fail, then one that writes increments, then a
        // follower, then the node with the newest backup, so that backups collect in one folder.
        let first = (
            status.failed.is_some(),
            !continuous.contains(node),
            *node == leader,
            Reverse(status.last),
            *node,
        );
        Some((first, *node))
    };
    statuses.iter().filter_map(due).min().map(|(_, node)| node)
}

/// Whether the chain has become slow to restore, or its writer cannot extend it.
pub(crate) fn needs_new_chain(
    head: &ChainHead,
    base_bytes: u64,
    statuses: &[(NodeId, ChainStatus)],
) -> bool {
    let can_continue = statuses.iter().any(|(node, status)| {
        let has_given_up = status.failure_of(head).is_some_and(|failure| failure.needs_new_chain);
        *node == head.writer && status.is_continuous && !has_given_up
    });
    !can_continue
        || head.increments >= CHAIN_INCREMENTS_MAX
        || head.bytes >= CHAIN_BYTES_MIN.max(base_bytes / 4)
}

/// Selects the node that starts a new chain. Nodes that keep failing take turns.
pub(crate) fn select_chain_node(
    leader: NodeId,
    newest_backup_by: Option<NodeId>,
    statuses: &[(NodeId, ChainStatus)],
) -> Option<NodeId> {
    let candidates = statuses.iter().filter(|(_, status)| status.is_continuous);
    let best = candidates.min_by_key(|(node, status)| {
        let failed_at = status.start_failure.as_ref().map(|(at, _)| *at);
        (
            failed_at,
            status.failure.is_some(),
            *node == leader,
            Some(*node) != newest_backup_by,
            *node,
        )
    });
    best.map(|(node, _)| *node)
}

/// Paces the full backups outside the schedule. While their chains do not last, the delay doubles,
/// so that they do not fill the destination.
#[derive(Debug, Default)]
pub(crate) struct ChainBackoff {
    /// The earliest time for the next attempt, and the newest backup's index before the last one.
    last: Option<(Instant, u64)>,
    doublings: u32,
}

impl ChainBackoff {
    /// Whether an attempt may start now. If so, it counts as started.
    pub(crate) fn allows(&mut self, now: Instant, newest_index: u64, state_bytes: u64) -> bool {
        match self.last {
            Some((next, _)) if now < next => return false,
            // No attempt was needed for a while, so the last chain has lasted.
            Some((next, _)) if now > next + Duration::from_mins(1) => self.doublings = 0,
            Some((_, before)) if newest_index > before => self.doublings += 1,
            Some(_) if self.doublings < FAILURE_DOUBLINGS_MAX => self.doublings += 1,
            Some(_) | None => {}
        }
        let delay = CHAIN_RETRY_DELAY + Duration::from_secs(state_bytes / STATE_BYTES_PER_SECOND);
        let delay = delay.saturating_mul(2_u32.saturating_pow(self.doublings));
        self.last = Some((now + delay.min(MAX_RETRY_DELAY), newest_index));
        true
    }
}

#[cfg(test)]
mod tests {
    use backup_store::messages::{VerifiedBackup, WriterFailure};

    use super::*;
    use crate::view::backup_view;

    const HOUR: u64 = 3_600_000;

    fn configured(last: Option<u64>) -> BackupStatus {
        let last = last.map(|at| VerifiedBackup { at: Time(at), index: 1, bytes: 1 });
        BackupStatus { interval_ms: Some(HOUR), last, ..BackupStatus::default() }
    }

    fn by_node(statuses: [BackupStatus; 3]) -> Vec<(NodeId, BackupStatus)> {
        (1..).map(NodeId).zip(statuses).collect()
    }

    #[test]
    fn due_backup_is_assigned_to_one_node() {
        let at = |hours: u64| Time(hours * HOUR);
        let leader = NodeId(1);
        let none = BackupStatus::default;
        let nowhere = by_node([none(), none(), none()]);
        assert_eq!(
            select_backup_node(at(9), leader, &nowhere, &[]),
            None,
            "no node has a schedule"
        );
        let first = by_node([configured(None), configured(None), configured(None)]);
        assert_eq!(
            select_backup_node(at(9), leader, &first, &[]),
            Some(NodeId(2)),
            "a follower is preferred"
        );
        let alone = by_node([configured(None), none(), none()]);
        assert_eq!(
            select_backup_node(at(9), leader, &alone, &[]),
            Some(NodeId(1)),
            "the leader is the fallback"
        );
        let again = by_node([configured(None), configured(None), configured(Some(8 * HOUR))]);
        assert_eq!(
            select_backup_node(at(9), leader, &again, &[]),
            Some(NodeId(3)),
            "the node with the newest backup is preferred"
        );
        assert_eq!(
            select_backup_node(Time(9 * HOUR - 1), leader, &again, &[]),
            None,
            "no backup is due yet"
        );

        let mut busy = again.clone();
        busy[1].1.running = true;
        assert_eq!(
            select_backup_node(at(9), leader, &busy, &[]),
            None,
            "a backup is already running"
        );
        let mut failed = again.clone();
        failed[2].1.failed = Some((at(9), "full".into()));
        assert_eq!(
            select_backup_node(at(9), leader, &failed, &[]),
            None,
            "the retry delay has not passed"
        );
        let later = Time(9 * HOUR + HOUR / 10);
        assert_eq!(
            select_backup_node(later, leader, &failed, &[]),
            Some(NodeId(2)),
            "another node must retry"
        );
        assert_eq!(backup_view(&failed).failed.map(|(node, _)| node), Some(NodeId(3)));
        assert_eq!(backup_view(&failed).last.map(|(node, _)| node), Some(NodeId(3)));
    }

    #[test]
    fn a_new_chain_is_needed_if_the_old_one_is_long_or_cannot_continue() {
        let head = ChainHead { base_index: 5, writer: NodeId(2), ..ChainHead::default() };
        let working = ChainStatus { is_continuous: true, ..ChainStatus::default() };
        let failing = |base_index, needs_new_chain| ChainStatus {
            failure: Some(WriterFailure { base_index, reason: String::new(), needs_new_chain }),
            ..working.clone()
        };
        let large = ChainHead { bytes: CHAIN_BYTES_MIN, ..head };
        for (head, base_bytes, node, status, expected) in [
            (head, 0, 2, working.clone(), false),
            (head, 0, 3, working.clone(), true),
            (head, 0, 2, ChainStatus::default(), true),
            (head, 0, 2, failing(5, false), false),
            (head, 0, 2, failing(5, true), true),
            (head, 0, 2, failing(4, true), false),
            (ChainHead { increments: CHAIN_INCREMENTS_MAX, ..head }, 0, 2, working.clone(), true),
            (large, 0, 2, working.clone(), true),
            (large, 1 << 30, 2, working.clone(), false),
        ] {
            let statuses = [(NodeId(node), status)];
            assert_eq!(
                needs_new_chain(&head, base_bytes, &statuses),
                expected,
                "{head:?} {statuses:?}"
            );
        }
    }

    #[test]
    fn extra_backups_slow_down_most_while_they_are_stored() {
        let start = Instant::now();
        let attempts = |is_stored: bool| {
            let mut backoff = ChainBackoff::default();
            let mut newest = 0;
            let mut allows = |second: &u64| {
                let is_allowed = backoff.allows(start + Duration::from_secs(*second), newest, 0);
                newest += u64::from(is_allowed && is_stored);
                is_allowed
            };
            (0..70).filter(&mut allows).collect::<Vec<_>>()
        };
        assert_eq!(attempts(false), [0, 2, 6, 14, 30, 46, 62]);
        assert_eq!(attempts(true), [0, 2, 6, 14, 30, 62]);
    }
}
