//! Prunes the oldest audit log segments when they exceed the retention period or the available disk
//! space.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::{AuditMark, PruneAudit, PruneCause, view};
use model_types::{Retention, Span};
use pipeline::Error;
use raft_store::AuditCapacity;
use tokio::time::Instant;

use crate::metrics::{CHECKPOINT_SIZE, SIZE, STATE};
use crate::service::{AuditService, commit_deadline, lock};

/// How long a node that is low on disk space waits for the leader to prune the audit log
/// cluster-wide, before it deletes old records from its own copy. The leader does not prune if only
/// a minority is low on space, and cannot if all disks are full.
const PRUNE_COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const UNSIGNED_AGE_MAX: Duration = Duration::from_mins(1);
pub(crate) const PROTECTED_AGE: Span = Span::from_hours(90 * 24);
const HOUR: Span = Span::from_hours(1);

/// The state that the disk space check keeps between runs.
#[derive(Default)]
pub(crate) struct RetentionState {
    short_since: Option<Instant>,
    /// The tree size of the last signed audit checkpoint, and the time since which the log has had
    /// newer records that no checkpoint includes.
    unsigned: Option<(u64, Instant)>,
}

/// Returns how many bytes the audit log may use: at most half of the disk, and little enough to
/// leave twice `capacity.reserve` free.
fn disk_budget(used_bytes: u64, capacity: AuditCapacity) -> u64 {
    (capacity.total / 2)
        .min(used_bytes.saturating_add(capacity.free).saturating_sub(2 * capacity.reserve))
}

/// Binary search for the first index that should not be pruned. Returns the end of the range if
/// there is none.
fn first_retained(
    Range { mut start, mut end }: Range<u64>,
    should_prune: impl Fn(u64) -> bool,
) -> u64 {
    while start < end {
        let middle = start.midpoint(end);
        if should_prune(middle) { start = middle + 1 } else { end = middle }
    }
    start
}

impl AuditService {
    /// Returns the cumulative size in bytes that the audit log had reached when `segment` began,
    /// and the timestamp at that point.
    fn mark_before(&self, segment: u64) -> AuditMark {
        segment
            .checked_sub(1)
            .and_then(|last| self.read(|view| view::audit_mark(view, last)).ok()?)
            .unwrap_or_default()
    }

    /// Deletes pruned audit files and recomputes how much of the log fits on this node's disk.
    /// Returns a warning for operators, if any.
    pub(crate) async fn check_disk_space(
        &self,
        state: &mut RetentionState,
    ) -> Result<Option<&'static str>, Error> {
        let ((log, head), replica) = (self.log()?, self.replica.clone());
        let level = head.segment_level;
        let size = head.tree.size();
        let is_overdue =
            state.short_since.is_some_and(|since| since.elapsed() > PRUNE_COMMIT_TIMEOUT);
        let below = log.kept_from.max(if is_overdue {
            self.shared.floor.load(Ordering::Relaxed)
        } else {
            0
        });
        let measured = self.with_files(move |files| {
            files.remove_below(below)?;
            Ok((files.oldest().unwrap_or(size), replica.audit_capacity()?))
        });
        let (oldest, capacity) = measured.await?;
        self.shared.dropped.fetch_max(below, Ordering::Relaxed);
        self.shared.dropped.fetch_min(oldest, Ordering::Relaxed);
        let bytes_from = |segment| head.end.bytes.saturating_sub(self.mark_before(segment).bytes);
        let used_bytes = bytes_from(oldest >> level);
        let allowed =
            disk_budget(used_bytes, capacity).min(self.options.bytes_max.unwrap_or(u64::MAX));
        let settings = self.read(|view| view::audit_settings(view))?;
        let floor = match settings.retention {
            Retention::Forever => 0,
            Retention::Disk | Retention::For(_) => {
                first_retained(0..(size >> level).saturating_sub(1), |it| bytes_from(it) > allowed)
                    << level
            }
        };
        // The log may exceed its allowance while it waits for the archive, but must not fill the disk.
        let is_nearly_full = capacity.free < 2 * capacity.reserve;
        let floor = if is_nearly_full {
            floor
        } else {
            self.archived_segments(floor >> level, level) << level
        };
        self.shared.floor.store(floor, Ordering::Relaxed);
        state.short_since =
            (floor > oldest).then(|| state.short_since.unwrap_or_else(Instant::now));

        let signed = log.checkpoint.map_or(0, |it| it.size);
        state.unsigned = state
            .unsigned
            .filter(|(last, _)| *last == signed)
            .or((signed < size).then(|| (signed, Instant::now())));
        let pruned_recent_leaves = log.pruned.is_some_and(|it| it.cause == PruneCause::Disk)
            && self.mark_before(log.minimum >> level).at.plus(PROTECTED_AGE) > head.end.at;
        let now = self.local.now();
        let last_hour_bytes = bytes_from(first_retained(0..size >> level, |it| {
            self.mark_before(it + 1).at.plus(HOUR) < now
        }));
        let runs_out = settings.retention == Retention::Forever
            && capacity.free.saturating_sub(capacity.reserve) < 24 * last_hour_bytes;
        let is_failing = !self.replica.has_space_for_operations();
        let problems = [
            (
                is_failing,
                "the disks have no room for audit records, so cryptographic operations are \
                 rejected",
            ),
            (is_nearly_full, "free disk space is less than twice the reserve"),
            (runs_out, "at the rate of the last hour, the disk will be full within a day"),
            (
                self.healthy_witness_count()? < settings.witnesses_required as usize,
                "fewer witnesses than `audit.witnesses_required` have cosigned in the last hour",
            ),
            (pruned_recent_leaves, "leaves younger than 90 days were pruned for lack of room"),
            (
                state.unsigned.is_some_and(|(_, since)| since.elapsed() > UNSIGNED_AGE_MAX),
                "no checkpoint was signed for a minute",
            ),
        ];
        let degraded_reason =
            problems.into_iter().find_map(|(applies, message)| applies.then_some(message));
        *lock(&self.shared.degraded_reason) = degraded_reason;
        SIZE.set(size);
        CHECKPOINT_SIZE.set(signed);
        STATE.set(u64::from(degraded_reason.is_some()) + u64::from(is_failing));
        let undelivered = (!lock(&self.shared.failures).is_empty())
            .then_some("a sink or a witness is failing: see `audit status`");
        Ok(degraded_reason.or(undelivered).or((used_bytes > allowed / 2)
            .then_some("the audit log has used more than half of its disk allowance")))
    }

    /// Returns how many of the first `segments` need not wait for the audit archive.
    fn archived_segments(&self, segments: u64, level: u32) -> u64 {
        self.replica.archive_progress().prunable(segments << level) >> level
    }

    /// Counts the healthy witnesses: those that cosigned the newest checkpoint, or that cosigned or
    /// were added in the last hour.
    fn healthy_witness_count(&self) -> Result<usize, Error> {
        let (all, cosigned) =
            self.read(|view| Ok((view::witnesses(view)?, view::cosigned(view)?)))?;
        let size = cosigned.map_or(0, |it| it.head.size);
        let now = self.local.now();
        Ok(all.iter().filter(|(_, last)| last.size >= size || now <= last.at.plus(HOUR)).count())
    }

    pub(crate) async fn prune_due(&self) -> Result<(), Error> {
        let (log, head) = self.log()?;
        let level = head.segment_level;
        let retention = self.read(|view| view::audit_settings(view))?.retention;
        let last = (head.tree.size() >> level).saturating_sub(1);
        if !self.local.is_leader()
            || retention == Retention::Forever
            || last << level <= log.minimum
        {
            return Ok(());
        }
        // To free disk space, prune only the audit records that a majority of members have no room
        // for. One member that reports a full disk must not be able to erase history.
        let mut floors: Vec<_> = lock(&self.shared.reports)
            .iter()
            .map(|(_, report)| report.as_ref().map_or(0, |it| it.floor))
            .collect();
        floors.sort_unstable_by(|a, b| b.cmp(a));
        let for_space = floors.get(floors.len() / 2).map_or(0, |floor| floor >> level).min(last);
        let needed = self.read(|view| view::leaves_needed(view))?.into_iter();
        let first_needed = needed.map(|(_, leaf)| leaf >> level).fold(last, u64::min);
        let is_old = |segment| matches!(retention, Retention::For(age) if self.mark_before(segment + 1).at.plus(age) < head.end.at);
        for (segment, cause) in [
            (
                self.archived_segments(first_retained(0..first_needed, is_old), level),
                PruneCause::Age,
            ),
            (for_space, PruneCause::Disk),
        ] {
            if segment << level > log.minimum {
                self.system
                    .commit(PruneAudit { before: segment << level, cause }, commit_deadline())
                    .await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_takes_half_of_the_disk_and_leaves_twice_the_reserve() {
        let allowed = |(used_bytes, free)| {
            disk_budget(used_bytes, AuditCapacity { free, total: 1_000, reserve: 50 })
        };
        assert_eq!([(0, 900), (600, 300), (200, 70), (10, 40)].map(allowed), [500, 500, 170, 0]);
        assert_eq!([0, 3, 99].map(|retained| first_retained(0..7, |it| it < retained)), [0, 3, 7]);
    }
}
