//! Reads the parts of the chaos tool's `report.json` that other commands need.

use std::fs;
use std::path::Path;

use serde::Deserialize;

use crate::shell::{Failure, Outcome};

const NANOS_PER_MILLI: u64 = 1_000_000;

#[derive(Deserialize)]
pub(crate) struct ChaosReport {
    pub(crate) verdict: String,
    operations: u64,
    checks: Vec<CheckResult>,
    statistics: Statistics,
}

#[derive(Deserialize)]
struct CheckResult {
    id: String,
    verdict: String,
    summary: String,
    violation_count: usize,
}

#[derive(Deserialize)]
struct Statistics {
    faults_by_kind: Vec<FaultStatistics>,
}

#[derive(Deserialize)]
struct FaultStatistics {
    kind: String,
    count: usize,
    leader_hits: usize,
    time_to_success: Option<Percentiles>,
}

/// Durations in nanoseconds.
#[derive(Deserialize)]
struct Percentiles {
    p50: u64,
    max: u64,
}

impl ChaosReport {
    /// Reads the report in the tool's output folder.
    pub(crate) fn load(out: &Path) -> Outcome<Self> {
        let path = out.join("report.json");
        let failure =
            |error: &dyn std::error::Error| Failure(format!("{}: {error}", path.display()));
        serde_json::from_slice(&fs::read(&path).map_err(|error| failure(&error))?)
            .map_err(|error| failure(&error))
    }

    /// Describes each of the `expected` checks that reports a violation.
    pub(crate) fn violations(&self, expected: &[String]) -> Vec<String> {
        self.checks
            .iter()
            .filter(|check| check.verdict == "violation" && expected.contains(&check.id))
            .map(|check| format!("{} of {}", check.violation_count, check.id))
            .collect()
    }

    /// Returns the names and values of the figures that a measurement records.
    pub(crate) fn figures(&self) -> Vec<(String, String)> {
        let mut figures = vec![("operations".to_owned(), self.operations.to_string())];
        for FaultStatistics { kind, count, leader_hits, time_to_success } in
            &self.statistics.faults_by_kind
        {
            figures.push((kind.clone(), format!("{count}, of which {leader_hits} hit the leader")));
            figures.extend(time_to_success.iter().map(|Percentiles { p50, max }| {
                let median = p50 / NANOS_PER_MILLI;
                let worst = max / NANOS_PER_MILLI;
                (format!("{kind} to next success"), format!("median {median} ms, worst {worst} ms"))
            }));
        }
        let checks = self.checks.iter();
        figures.extend(checks.map(|it| (it.id.clone(), format!("{}: {}", it.verdict, it.summary))));
        figures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = r#"{"verdict": "violation", "operations": 9, "checks": [
        {"id": "P1", "verdict": "inconclusive", "summary": "a", "violation_count": 0},
        {"id": "P2", "verdict": "passed", "summary": "b", "violation_count": 0},
        {"id": "P3", "verdict": "violation", "summary": "c", "violation_count": 4}
    ], "statistics": {"faults_by_kind": [
        {"kind": "kill", "count": 3, "leader_hits": 2,
         "time_to_success": {"p50": 700000000, "p99": 900000000, "max": 900000000}}
    ]}}"#;

    #[test]
    fn only_a_violation_of_an_expected_check_catches_a_bug() {
        let report: ChaosReport = serde_json::from_str(REPORT).unwrap();
        assert!(report.violations(&["P1".into(), "P2".into(), "P4".into()]).is_empty());
        assert_eq!(report.violations(&["P1".into(), "P3".into()]), ["4 of P3"]);
    }

    #[test]
    fn figures_include_the_failover_time() {
        let figures = serde_json::from_str::<ChaosReport>(REPORT).unwrap().figures();
        let failover = ("kill to next success".into(), "median 700 ms, worst 900 ms".into());
        assert!(figures.contains(&failover), "{figures:?}");
    }
}
