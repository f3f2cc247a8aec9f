//! Derives the site's table of contents from the manual's index pages.

use std::fmt::Write as _;

use super::links::resolve;

pub(super) const INDEX: &str = "docs/README.md";
pub(super) const DECISIONS: &str = "docs/internals/adr/README.md";

/// Returns mdBook's `SUMMARY.md`. Each heading of `index` starts a part, and the first link in each
/// table row is a chapter. The rows of `decisions` are nested below that page.
pub(super) fn summary(index: &str, decisions: &str) -> String {
    let mut summary = format!("# Summary\n\n[Strongroom](README.md)\n[Contents]({INDEX})\n");
    for line in index.lines() {
        if let Some(part) = line.strip_prefix("## ") {
            let _ = write!(summary, "\n# {part}\n\n");
        }
        let Some((title, page)) = chapter(INDEX, line) else { continue };
        let _ = writeln!(summary, "- [{title}]({page})");
        if page == DECISIONS {
            for (title, page) in decisions.lines().filter_map(|line| chapter(DECISIONS, line)) {
                let _ = writeln!(summary, "  - [{title}]({page})");
            }
        }
    }
    summary
}

/// The text and the repository path of the first link in a table row of `page`.
fn chapter<'a>(page: &str, row: &'a str) -> Option<(&'a str, String)> {
    let (title, rest) = row.strip_prefix('|')?.split_once('[')?.1.split_once("](")?;
    Some((title, resolve(page, rest.split_once(')')?.0)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_become_chapters_below_their_heading() {
        let index = "Take the [tour](../README.md).\n## Inside\n| page | contents |\n\
                     | [Chart](../helm/README.md) | see [this](other.md) |\n\
                     | [Decisions](internals/adr/README.md) | why |";
        let summary = summary(index, "| 1 | [Use Raft](0001-raft.md) |");
        let expected = "\n# Inside\n\n- [Chart](helm/README.md)\n\
                        - [Decisions](docs/internals/adr/README.md)\n  \
                        - [Use Raft](docs/internals/adr/0001-raft.md)\n";
        assert_eq!(summary.split_once("(docs/README.md)\n").unwrap().1, expected);
    }
}
