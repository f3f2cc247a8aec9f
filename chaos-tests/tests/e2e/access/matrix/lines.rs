//! Parses `matrix.txt`, the expected authorization results. That file documents its columns.

use crate::e2e::support::callers::ROLES;

#[derive(Debug)]
pub(super) struct Line {
    pub(super) operation: &'static str,
    /// Whether the API operation should be allowed: one table cell for each of the five built-in
    /// roles, and a sixth for a caller whose permission comes from an access policy.
    cells: [&'static str; 6],
    pub(super) needs: Requirement,
    pub(super) stops_when_frozen: bool,
    pub(super) resource: &'static str,
    pub(super) exists: &'static str,
    pub(super) absent: &'static str,
    pub(super) body: &'static str,
}

#[derive(Debug, Eq, PartialEq)]
pub(super) enum Requirement {
    Nothing,
    Credential,
    Rights(Vec<&'static str>),
}

/// Where a caller was granted access: in the namespace that the request targets, in another
/// namespace, or cluster-wide. Each cell of `matrix.txt` gives the expected results in this order.
#[derive(Clone, Copy, Debug)]
pub(super) enum GrantScope {
    Own,
    Other,
    Cluster,
}

pub(super) fn all() -> Vec<Line> {
    let lines = include_str!("matrix.txt").lines();
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(Line::read).collect()
}

impl Line {
    fn read(line: &'static str) -> Self {
        let mut rest = line;
        let mut expected_code = || {
            let (expected_code, after) = rest.split_once(' ').unwrap_or((rest, ""));
            assert!(!expected_code.is_empty(), "a column is missing: {line}");
            rest = after.trim_start();
            expected_code
        };
        let operation = expected_code();
        let cells = [(); 6].map(|()| expected_code());
        let is_cell = |cell: &&str| cell.len() == 3 && cell.chars().all(|it| "+.".contains(it));
        assert!(cells.iter().all(is_cell), "{line}");
        let needs = match expected_code() {
            "public" => Requirement::Nothing,
            "known" => Requirement::Credential,
            "=" => Requirement::Rights(vec![operation]),
            rights => Requirement::Rights(rights.split(',').collect()),
        };
        let frozen = expected_code();
        let resource = expected_code();
        let exists = expected_code();
        let absent = expected_code();
        assert!(["stops", "goes", "-"].contains(&frozen), "{line}");
        let stops_when_frozen = frozen == "stops";
        Self { operation, cells, needs, stops_when_frozen, resource, exists, absent, body: rest }
    }

    pub(super) fn is_at_key(&self) -> bool {
        self.operation.ends_with("_at_key")
    }

    /// Whether the operation is allowed. `column` is an index into `ROLES`, or 5 for a caller
    /// permitted by a policy.
    pub(super) fn permits(&self, column: usize, scope: GrantScope) -> bool {
        self.cells[column].as_bytes()[scope as usize] == b'+'
    }

    /// Returns the roles that permit this operation.
    pub(super) fn roles(&self) -> Vec<&'static str> {
        let columns = ROLES.into_iter().enumerate();
        let permitted = columns.filter(|(column, _)| self.permits(*column, GrantScope::Cluster));
        permitted.map(|(_, role)| role).collect()
    }
}
