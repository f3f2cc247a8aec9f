//! Checks that the files, Rust symbols and tests mentioned in the documentation exist.
//!
//! A path is recognized in backticks, either in full or without its leading folders
//! (`authorize.rs`). A symbol is recognized as `path:symbol`, as `` `symbol` in `path` `` or as ``
//! `symbol` (`path`) ``. A name of four or more words, such as that of a test, must occur in the
//! source.

use std::collections::HashSet;

use super::Sources;
use super::definitions::definitions;
use super::finding::Finding;

/// Every path on these pages is one in the repository. Other pages also name the reader's files.
const CONTRIBUTOR_PAGES: [&str; 3] =
    ["ARCHITECTURE.md", "CONTRIBUTING.md", "docs/internals/design.md"];

/// Reports each file or symbol that a documentation page mentions but that does not exist. `files`
/// lists all files in the repository, and `sources` holds the text of the Rust files.
pub(super) fn findings(
    page: &str,
    text: &str,
    files: &[String],
    sources: &Sources,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for Mention { line, path, symbol } in mentions(text) {
        if !CONTRIBUTOR_PAGES.contains(&page) && !is_in_repository(path, files) {
            continue;
        }
        let named: Vec<_> = files.iter().filter(|file| is_named(file, path)).collect();
        if named.is_empty() {
            findings.push(Finding::at(page, line, format!("there is no {path}")));
        } else if let Some(symbol) = symbol {
            let mut texts = named.iter().filter_map(|file| sources.get(*file)).peekable();
            if texts.peek().is_some() && !texts.any(|text| defines(text, symbol)) {
                findings.push(Finding::at(page, line, format!("{path} defines no {symbol}")));
            }
        }
    }
    findings
}

/// Reports each long name on a page that is not among the `words` of the source.
pub(super) fn unknown_names(page: &str, text: &str, words: &HashSet<&str>) -> Vec<Finding> {
    let is_long_name = |part: &&str| {
        part.matches('_').count() >= 3
            && part.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '_')
    };
    let mut findings = Vec::new();
    for (line, text) in (1..).zip(text.lines()) {
        let names = text.split('`').filter(is_long_name).filter(|name| !words.contains(name));
        findings.extend(names.map(|name| Finding::at(page, line, format!("there is no {name}"))));
    }
    findings
}

/// The identifiers of the source, and the words of its strings and comments.
pub(super) fn words<'a>(sources: impl Iterator<Item = &'a String>) -> HashSet<&'a str> {
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && it != '_';
    sources.flat_map(|text| text.split(is_separator)).collect()
}

/// Whether `path` is a Rust file, or a file or `folder/` below one of the repository's folders.
fn is_in_repository(path: &str, files: &[String]) -> bool {
    let is_below = |(top, rest): (&str, &str)| {
        (rest.contains('.') || path.ends_with('/'))
            && files.iter().any(|file| file.split_once('/').is_some_and(|it| it.0 == top))
    };
    path.rsplit('.').next() == Some("rs") || path.split_once('/').is_some_and(is_below)
}

#[derive(Debug, PartialEq, Eq)]
struct Mention<'a> {
    line: usize,
    path: &'a str,
    symbol: Option<&'a str>,
}

fn mentions(text: &str) -> Vec<Mention<'_>> {
    let mut mentions = Vec::new();
    let mut line = 1;
    let mut before = "";
    let mut symbol = None;
    // Splitting at backticks alternates between prose and code. A fenced block counts as code.
    for (at, part) in text.split('`').enumerate() {
        if at % 2 == 0 {
            before = part;
        } else {
            let joined = before.split_whitespace().eq(["in"]) || before.trim() == "(";
            let (path, own) = part.split_once(':').filter(|(path, _)| is_path(path)).unzip();
            let path = path.unwrap_or(part);
            if is_path(path) {
                let symbol = own.or(symbol.filter(|_| joined));
                mentions.push(Mention { line, path, symbol });
            }
            symbol = is_symbol(part).then_some(part);
        }
        line += part.matches('\n').count();
    }
    mentions
}

/// Whether a code span looks like a path in the checkout, as opposed to a route or a crate name.
fn is_path(part: &str) -> bool {
    let is_plain = part.chars().all(|it| it.is_ascii_alphanumeric() || "._-/".contains(it));
    let is_file = [".rs", ".toml", ".md", ".py"].iter().any(|kind| part.ends_with(kind));
    is_plain && (is_file || part.contains('/') && !part.starts_with('/'))
}

fn is_symbol(part: &str) -> bool {
    !part.is_empty() && part.chars().all(|it| it.is_ascii_alphanumeric() || "_:".contains(it))
}

/// Whether `path` names `file` or a folder that contains it. Leading folders may be left out.
fn is_named(file: &str, path: &str) -> bool {
    let file = format!("/{file}/");
    let path = format!("/{}/", path.trim_end_matches('/'));
    file.contains(&path)
}

/// Whether the Rust source defines `symbol`. For `Type::function`, the type only has to be mentioned.
fn defines(text: &str, symbol: &str) -> bool {
    let (owner, name) = symbol.rsplit_once("::").unwrap_or(("", symbol));
    let items = syn::parse_file(text).map_or_else(|_| Vec::new(), |file| file.items);
    text.contains(owner) && definitions(&items).iter().any(|defined| defined == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_the_symbols_beside_them_are_looked_up() {
        let sources = Sources::from([(
            "services/keys/src/cluster/steps.rs".into(),
            "pub struct Facts { pub epoch: u64 } impl Facts { fn of() {} } fn next_steps() {}"
                .into(),
        )]);
        let files: Vec<_> = sources.keys().cloned().collect();
        let page =
            "`services/keys/src/cluster/steps.rs:next_steps`, `steps.rs`, `cluster/`, `epoch`
            in `steps.rs`, `Facts::of` (`steps.rs`), `GET /v1/keys`, `/v1/keys`, `node.json`
            `steps.rs:gone` and `lost` in `steps.rs`, not `it` of `steps.rs`
            `services/keys/src/gone.rs`";
        let expected = [
            Finding::at("ARCHITECTURE.md", 3, "steps.rs defines no gone"),
            Finding::at("ARCHITECTURE.md", 3, "steps.rs defines no lost"),
            Finding::at("ARCHITECTURE.md", 4, "there is no services/keys/src/gone.rs"),
        ];
        assert_eq!(findings("ARCHITECTURE.md", page, &files, &sources), expected);
    }

    #[test]
    fn other_pages_may_name_the_readers_files() {
        let page = "`server.toml`, `data/node.json`, `services/gone.py`, `gone.rs`";
        let files = ["services/lib.rs".to_owned()];
        let expected = ["there is no services/gone.py", "there is no gone.rs"]
            .map(|message| Finding::at("README.md", 1, message));
        assert_eq!(findings("README.md", page, &files, &Sources::new()), expected);
    }

    #[test]
    fn a_test_that_does_not_exist_is_reported() {
        let sources = Sources::from([("a.rs".into(), "fn a_key_is_made() {}".into())]);
        let page = "`a_key_is_made`, `short_name`\n`a_key_is_lost`";
        let expected = [Finding::at("README.md", 2, "there is no a_key_is_lost")];
        assert_eq!(unknown_names("README.md", page, &words(sources.values())), expected);
    }
}
