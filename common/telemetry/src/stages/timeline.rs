//! Adds up the stages of one request. It reads no clock.

use super::disk::DiskUsage;
use crate::Label;

/// Bounds the spans of a request that is retried often or makes many HSM calls.
const INTERVALS_MAX: usize = 64;

/// What a request is doing or waiting for. Nodes exchange times in this order, so add a new stage
/// at the end.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Stage {
    /// Everything that has no stage of its own, mostly computing and waiting for a processor.
    Other,
    /// Reading the request's body from the caller.
    Receive,
    /// Waiting for an election, or for a leader that was then replaced.
    LeaderWait,
    /// The way to the leader and back.
    Forward,
    /// Checking the credential and the policies, and reading the records that they protect.
    Authorization,
    /// Calls to the HSM, including the wait for a session.
    Hsm,
    /// Waiting for a quorum to commit an entry or confirm a read, except for the disk's share.
    Commit,
    /// The part of a commit during which the leader was writing its log.
    Disk,
}

impl Stage {
    /// All stages, in the order of their declaration.
    pub const ALL: [Self; 8] = [
        Self::Other,
        Self::Receive,
        Self::LeaderWait,
        Self::Forward,
        Self::Authorization,
        Self::Hsm,
        Self::Commit,
        Self::Disk,
    ];
}

impl Label for Stage {
    const NAME: &'static str = "stage";

    #[inline]
    fn all() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter()
    }

    fn word(self) -> &'static str {
        match self {
            Self::Other => "other",
            Self::Receive => "receive",
            Self::LeaderWait => "leader_wait",
            Self::Forward => "forward",
            Self::Authorization => "authorization",
            Self::Hsm => "hsm",
            Self::Commit => "commit",
            Self::Disk => "disk",
        }
    }
}

/// The nanoseconds spent in each of [`Stage::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct StageTimes(pub [u64; Stage::ALL.len()]);

impl StageTimes {
    /// The time spent in one stage.
    #[inline]
    pub fn ns(&self, stage: Stage) -> u64 {
        self.0[stage as usize]
    }

    /// The stage that took longest.
    pub fn slowest(&self) -> Stage {
        Stage::ALL.into_iter().max_by_key(|stage| self.ns(*stage)).unwrap_or(Stage::Other)
    }

    fn total_ns(&self) -> u64 {
        self.0.iter().sum()
    }
}

/// One uninterrupted stay in a stage, in nanoseconds since the request began.
#[derive(Clone, Debug, PartialEq)]
pub struct Interval {
    pub stage: Stage,
    pub range_ns: std::ops::Range<u64>,
}

#[derive(Debug)]
struct OpenStage {
    stage: Stage,
    since_ns: u64,
    disk: Option<DiskUsage>,
    /// The part of this stage that another node has accounted for.
    remote_ns: u64,
}

/// What is known about one request's course through this node.
#[derive(Debug, Default)]
pub struct Timeline {
    started_ns: u64,
    open: Option<OpenStage>,
    /// When the request is finished, these add up to its duration.
    pub times: StageTimes,
    /// Empty unless the request is sampled.
    pub intervals: Vec<Interval>,
    pub trace_id: Option<[u8; 16]>,
    /// The id of the request's span, if it is sampled.
    pub span_id: Option<u64>,
    /// The node to which the request was last forwarded.
    pub forwarded_to: Option<u64>,
    /// The code of the latest error from a service.
    pub error: Option<&'static str>,
}

impl Timeline {
    /// Begins a request at the given reading of [`now_ns`](super::now_ns).
    #[inline]
    pub fn new(started_ns: u64) -> Self {
        Self { started_ns, ..Self::default() }
    }

    /// The span id of an interval, if the request is sampled. It follows from the position, so that
    /// it can be sent to the leader before the interval ends.
    pub fn interval_span_id(&self, position: usize) -> Option<u64> {
        let offset = if position < INTERVALS_MAX { position as u64 + 1 } else { 0 };
        self.span_id.map(|id| id.wrapping_add(offset))
    }

    /// Replaces a part of the forwarding that is in progress with the leader's own stages.
    pub fn add_remote(&mut self, remote: &StageTimes) {
        if let Some(open) = self.open.as_mut().filter(|open| open.stage == Stage::Forward) {
            open.remote_ns += remote.total_ns();
            for (own_ns, remote_ns) in self.times.0.iter_mut().zip(remote.0) {
                *own_ns += remote_ns;
            }
        }
    }

    /// Returns `false` if a stage is open already.
    pub(super) fn open(&mut self, stage: Stage, now_ns: u64, disk: Option<DiskUsage>) -> bool {
        if self.open.is_some() {
            return false;
        }
        self.open = Some(OpenStage { stage, since_ns: now_ns, disk, remote_ns: 0 });
        true
    }

    pub(super) fn rename_open_stage(&mut self, stage: Stage) {
        if let Some(open) = &mut self.open {
            open.stage = stage;
        }
    }

    pub(super) fn close(&mut self, now_ns: u64, disk: impl FnOnce(u64) -> DiskUsage) {
        let Some(OpenStage { stage, mut since_ns, disk: before, remote_ns }) = self.open.take()
        else {
            return;
        };
        if let Some(before) = before {
            let disk_ns = disk(now_ns).waited_ns(before).min(now_ns - since_ns);
            self.times.0[Stage::Disk as usize] += disk_ns;
            if disk_ns > 0 {
                self.keep_interval(Stage::Disk, since_ns, since_ns + disk_ns);
            }
            since_ns += disk_ns;
        }
        self.times.0[stage as usize] += (now_ns - since_ns).saturating_sub(remote_ns);
        self.keep_interval(stage, since_ns, now_ns);
    }

    pub(super) fn finish(&mut self, now_ns: u64, disk: impl FnOnce(u64) -> DiskUsage) -> u64 {
        self.close(now_ns, disk);
        let total_ns = now_ns - self.started_ns;
        self.times.0[Stage::Other as usize] += total_ns.saturating_sub(self.times.total_ns());
        total_ns
    }

    fn keep_interval(&mut self, stage: Stage, from_ns: u64, to_ns: u64) {
        if self.span_id.is_some() && self.intervals.len() < INTERVALS_MAX {
            let range_ns = from_ns - self.started_ns..to_ns - self.started_ns;
            self.intervals.push(Interval { stage, range_ns });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn idle(_: u64) -> DiskUsage {
        DiskUsage::default()
    }

    #[test]
    fn the_stages_of_both_nodes_add_up_to_the_duration() {
        let mut timeline = Timeline::new(1000);
        assert!(timeline.open(Stage::Forward, 1010, None));
        assert!(!timeline.open(Stage::Hsm, 1020, None), "the outer stage counts");
        timeline.add_remote(&StageTimes([5, 0, 0, 0, 0, 60, 0, 0]));
        timeline.close(1090, idle);
        assert_eq!(timeline.finish(1100, idle), 100);
        assert_eq!(timeline.times, StageTimes([25, 0, 0, 15, 0, 60, 0, 0]));
        assert_eq!(timeline.times.slowest(), Stage::Hsm);
    }

    #[test]
    fn the_disk_is_charged_only_for_writes_that_a_commit_can_have_waited_for() {
        for (case, busy_ns, writes, disk_ns) in [
            ("idle", 0, 0, 0),
            ("slow", 900, 2, 900),
            ("hanging", 1001, 0, 1000),
            ("fast, but busy with other requests", 900, 300, 24),
        ] {
            let mut timeline = Timeline::new(0);
            timeline.open(Stage::Commit, 0, Some(idle(0)));
            timeline.finish(1000, |_| DiskUsage { busy_ns, writes });
            let times = [Stage::Disk, Stage::Commit].map(|stage| timeline.times.ns(stage));
            assert_eq!(times, [disk_ns, 1000 - disk_ns], "{case}");
        }
    }

    #[test]
    fn intervals_are_bounded_and_kept_only_for_a_sampled_request() {
        for (span_id, expected) in [(None, 0), (Some(7), INTERVALS_MAX)] {
            let mut timeline = Timeline { span_id, ..Timeline::new(0) };
            for call in 0..1000 {
                timeline.open(Stage::Hsm, call, None);
                timeline.close(call + 1, idle);
            }
            assert_eq!(timeline.intervals.len(), expected);
            assert_eq!(timeline.times.ns(Stage::Hsm), 1000);
            assert_eq!(timeline.interval_span_id(expected), span_id, "a parent must be exported");
        }
    }
}
