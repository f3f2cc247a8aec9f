//! `cargo xtask bugs`: checks that the tests detect known bugs.
//!
//! It injects the bugs of `xtask/bugs.toml` into a copy of the source, each behind a switch, so
//! that one build is enough. A bug counts as detected if its test passes without it and fails with
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;

use crate::build::target_directory;
use crate::shell::{Failure, Outcome, cargo, program, read, root, run_and_capture};
use crate::tools;

const SWITCH: &str = "CHAOS_BUG";
const E2E_PACKAGE: &str = "chaos-tests";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Bug {
    file: String,
    find: String,
    put: String,
    package: Option<String>,
    test: String,
    #[serde(default)]
    sizes: BTreeMap<String, String>,
}

/// Checks that each named bug from `xtask/bugs.toml` makes its test fail when injected. Checks all
/// bugs if `names` is empty.
pub(crate) fn find(names: &[String]) -> Outcome {
    let bugs = bugs()?;
    if let Some(unknown) = names.iter().find(|name| !bugs.contains_key(*name)) {
        return Err(Failure(format!("xtask/bugs.toml has no {unknown}")));
    }
    tools::system_packages(&tools::TEST_PACKAGES)?;
    let (source, readers) = (copy(&bugs)?, tools::audit_readers()?);
    let (server, tests) = build(&source, &bugs)?;
    // Runs the test that should detect `bug`, with the injected bug named by `switch` enabled.
    // Returns the location of the panic if the test fails.
    let run = |bug: &Bug, switch: &str| -> Outcome<Option<String>> {
        let folder = source.join(bug.package.as_deref().unwrap_or(E2E_PACKAGE));
        let mut test = program(&tests[&folder], &["--exact", &bug.test]);
        test.current_dir(folder).envs(&bug.sizes).envs(readers.clone());
        let ran = test.env("STRONGROOM_BIN", &server).env(SWITCH, switch).output()?;
        let stdout = String::from_utf8_lossy(&ran.stdout);
        let location = stdout.split_once("panicked at ").and_then(|(_, rest)| rest.lines().next());
        Ok((!ran.status.success())
            .then(|| location.unwrap_or("?").trim_end_matches(':').to_owned()))
    };
    let (mut verified, mut faults) = (BTreeSet::new(), Vec::new());
    for (name, bug) in bugs.iter().filter(|(name, _)| names.is_empty() || names.contains(name)) {
        if verified.insert((&bug.test, &bug.sizes))
            && let Some(location) = run(bug, "")?
        {
            faults.push(format!("{} fails without a bug, at {location}", bug.test));
        } else if let Some(location) = run(bug, name)? {
            println!("FIGURE {name} = found at {location}");
        } else {
            faults.push(format!("{name} is not found by {}", bug.test));
        }
    }
    if faults.is_empty() { Ok(()) } else { Err(Failure(faults.join("\n"))) }
}

fn bugs() -> Outcome<BTreeMap<String, Bug>> {
    toml::from_str(&fs::read_to_string(root().join("xtask/bugs.toml"))?)
        .map_err(|error| Failure(format!("xtask/bugs.toml: {error}")))
}

/// Returns the contents of `file` after applying the deliberate bugs that `xtask/bugs.toml` defines
/// for it.
fn with_bugs(file: &str, bugs: &BTreeMap<String, Bug>) -> Outcome<Vec<u8>> {
    let mut bytes = fs::read(root().join(file))?;
    for (name, Bug { find, put, .. }) in bugs.iter().filter(|(_, bug)| bug.file == file) {
        let text = String::from_utf8_lossy(&bytes);
        if text.matches(find).count() != 1 {
            return Err(Failure(format!(
                "xtask/bugs.toml, {name}: {file} must have `{find}` once"
            )));
        }
        let is_on = format!("std::env::var({SWITCH:?}).is_ok_and(|it| it == {name:?})");
        bytes = text.replace(find, &put.replace("BUG", &is_on).replace("SAME", find)).into_bytes();
    }
    Ok(bytes)
}

/// Copies the source and injects the bugs. Unchanged files keep their timestamps, so cargo does not
/// rebuild them.
fn copy(bugs: &BTreeMap<String, Bug>) -> Outcome<PathBuf> {
    let source = tools::cache()?.join("bugs");
    let files = read(&mut program("git", &["ls-files", "-co", "--exclude-standard"]))?;
    for file in files.lines().filter(|file| root().join(file).is_file()) {
        let (bytes, to) = (with_bugs(file, bugs)?, source.join(file));
        if !fs::read(&to).is_ok_and(|there| there == bytes) {
            fs::create_dir_all(to.parent().expect("it is in the copy"))?;
            fs::write(to, bytes)?;
        }
    }
    Ok(source.canonicalize()?)
}

/// Builds the copy of the source that has the injected bugs. Returns the server binary and each
/// package's test binary, keyed by package folder.
///
/// The build shares this checkout's target directory to reuse dependencies. Overflow checks are
/// turned off only to change cargo's artifact hashes, so that the buggy crates do not overwrite the
/// normal ones.
fn build(
    source: &Path,
    bugs: &BTreeMap<String, Bug>,
) -> Outcome<(PathBuf, BTreeMap<PathBuf, PathBuf>)> {
    let (target, mut tests) = (target_directory()?, BTreeMap::new());
    let mut build = cargo(&["build", "--profile", "test", "--locked", "--tests"]);
    build.args(["--package=strongroom", "--bin=strongroom", "--features=strongroom/test-features"]);
    let packages = bugs.values().map(|bug| bug.package.as_deref().unwrap_or(E2E_PACKAGE));
    // A package id in URL form selects a package by its folder.
    build.args(
        packages.map(|folder| format!("--package=path+file://{}", source.join(folder).display())),
    );
    build.arg("--message-format=json-render-diagnostics").current_dir(source);
    build.env("CARGO_TARGET_DIR", &target).env("CARGO_PROFILE_TEST_OVERFLOW_CHECKS", "false");
    run_and_capture(&mut build, |line| {
        let artifact: Value = serde_json::from_str(line).unwrap_or_default();
        let folder = artifact["manifest_path"].as_str().and_then(|it| Path::new(it).parent());
        if let Some((folder, test)) = folder.zip(artifact["executable"].as_str())
            && artifact["target"]["kind"][0]
                == if folder.ends_with(E2E_PACKAGE) { "test" } else { "lib" }
        {
            tests.insert(folder.to_owned(), test.into());
        }
    })?;
    let (built, server) = (target.join("debug/strongroom"), source.join("strongroom"));
    fs::copy(&built, &server)?;
    fs::remove_file(built)?;
    Ok((server, tests))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_can_be_injected() {
        let bugs = bugs().unwrap();
        for (name, bug) in &bugs {
            assert!(
                String::from_utf8(with_bugs(&bug.file, &bugs).unwrap()).unwrap().contains(name)
            );
        }
    }
}
