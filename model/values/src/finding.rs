//! The findings of `strongroom doctor`.

use model_types::words;
use serde::{Deserialize, Serialize};

/// The reasons why a cluster is not fit for production.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Findings {
    /// Serious findings come first.
    pub findings: Vec<Finding>,
}

/// One problem, and how to fix it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Finding {
    /// The kind of problem, such as `no_recovery_kit`. Several findings can have the same id.
    pub id: String,
    pub severity: Severity,
    /// The first sentence states the problem, and the others give advice.
    pub message: String,
    /// The shell commands that fix the problem. If the fix needs work on a host, they start or
    /// check that work.
    pub fix: String,
}

words! {
    /// How urgent a finding is.
    Severity {
        /// Keys or availability are at risk now.
        Serious = "serious",
        Warning = "warning",
        ..Unknown
    }
}
