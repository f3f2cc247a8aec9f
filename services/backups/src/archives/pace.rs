//! Decides when a node brings the audit archive up to date. Performs no I/O, and reads no clock.

use std::time::Duration;

/// How long the preferred node waits, so that a signed checkpoint covers the new records.
const SIGNING_DELAY: Duration = Duration::from_secs(3);
/// The average time between two rounds of a busy node.
const ROUND_INTERVAL: Duration = Duration::from_secs(30);
/// Unused rounds are saved for this long, so that the records of a quiet cluster need not wait.
const SAVING_PERIOD: Duration = Duration::from_mins(5);
/// How long the other nodes leave new records to the preferred one.
const TAKEOVER_DELAY: Duration = Duration::from_secs(38);
/// They take over one after another, so that usually only one of them writes.
const TAKEOVER_STAGGER: Duration = Duration::from_secs(4);
const RETRY_DELAY_MIN: Duration = Duration::from_secs(2);

/// What a node sees of the cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Observation {
    pub(super) size: u64,
    /// The size of the newest signed checkpoint.
    pub(super) signed: u64,
    /// Pruning waits for the records below this index.
    pub(super) wanted: u64,
    /// 0 on the preferred node, and otherwise the node's place in the order of taking over.
    pub(super) rank: u32,
    /// The log index of the newest full backup. Each one prompts a check of the whole archive.
    pub(super) backup_index: u64,
    pub(super) series: u64,
}

/// One look at the destination, and the writes that it shows to be necessary.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Round {
    /// If another node has archived this many records, a node that is not preferred writes nothing.
    pub(super) due: u64,
    /// The number of records to archive otherwise.
    pub(super) end: u64,
    pub(super) is_preferred: bool,
    pub(super) checks_all: bool,
    pub(super) series: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    /// The archive has this many records.
    Archived(u64),
    /// The round ran out of time before it had written the older segments.
    Unfinished,
    Failed,
}

/// All times are durations since the node started.
#[derive(Debug, Default)]
pub(super) struct Pace {
    archived: u64,
    /// When the node first saw work, and the size of the log then.
    pending: Option<(Duration, u64)>,
    previous: Observation,
    is_check_due: bool,
    not_before: Duration,
    /// When all past rounds would have ended at [`ROUND_INTERVAL`], plus [`SAVING_PERIOD`].
    paid_until: Duration,
    retry_delay: Duration,
}

impl Pace {
    /// Returns the round to run now, if any. The caller must report its outcome to [`Self::finish`].
    pub(super) fn step(&mut self, now: Duration, seen: Observation) -> Option<Round> {
        let previous = std::mem::replace(&mut self.previous, seen);
        self.is_check_due |= seen.backup_index != previous.backup_index
            || seen.series != previous.series
            || (seen.rank == 0 && previous.rank != 0);
        if seen.size > self.archived || self.is_check_due {
            self.pending.get_or_insert((now, seen.size));
        }
        let (since, due) = self.pending?;
        let delay = match seen.rank {
            // `audit prune` waits only a few seconds for these records.
            0 if seen.wanted > self.archived => Duration::ZERO,
            0 => SIGNING_DELAY,
            rank => TAKEOVER_DELAY + TAKEOVER_STAGGER * rank,
        };
        (now >= self.not_before.max(since + delay)).then(|| Round {
            due,
            // Without the state's tree head, a restore can verify records only up to a checkpoint.
            end: if seen.signed >= due { seen.signed } else { seen.size },
            is_preferred: seen.rank == 0,
            checks_all: std::mem::take(&mut self.is_check_due),
            series: seen.series,
        })
    }

    pub(super) fn finish(&mut self, now: Duration, outcome: Outcome) {
        match outcome {
            Outcome::Archived(size) => {
                // An abandoned history of this cluster may have left files beyond the log's end.
                self.archived = size.min(self.previous.size);
                self.pending = None;
                self.retry_delay = Duration::ZERO;
                self.paid_until = self.paid_until.max(now) + ROUND_INTERVAL;
                self.not_before = self.paid_until.saturating_sub(SAVING_PERIOD);
            }
            Outcome::Unfinished => self.retry_delay = Duration::ZERO,
            Outcome::Failed => {
                self.retry_delay = (self.retry_delay * 2).clamp(RETRY_DELAY_MIN, ROUND_INTERVAL);
                self.not_before = now + self.retry_delay;
            }
        }
    }

    /// Reports the first record that a listing lacks. If it was archived, a file has disappeared.
    pub(super) fn report_missing(&mut self, first: u64) {
        self.is_check_due |= first < self.archived;
    }

    /// Returns the number of records that the archive is known to have.
    pub(super) fn archived(&self) -> u64 {
        self.archived
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds of one hour at which rounds start. The log has `size(second)` records.
    fn rounds(rank: u32, size: fn(u64) -> u64, outcome: fn(Round) -> Outcome) -> Vec<u64> {
        let mut pace = Pace::default();
        let has_round = |second: &u64| {
            let now = Duration::from_secs(*second);
            let signed = size(second.saturating_sub(2));
            let seen = Observation { size: size(*second), signed, rank, ..Observation::default() };
            pace.step(now, seen).map(|round| pace.finish(now, outcome(round))).is_some()
        };
        (0..3600).filter(has_round).collect()
    }

    #[test]
    fn rounds_are_prompt_and_bounded() {
        let awaited = Observation { size: 5, wanted: 5, ..Observation::default() };
        assert!(Pace::default().step(Duration::ZERO, awaited).is_some(), "pruning waits");
        let works = |round: Round| Outcome::Archived(round.end);
        assert_eq!(rounds(0, |_| 5, works), [3], "an idle cluster writes nothing more");
        assert_eq!(rounds(2, |_| 5, works), [46]);
        assert_eq!(rounds(0, |second| 1 + second / 2000, works), [3, 2003]);
        let failing = rounds(0, |_| 5, |_| Outcome::Failed);
        assert_eq!(failing[..7], [3, 5, 9, 17, 33, 63, 93]);
        for (rank, pause_max) in [(0, 30), (1, 43)] {
            let busy = rounds(rank, |second| second + 1, works);
            assert!(busy.len() <= 131, "{busy:?}");
            assert!(busy.windows(2).all(|pair| pair[1] - pair[0] <= pause_max), "{busy:?}");
        }
    }
}
