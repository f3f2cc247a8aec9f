//! The report of a probe: what was examined, and whether it is good enough.

use serde::Serialize;

/// The findings about one token.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub kind: &'static str,
    pub label: String,
    pub serial: String,
    pub model: String,
    pub findings: Vec<Finding>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Finding {
    pub verdict: Verdict,
    /// What was examined, in a few words.
    pub what: &'static str,
    /// The result.
    pub found: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Good,
    /// The token can be used, with a limitation.
    Weak,
    /// The token can not be used.
    Bad,
}

impl Report {
    /// The worst verdict of all findings.
    pub fn verdict(&self) -> Verdict {
        self.findings.iter().map(|finding| finding.verdict).max().unwrap_or(Verdict::Good)
    }
}

impl Finding {
    pub(crate) fn good(what: &'static str, found: impl Into<String>) -> Self {
        Self { verdict: Verdict::Good, what, found: found.into() }
    }

    pub(crate) fn weak(what: &'static str, found: impl Into<String>) -> Self {
        Self { verdict: Verdict::Weak, what, found: found.into() }
    }

    pub(crate) fn bad(what: &'static str, found: impl Into<String>) -> Self {
        Self { verdict: Verdict::Bad, what, found: found.into() }
    }
}
