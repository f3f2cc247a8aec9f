//! A page for each code of a problem, where its `type` leads. The texts are those of the manual.

use std::fmt::Write as _;

use super::frame::page;
use super::html;

/// A table with a row for each code.
const MANUAL: &str = include_str!("../../../docs/reference/problems.md");

/// A row of the manual.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Row {
    pub(super) code: &'static str,
    pub(super) status: &'static str,
    pub(super) title: &'static str,
    reason: &'static str,
    what_to_do: &'static str,
}

pub(super) fn rows() -> impl Iterator<Item = Row> {
    MANUAL.lines().filter_map(|line| {
        let line = line.strip_prefix("| `")?.strip_suffix('|')?;
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let &[code, status, title, reason, what_to_do] = &cells[..] else { return None };
        let code = code.strip_suffix('`')?;
        Some(Row { code, status, title, reason, what_to_do })
    })
}

/// Each page with its path.
pub(super) fn pages() -> impl Iterator<Item = (String, String)> {
    rows().map(|row| {
        let Row { code, status, title, reason, what_to_do } = row;
        let mut content = format!("<p><code>{code}</code>, HTTP status {status}</p>\n");
        for (heading, says) in [("Reason", reason), ("What to do", what_to_do)] {
            if !says.is_empty() {
                let _ = writeln!(content, "<h2>{heading}</h2>\n<p>{}</p>", html::line(says));
            }
        }
        if !matches!(code, "outcome_unknown" | "already_done" | "internal") {
            content += "<p>Nothing has changed.</p>\n";
        }
        (path(code), page(title, &content))
    })
}

pub(super) fn index() -> String {
    let mut table = "<table>\n<tr><th>Code</th><th>Status</th><th>Title</th></tr>\n".to_owned();
    for Row { code, status, title, .. } in rows() {
        let (path, title) = (path(code), html::text(title));
        let code = format!("<a href=\"{path}\"><code>{code}</code></a>");
        let _ = writeln!(table, "<tr><td>{code}</td><td>{status}</td><td>{title}</td></tr>");
    }
    page("Problems", &(table + "</table>\n"))
}

/// Where the `type` of such a problem leads.
fn path(code: &str) -> String {
    format!("/problems/{}", code.replace('_', "-"))
}
