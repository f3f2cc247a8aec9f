//! `/v1/audit/report` and `/v1/audit/erasure`: an evidence report or a destruction certificate,
//! streamed as JSON lines.

use serde::{Deserialize, Serialize};

use crate::{Problem, ReportProgress};

/// Asks for the destruction certificate of a destroyed key.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CertifyDestruction {
    /// The key's namespace, which may have been deleted. Defaults to `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The key's name or id.
    pub key: String,
    /// Has the members purge their copies first, and waits up to 10 minutes for those that respond.
    /// This also requires `make_snapshot`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub purge: bool,
}

/// One line of the response.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportLine {
    Progress(ReportProgress),
    /// The next part of `report.json`.
    Json(String),
    /// The next part of `report.html`.
    Html(String),
    /// The report has failed. No line follows.
    Problem(Box<Problem>),
    /// The report is complete, and the audit record with this index holds its hashes.
    Recorded(u64),
}

/// The two files of a report.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct ReportFiles {
    pub json: String,
    pub html: String,
    /// The index of the audit record that holds their hashes, once they are complete.
    pub leaf: Option<u64>,
}

impl ReportFiles {
    pub const JSON_NAME: &str = "report.json";
    pub const HTML_NAME: &str = "report.html";

    /// Adds a line of the response, and returns the progress if that is what the line reports.
    pub fn push(&mut self, line: ReportLine) -> Result<Option<ReportProgress>, Box<Problem>> {
        match line {
            ReportLine::Progress(progress) => return Ok(Some(progress)),
            ReportLine::Json(part) => self.json += &part,
            ReportLine::Html(part) => self.html += &part,
            ReportLine::Problem(problem) => return Err(problem),
            ReportLine::Recorded(leaf) => self.leaf = Some(leaf),
        }
        Ok(None)
    }
}
