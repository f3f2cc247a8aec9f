//! The checks that decide a run's verdict.

pub mod acme;
pub mod audit;
pub mod bucket;
pub mod corruption;
pub mod coverage;
pub mod digests;
pub mod durability;
#[cfg(test)]
mod examples;
pub mod kmip;
pub mod linearizability;
pub mod planned;
pub mod restore;
pub mod revocation;
pub mod secrecy;
pub mod signing;
pub mod standby;

use serde::{Deserialize, Serialize};

use crate::history::Operation;

/// A property that a run checks. P1 to P9 are guarantees in `docs/internals/guarantees.md`.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    #[serde(rename = "P1")]
    Linearizability,
    #[serde(rename = "P2")]
    Durability,
    #[serde(rename = "P3")]
    Revocation,
    #[serde(rename = "P4")]
    Corruption,
    #[serde(rename = "P5")]
    Secrecy,
    #[serde(rename = "P6")]
    Audit,
    #[serde(rename = "P7")]
    PlannedLeaderChange,
    #[serde(rename = "P9")]
    Restore,
    Bucket,
    Kmip,
    Acme,
    Signing,
    Digests,
    Recovery,
    Standby,
    Expectations,
    Coverage,
}

impl Check {
    /// The check's short name, which is also its `id` in `report.json`.
    pub fn id(self) -> &'static str {
        self.names().0
    }

    /// The property that the check tests.
    pub fn title(self) -> &'static str {
        self.names().1
    }

    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Linearizability => ("P1", "Operations on a key are linearizable"),
            Self::Durability => ("P2", "No acknowledged change is lost"),
            Self::Revocation => ("P3", "Nothing succeeds after a revocation"),
            Self::Corruption => ("P4", "Corrupt data is never used"),
            Self::Secrecy => ("P5", "No plaintext key is on disk or between nodes"),
            Self::Audit => ("P6", "Each acknowledged operation has one audit record"),
            Self::PlannedLeaderChange => ("P7", "A planned leader change fails no request"),
            Self::Restore => ("P9", "A restore keeps used keys and revocations"),
            Self::Bucket => ("bucket", "Only new key material waits for the bucket"),
            Self::Kmip => ("kmip", "No acknowledged KMIP object is lost or changed"),
            Self::Acme => ("acme", "Every CRL has all acknowledged revocations"),
            Self::Signing => ("signing", "A signing token's failure affects only its keys"),
            Self::Digests => ("digests", "All replicas hold the same state"),
            Self::Recovery => ("recovery", "Every node serves again after the faults"),
            Self::Standby => ("standby", "A standby loses no more than its reported lag"),
            Self::Expectations => ("expectations", "Nodes react to faults as the scenario expects"),
            Self::Coverage => ("coverage", "The run had enough load and faults"),
        }
    }
}

/// The conclusion of a check. The verdict of a run is the greatest verdict of its checks.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The scenario does nothing that the check could examine.
    NotApplicable,
    Passed,
    /// The check found no violation, but has too little evidence to pass.
    Inconclusive,
    Violation,
}

impl Verdict {
    pub fn overall(results: &[CheckResult]) -> Self {
        results.iter().map(|result| result.verdict).max().unwrap_or(Self::Inconclusive)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::NotApplicable => "not applicable",
            Self::Passed => "passed",
            Self::Inconclusive => "inconclusive",
            Self::Violation => "violation",
        }
    }
}

/// The verdict of one check, with its evidence.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct CheckResult {
    pub id: Check,
    pub verdict: Verdict,
    /// One line that says what was examined, with counts, or why there is no conclusion.
    pub summary: String,
    pub violation_count: usize,
    /// The first few violations.
    pub violations: Vec<Violation>,
}

/// One case in which a checked property does not hold.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Violation {
    pub message: String,
    /// The few operations that show the violation, if clients observed it. The last operation is
    /// the one whose result is wrong.
    pub operations: Vec<Operation>,
}

impl From<String> for Violation {
    fn from(message: String) -> Self {
        Self { message, operations: Vec::new() }
    }
}

/// One bug can cause thousands of similar violations, so a result keeps only this many.
pub const VIOLATIONS_KEPT: usize = 5;

impl CheckResult {
    /// The result of a completed check, which passes if there are no violations.
    pub fn new(id: Check, summary: String, mut violations: Vec<Violation>) -> Self {
        let violation_count = violations.len();
        violations.truncate(VIOLATIONS_KEPT);
        let verdict = if violation_count == 0 { Verdict::Passed } else { Verdict::Violation };
        Self { id, verdict, summary, violation_count, violations }
    }

    pub fn inconclusive(id: Check, reason: String) -> Self {
        Self { verdict: Verdict::Inconclusive, ..Self::new(id, reason, Vec::new()) }
    }

    pub fn not_applicable(id: Check, reason: String) -> Self {
        Self { verdict: Verdict::NotApplicable, ..Self::new(id, reason, Vec::new()) }
    }
}
