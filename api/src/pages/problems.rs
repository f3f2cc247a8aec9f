//! One help page per error code, with text from the manual. A problem's `type` URI links to its
//! page.

use std::fmt::Write as _;

use super::frame::page;
use super::html;

/// The manual page that has a table with one row per error code.
const MANUAL: &str = include_str!("../../../docs/reference/problems.md");

/// One row of the manual's table of error codes.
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

/// Returns the URL path and the HTML of each error code's page.
pub(super) fn pages() -> impl Iterator<Item = (String, String)> {
    rows().map(|row| {
        let Row { code, status, title, reason, what_to_do } = row;
        let mut content = format!("<p><code>{code}</code>, HTTP status {status}</p>\n");
        for (heading, label) in [("Reason", reason), ("What to do", what_to_do)] {
            if !label.is_empty() {
                let _ = writeln!(content, "<h2>{heading}</h2>\n<p>{}</p>", html::line(label));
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
        let path = path(code);
        let title = html::text(title);
        let code = format!("<a href=\"{path}\"><code>{code}</code></a>");
        let _ = writeln!(table, "<tr><td>{code}</td><td>{status}</td><td>{title}</td></tr>");
    }
    page("Problems", &(table + "</table>\n"))
}

/// The URL path of an error code's page, which is also the problem's `type`.
fn path(code: &str) -> String {
    format!("/problems/{}", code.replace('_', "-"))
}
