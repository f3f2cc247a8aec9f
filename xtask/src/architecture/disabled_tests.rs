//! Reports tests that never run, because their target has `test = false` or `doctest = false`.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::Sources;
use super::finding::Finding;
use crate::build::metadata;
use crate::shell::{Failure, Outcome};

const LOST_TEST: &str = "this test never runs: move it, or set `test = true` in Cargo.toml";
const LOST_EXAMPLE: &str = "this example is never tested: remove `doctest = false` from Cargo.toml";

/// rustdoc tests a code block that has no tag, or whose tag starts with one of these.
const RUST_TAGS: [&str; 5] = ["rust", "no_run", "should_panic", "compile_fail", "edition"];

/// A library or program, as `cargo metadata` describes it.
#[derive(Deserialize)]
pub(super) struct Target {
    kind: Vec<String>,
    src_path: PathBuf,
    test: bool,
    doctest: bool,
}

/// Returns the targets of our crates, with paths relative to the root of the checkout.
pub(super) fn targets() -> Outcome<Vec<Target>> {
    let metadata = metadata()?;
    let root = metadata["workspace_root"].as_str().unwrap_or_default();
    let mut targets = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        for target in package["targets"].as_array().into_iter().flatten() {
            let target = Target::deserialize(target).map_err(|error| Failure(error.to_string()))?;
            let src_path = target.src_path.strip_prefix(root).map(Path::to_path_buf);
            let src_path = src_path.map_err(|error| Failure(error.to_string()))?;
            targets.push(Target { src_path, ..target });
        }
    }
    Ok(targets)
}

pub(super) fn findings(target: &Target, sources: &Sources) -> Vec<Finding> {
    let is_library = target.kind.iter().any(|kind| kind.ends_with("lib"));
    let modules = top_level_modules(&target.src_path, sources);
    let mut findings = Vec::new();
    for (file, text) in sources {
        let path = Path::new(file);
        let stem = path.with_extension("");
        // A library and a program can share a folder, so the folder does not identify the target.
        if path != target.src_path && !modules.iter().any(|module| stem.starts_with(module)) {
            continue;
        }
        if !target.test {
            findings.extend(test_lines(text).map(|line| Finding::at(file, line, LOST_TEST)));
        }
        if is_library && !target.doctest {
            let lines = example_lines(text).into_iter();
            findings.extend(lines.map(|line| Finding::at(file, line, LOST_EXAMPLE)));
        }
    }
    findings
}

/// Returns the path, without `.rs`, of each module that the file `root` declares.
fn top_level_modules(root: &Path, sources: &Sources) -> Vec<PathBuf> {
    let text = root.to_str().and_then(|root| sources.get(root)).map_or("", String::as_str);
    text.lines()
        .filter_map(|line| line.split_once("mod ")?.1.split_once([';', ' ']))
        .map(|(name, _)| root.with_file_name(name))
        .collect()
}

/// Searches the text instead of the syntax tree, to include tests in macros such as `proptest!`.
fn test_lines(text: &str) -> impl Iterator<Item = usize> {
    (1..).zip(text.lines().map(str::trim_start)).filter_map(|(number, line)| {
        (line.starts_with("#[test]") || line.starts_with("#[tokio::test")).then_some(number)
    })
}

/// Returns the lines at which fenced or indented blocks of Rust start in doc comments.
fn example_lines(text: &str) -> Vec<usize> {
    let mut lines = Vec::new();
    let mut is_fenced = false;
    let mut previous = "";
    for (number, line) in (1..).zip(text.lines().map(str::trim_start)) {
        let comment = strip_either(line, ["///", "//!"]).unwrap_or_default();
        if let Some(tag) = strip_either(comment.trim_start(), ["```", "~~~"]) {
            let tag = tag.trim_start_matches(['`', '~', ' ']);
            let is_rust = tag.is_empty() || RUST_TAGS.iter().any(|rust| tag.starts_with(*rust));
            if is_rust && !is_fenced {
                lines.push(number);
            }
            is_fenced = !is_fenced;
        } else if !is_fenced && previous.is_empty() && comment.starts_with("     ") {
            lines.push(number);
        }
        previous = comment;
    }
    lines
}

fn strip_either<'a>(text: &'a str, prefixes: [&str; 2]) -> Option<&'a str> {
    prefixes.into_iter().find_map(|prefix| text.strip_prefix(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tests_of_a_disabled_target_are_reported() {
        let files = [
            ("src/lib.rs", "//! ```\n//! ```\npub mod keys;"),
            ("src/keys.rs", "mod cache;\n#[test]"),
            ("src/keys/cache.rs", "    #[tokio::test(start_paused = true)]"),
            ("src/main.rs", "#[test]"),
        ];
        let sources = Sources::from(files.map(|(file, text)| (file.to_owned(), text.to_owned())));
        let check = |test, doctest| {
            let kind = vec!["lib".to_owned()];
            findings(&Target { kind, src_path: "src/lib.rs".into(), test, doctest }, &sources)
        };
        assert_eq!(check(true, true), []);
        assert_eq!(check(true, false), [Finding::at("src/lib.rs", 1, LOST_EXAMPLE)]);
        assert_eq!(
            check(false, true),
            [
                Finding::at("src/keys.rs", 2, LOST_TEST),
                Finding::at("src/keys/cache.rs", 1, LOST_TEST)
            ]
        );
    }

    #[test]
    fn only_rust_blocks_count_as_examples() {
        for (text, count) in [
            ("/// ```\n/// run();\n/// ```", 1),
            ("    /// ```compile_fail,E0277\n    /// ```", 1),
            ("/// Example:\n///\n///     run();", 1),
            ("//! ```text\n//! ```\n//! ```no_run\n//! ```", 1),
            ("//! ```text\n//!\n//!     a diagram\n//! ```", 0),
            ("// ```\n// ```", 0),
        ] {
            assert_eq!(example_lines(text).len(), count, "{text}");
        }
    }

    #[test]
    fn targets_have_relative_paths() {
        let targets = targets().unwrap();
        assert!(targets.iter().any(|target| target.src_path == Path::new("xtask/src/main.rs")));
    }
}
