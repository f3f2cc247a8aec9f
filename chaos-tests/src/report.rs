//! The result of a chaos run. `report.json` is [`Report`] as JSON, and `report.html` draws it.

mod axis;
mod charts;
mod fault_tables;
mod labels;
mod lanes;
mod page;
mod statistics;
mod summary;
#[cfg(test)]
mod tests;
mod timeline;
mod violation;

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

pub use self::statistics::{FaultStatistics, OutcomeCounts, Percentiles, Sample, Statistics};
use crate::checks::{Check, CheckResult, Verdict, Violation};
use crate::history::Nanos;

/// What happened in one run, and what the checks concluded.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Report {
    pub verdict: Verdict,
    pub scenario: String,
    pub description: String,
    /// The shell command that repeats the run.
    pub command: String,
    /// The details of the run. Absent if a stored history was checked.
    #[serde(flatten)]
    pub run: Option<RunDetails>,
    /// The number of operations in the history.
    pub operations: usize,
    pub checks: Vec<CheckResult>,
    pub faults: Vec<FaultRecord>,
    pub leaders: Vec<LeaderChange>,
    pub statistics: Statistics,
}

impl Report {
    /// Writes `report.json` and `report.html` to `dir`, which is created if necessary.
    pub fn save(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir)?;
        fs::write(dir.join("report.json"), serde_json::to_string_pretty(self)? + "\n")?;
        fs::write(dir.join("report.html"), page::render(self).into_string())
    }

    fn injected_faults(&self) -> impl Iterator<Item = &FaultRecord> {
        self.faults.iter().filter(|fault| fault.not_run.is_none())
    }

    /// Counts the faults that were not injected, by kind and reason.
    fn faults_not_run(&self) -> BTreeMap<(&str, &str), usize> {
        let mut counts = BTreeMap::new();
        for fault in &self.faults {
            if let Some(reason) = &fault.not_run {
                *counts.entry((fault.kind.as_str(), reason.as_str())).or_default() += 1;
            }
        }
        counts
    }

    /// The violations that the checks kept, numbered from 1.
    fn violations(&self) -> impl Iterator<Item = (usize, Check, &Violation)> {
        self.checks
            .iter()
            .flat_map(|check| check.violations.iter().map(|violation| (check.id, violation)))
            .zip(1..)
            .map(|((check, violation), number)| (number, check, violation))
    }

    /// How often a different node became the leader.
    fn leader_changes(&self) -> usize {
        let leaders = || self.leaders.iter().filter_map(|change| change.node);
        leaders().zip(leaders().skip(1)).filter(|(old, new)| old != new).count()
    }
}

/// The cluster and the seed of a run.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RunDetails {
    pub seed: u64,
    pub started_at: wire::Time,
    /// The output of `strongroom --version`.
    pub version: String,
    pub nodes: usize,
    /// The zone of each node, or empty.
    pub zones: Vec<String>,
    /// When the last fault had ended. The final reads follow.
    pub healed_at: Nanos,
}

/// One scheduled fault.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct FaultRecord {
    /// The fault's `kind` in the scenario file.
    pub kind: String,
    pub category: FaultCategory,
    /// A short phrase, such as `bridge partition`.
    pub description: String,
    /// The indexes of the target nodes. Index 0 is the node `n1`.
    pub nodes: Vec<usize>,
    pub hit_leader: bool,
    /// The start time that the seed chose. A fault starts later if its target is still busy.
    pub planned: Nanos,
    pub started: Nanos,
    pub ended: Nanos,
    /// Why the fault was not injected, if it was not.
    pub not_run: Option<String>,
    /// How the nodes reacted, such as `n2 rebuilt its state from a snapshot`.
    pub observations: Vec<String>,
}

/// The part of the system that a fault affects.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultCategory {
    Process,
    Network,
    Disk,
    Clock,
    Hsm,
    /// The destination of the backups.
    Bucket,
    /// A planned action by an operator, such as a leadership transfer.
    Maintenance,
}

/// A change of leader, as seen by polling the nodes.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct LeaderChange {
    pub at: Nanos,
    /// The index of the new leader, or `None` while no node responds as leader.
    pub node: Option<usize>,
}
