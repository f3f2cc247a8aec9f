//! `cargo xtask check architecture`: rules of ARCHITECTURE.md that the compiler and clippy cannot check.

mod definitions;
mod dependencies;
mod disabled_tests;
mod finding;
mod pages;
mod string_errors;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::shell::{Failure, Outcome, repository_files, root};

/// The text of each Rust file, keyed by its path relative to the root of the checkout.
type Sources = BTreeMap<String, String>;

pub(crate) fn check() -> Outcome {
    let files = repository_files()?;
    let mut findings = dependencies::findings(&dependencies::of_workspace()?);
    let mut sources = Sources::new();
    let with_extension = |extension: &'static str| {
        files.iter().filter(move |file| Path::new(file).extension() == Some(extension.as_ref()))
    };
    for file in with_extension("rs") {
        let text = fs::read_to_string(root().join(file))?;
        findings.extend(string_errors::findings(file, &text));
        sources.insert(file.clone(), text);
    }
    for target in disabled_tests::targets()? {
        findings.extend(disabled_tests::findings(&target, &sources));
    }
    let scripts = with_extension("py").map(|file| fs::read_to_string(root().join(file)));
    let scripts = scripts.collect::<Result<Vec<_>, _>>()?;
    let words = pages::words(sources.values().chain(&scripts));
    for page in with_extension("md") {
        let text = fs::read_to_string(root().join(page))?;
        findings.extend(pages::findings(page, &text, &files, &sources));
        findings.extend(pages::unknown_names(page, &text, &words));
    }
    for finding in &findings {
        println!("{finding}");
    }
    match findings.len() {
        0 => Ok(()),
        count => Err(Failure(format!("{count} findings"))),
    }
}
