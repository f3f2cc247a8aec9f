//! Reduces a history to the figures and time series that a report shows.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::axis::{SECOND, time_step};
use super::{FaultCategory, FaultRecord};
use crate::history::{History, Nanos, ObservedResponse, Operation, Outcome};

const OVERVIEW_SAMPLES_MAX: u64 = 300;
const DETAIL_SAMPLES_MAX: u64 = 4000;
/// A shorter sample would hold too few operations to show a steady rate.
const SAMPLE_LENGTH_MIN: Nanos = SECOND / 5;

/// What clients experienced during a run. All times are in nanoseconds.
///
/// The final reads are an unthrottled burst, so only `outcomes` and `retried` include them.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Statistics {
    /// When the workload's last operation returned.
    pub duration: Nanos,
    pub outcomes: OutcomeCounts,
    /// The number of operations that took more than one attempt.
    pub retried: usize,
    /// The latency of the operations that did not fail, including their retries.
    pub latency: Option<Percentiles>,
    /// The longest period of the workload in which no operation succeeded.
    pub longest_gap: Option<Range<Nanos>>,
    pub faults_by_kind: Vec<FaultStatistics>,
    /// The whole run, in few enough samples to fit a page.
    pub samples: Vec<Sample>,
    /// The whole run in shorter samples. Empty unless `samples` are longer than a second.
    pub detail_samples: Vec<Sample>,
}

/// Numbers of operations by outcome.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct OutcomeCounts {
    pub succeeded: usize,
    /// Rejected because of the key's state or the caller's access, which the workload expects.
    pub rejected: usize,
    /// The cluster was unavailable, the outcome is unknown, or the response had wrong content.
    pub failed: usize,
}

/// Nearest-rank percentiles of a set of durations.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Percentiles {
    pub p50: Nanos,
    pub p99: Nanos,
    pub max: Nanos,
}

/// The operations that returned during one period.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Sample {
    pub period: Range<Nanos>,
    pub outcomes: OutcomeCounts,
    pub latency: Option<Percentiles>,
}

/// The injected faults of one kind.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct FaultStatistics {
    pub kind: String,
    pub category: FaultCategory,
    pub count: usize,
    pub leader_hits: usize,
    /// For the faults that hit the leader, the time from the fault's start to the first successful
    /// return of an operation that was called after that start.
    pub time_to_success: Option<Percentiles>,
    /// The leader hits that `time_to_success` omits, because no success followed them.
    pub without_success: usize,
}

impl Statistics {
    pub fn new(history: &History, faults: &[FaultRecord]) -> Self {
        // A few writes enable keys for the final reads. Plotted alone, they look like an outage.
        let final_reads = history.0.iter().filter(|it| it.final_read);
        let workload_end = final_reads.map(|it| it.called).min().unwrap_or(Nanos::MAX);
        let workload: Vec<_> = history.0.iter().filter(|it| it.called < workload_end).collect();
        let duration = workload.iter().map(|it| it.returned).max().unwrap_or(0);
        let overview_step = time_step(duration, OVERVIEW_SAMPLES_MAX).max(SAMPLE_LENGTH_MIN);
        let detail_step = time_step(duration, DETAIL_SAMPLES_MAX).max(SECOND);
        Self {
            duration,
            outcomes: OutcomeCounts::new(&history.0),
            retried: history.0.iter().filter(|it| it.attempts > 1).count(),
            latency: latency(&workload),
            longest_gap: longest_gap(&workload, duration),
            faults_by_kind: faults_by_kind(&workload, faults),
            samples: samples(&workload, duration, overview_step),
            detail_samples: if detail_step < overview_step {
                samples(&workload, duration, detail_step)
            } else {
                Vec::new()
            },
        }
    }
}

impl OutcomeCounts {
    fn new<'a>(operations: impl IntoIterator<Item = &'a Operation>) -> Self {
        let mut counts = Self::default();
        for operation in operations {
            if succeeded(operation) {
                counts.succeeded += 1;
            } else if rejected(operation) {
                counts.rejected += 1;
            } else {
                counts.failed += 1;
            }
        }
        counts
    }

    pub fn total(self) -> usize {
        self.succeeded + self.rejected + self.failed
    }
}

impl Percentiles {
    fn new(mut values: Vec<Nanos>) -> Option<Self> {
        let max = *values.iter().max()?;
        let count = values.len();
        let mut percentile =
            |percent: usize| *values.select_nth_unstable((count * percent).div_ceil(100) - 1).1;
        Some(Self { p50: percentile(50), p99: percentile(99), max })
    }
}

fn succeeded(operation: &Operation) -> bool {
    match &operation.outcome {
        Outcome::Ok(ObservedResponse::Wrong(_)) | Outcome::Refused(_) | Outcome::Unknown => false,
        Outcome::Ok(_) => true,
    }
}

fn rejected(operation: &Operation) -> bool {
    matches!(operation.outcome, Outcome::Refused(_)) && !operation.outcome.is_failure()
}

/// Omits failed operations, because refused connections would make an outage look fast.
fn latency(operations: &[&Operation]) -> Option<Percentiles> {
    let served = operations.iter().filter(|it| succeeded(it) || rejected(it));
    Percentiles::new(served.map(|it| it.returned.saturating_sub(it.called)).collect())
}

/// Splits `0..end` into samples of length `step`. The last sample also takes the remainder, which
/// could be too short to have a meaningful rate.
fn samples(operations: &[&Operation], end: Nanos, step: Nanos) -> Vec<Sample> {
    if end == 0 {
        return Vec::new();
    }
    let last = (end / step).saturating_sub(1);
    let mut groups: Vec<_> = (0..=last).map(|_| Vec::new()).collect();
    for &operation in operations {
        let index = usize::try_from((operation.returned / step).min(last));
        groups[index.expect("there are at most a few thousand samples")].push(operation);
    }
    (0..)
        .zip(groups)
        .map(|(index, group)| Sample {
            period: index * step..if index == last { end } else { (index + 1) * step },
            latency: latency(&group),
            outcomes: OutcomeCounts::new(group),
        })
        .collect()
}

fn longest_gap(operations: &[&Operation], end: Nanos) -> Option<Range<Nanos>> {
    let start = operations.iter().map(|it| it.called).min()?;
    let successes = operations.iter().filter(|it| succeeded(it)).map(|it| it.returned);
    let mut times: Vec<_> = [start].into_iter().chain(successes).chain([end]).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[0]..pair[1]).max_by_key(|gap| gap.end - gap.start)
}

fn faults_by_kind(operations: &[&Operation], faults: &[FaultRecord]) -> Vec<FaultStatistics> {
    let mut injected: Vec<_> = faults.iter().filter(|fault| fault.not_run.is_none()).collect();
    injected.sort_by_key(|fault| fault.started);
    let mut kinds: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (fault, success) in injected.iter().zip(next_successes(operations, &injected)) {
        let time = success.map(|returned| returned.saturating_sub(fault.started));
        kinds.entry((fault.category, &fault.kind)).or_default().push((fault, time));
    }
    kinds
        .into_iter()
        .map(|((category, kind), faults)| {
            let times = || faults.iter().filter(|(it, _)| it.hit_leader).map(|&(_, time)| time);
            FaultStatistics {
                kind: kind.clone(),
                category,
                count: faults.len(),
                leader_hits: times().count(),
                time_to_success: Percentiles::new(times().flatten().collect()),
                without_success: times().filter(Option::is_none).count(),
            }
        })
        .collect()
}

/// For each fault, the earliest successful return of an operation called after the fault started.
/// The faults must be sorted by their start.
fn next_successes(operations: &[&Operation], faults: &[&FaultRecord]) -> Vec<Option<Nanos>> {
    let mut earliest = vec![None; faults.len()];
    for operation in operations.iter().filter(|it| succeeded(it)) {
        let started = faults.partition_point(|fault| fault.started <= operation.called);
        for time in earliest[..started].iter_mut().rev() {
            // A success that follows this fault also follows all earlier faults.
            if time.is_some_and(|time| time <= operation.returned) {
                break;
            }
            *time = Some(operation.returned);
        }
    }
    earliest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::tests::{MILLISECOND as MS, failure, fault, success};

    #[test]
    fn percentiles_use_the_nearest_rank() {
        assert_eq!(Percentiles::new(Vec::new()), None);
        for (max, p50, p99) in [(1, 1, 1), (3, 2, 3), (200, 100, 198)] {
            let values = (1..=max).rev().collect();
            assert_eq!(Percentiles::new(values), Some(Percentiles { p50, p99, max }));
        }
    }

    #[test]
    fn final_reads_are_counted_but_not_charted_or_timed() {
        let history = History(vec![
            Operation { attempts: 3, ..success(0..10) },
            Operation { outcome: Outcome::Refused("wrong_state".into()), ..success(20..50) },
            Operation {
                outcome: Outcome::Ok(ObservedResponse::Wrong("x".into())),
                ..success(0..1)
            },
            failure(100..601),
            Operation { final_read: true, ..success(5000..9000) },
            success(9500..9600),
        ]);
        let statistics = Statistics::new(&history, &[]);
        assert_eq!(statistics.outcomes, OutcomeCounts { succeeded: 3, rejected: 1, failed: 2 });
        assert_eq!(statistics.retried, 1);
        assert_eq!(statistics.latency.map(|it| it.max), Some(30 * MS));
        let samples: Vec<_> =
            statistics.samples.iter().map(|it| (it.period.end / MS, it.outcomes.total())).collect();
        assert_eq!(samples, [(200, 3), (400, 0), (601, 1)]);
    }

    #[test]
    fn the_longest_gap_can_be_at_either_end_of_the_workload() {
        for (operations, gap) in [
            (vec![success(80..90), failure(40..50), success(0..10)], 10..90),
            (vec![failure(5..10), success(60..70), success(70..80)], 5..70),
            (vec![success(0..10), failure(60..70)], 10..70),
            (vec![failure(60..70)], 60..70),
        ] {
            let found = Statistics::new(&History(operations), &[]).longest_gap;
            assert_eq!(found, Some(gap.start * MS..gap.end * MS));
        }
    }

    #[test]
    fn time_to_success_counts_only_operations_called_after_a_leader_was_hit() {
        let history = History(vec![
            success(90..101),
            failure(105..106),
            success(110..900),
            success(310..350),
        ]);
        let faults = [
            fault(300..400),
            fault(100..200),
            fault(800..900),
            FaultRecord { hit_leader: false, ..fault(309..400) },
            FaultRecord { not_run: Some("needs root".into()), ..fault(0..0) },
        ];
        let kills = &Statistics::new(&history, &faults).faults_by_kind[0];
        assert_eq!((kills.count, kills.leader_hits, kills.without_success), (4, 3, 1));
        assert_eq!(kills.time_to_success.map(|it| (it.p50, it.max)), Some((50 * MS, 250 * MS)));
    }
}
