//! Builds, lists and runs tests with cargo-nextest.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::table::{Cores, Row, Table, split_name};
use super::tier::Tier;
use crate::build::{DEV_FEATURES, metadata};
use crate::shell::{Failure, Outcome, cargo, program, read, root, run};
use crate::tools;

/// The examples in doc comments, which nextest cannot run. They count as one test.
pub(super) const DOCTESTS: &str = "workspace doctests";

/// Tests that cost more start first, so that the short ones fill the end of the run.
const LONG_TEST_SECONDS: f64 = 1.0;

/// The packages whose tests are built.
#[derive(Clone, Copy)]
pub(super) enum Packages {
    All,
    WithoutBenchmarks,
}

impl Packages {
    fn arguments(self) -> &'static [&'static str] {
        match self {
            Self::All => &["--workspace", DEV_FEATURES],
            Self::WithoutBenchmarks => &["--workspace", "--exclude=benches", DEV_FEATURES],
        }
    }
}

pub(super) fn is_benchmark(test: &str) -> bool {
    test.split([' ', ':']).next() == Some("benches")
}

/// Builds the server and the tests. Returns the tests that are not marked `#[ignore]`.
pub(super) fn build_and_list(packages: Packages) -> Outcome<BTreeSet<String>> {
    // nextest would build the tests too, but without showing progress.
    run(cargo(&["build", "--tests", "--bin=strongroom"]).args(packages.arguments()))?;
    let listed = read(nextest("list", packages)?.args(["--message-format", "json"]))?;
    let listed: Value = serde_json::from_str(&listed)
        .map_err(|error| Failure(format!("cargo nextest list: {error}")))?;
    let mut tests = BTreeSet::from([DOCTESTS.to_owned()]);
    for (binary, suite) in listed["rust-suites"].as_object().into_iter().flatten() {
        let cases = suite["testcases"].as_object().into_iter().flatten();
        let matching = cases.filter(|(_, case)| case["filter-match"]["status"] == "matches");
        tests.extend(matching.map(|(test, _)| format!("{binary} {test}")));
    }
    Ok(tests)
}

/// Returns the command that runs `tests`, and writes its configuration into `folder`.
pub(super) fn run_command(packages: Packages, tests: &Table, folder: &Path) -> Outcome<Command> {
    let path = folder.join("nextest.toml");
    fs::write(&path, fs::read_to_string(root().join(".config/nextest.toml"))? + &profile(tests))?;
    let mut command = nextest("run", packages)?;
    command.args(["--profile=xtask", "--config-file"]).arg(path);
    let threads = 2 * std::thread::available_parallelism().map_or(1, usize::from);
    command.env("NEXTEST_TEST_THREADS", threads.to_string());
    Ok(command)
}

/// Returns the command that runs [`DOCTESTS`], in the wrapper that records the other tests' times.
pub(super) fn doctest_command() -> Outcome<Command> {
    let (binary, name) = split_name(DOCTESTS);
    let mut command = program(root().join(".config/time-test.sh"), &[]);
    command.arg(cargo(&[]).get_program()).args(["test", "--doc"]);
    // Selecting the server too gives the dependencies the features that they already have.
    command.args(["--package=strongroom", DEV_FEATURES]);
    // With `--workspace`, cargo would also process the libraries that have `doctest = false`.
    for package in metadata()?["packages"].as_array().into_iter().flatten() {
        let mut targets = package["targets"].as_array().into_iter().flatten();
        if targets.any(|target| target["doctest"] == true) {
            command.arg("--package").args(package["name"].as_str());
        }
    }
    command.env("NEXTEST_BINARY_ID", binary).env("NEXTEST_TEST_NAME", name);
    Ok(command)
}

fn nextest(subcommand: &str, packages: Packages) -> Outcome<Command> {
    let mut command = program(tools::cargo_nextest()?, &["nextest", subcommand]);
    command.args(["--tests", "--cargo-quiet"]).args(packages.arguments());
    Ok(command)
}

/// Returns a nextest profile that selects and schedules `tests`. For each setting, the first
/// override that matches a test applies.
fn profile(tests: &Table) -> String {
    let mut text = format!("\n[profile.xtask]\ndefault-filter = '{}'\n", filter(tests, |_| true));
    let mut add = |applies: fn(&Row) -> bool, settings: &str| {
        let filter = filter(tests, applies);
        let _ = writeln!(text, "[[profile.xtask.overrides]]\nfilter = '{filter}'\n{settings}");
    };
    add(|row| row.cores == Cores::All, "threads-required = 'num-test-threads'\npriority = -10");
    add(|row| row.cores == Cores::One, "threads-required = 2\npriority = 20");
    add(|row| row.tier == Tier::Full, "slow-timeout = { period = '60s', terminate-after = 60 }");
    add(|row| row.cost.is_none_or(|cost| cost > LONG_TEST_SECONDS), "priority = 10");
    text
}

/// Returns a filter expression for exactly the tests whose rows satisfy `applies`.
fn filter(tests: &Table, applies: fn(&Row) -> bool) -> String {
    let mut binaries: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (test, _) in tests.iter().filter(|(_, row)| applies(row)) {
        let (binary, name) = split_name(test);
        binaries.entry(binary).or_default().push(name);
    }
    // A test's name is a Rust path, so it needs no escaping in a regular expression.
    binaries.iter().fold("none()".to_owned(), |filter, (binary, names)| {
        format!("{filter} | (binary_id(={binary}) & test(/^({})$/))", names.join("|"))
    })
}

#[cfg(test)]
mod tests {
    use super::super::table::parse;
    use super::*;

    #[test]
    fn the_filter_selects_the_planned_tests() {
        let tests = parse("x a gate 1 all -\nx b gate 1 shared -\ny a gate 1 shared -").unwrap();
        let config: toml::Table = toml::from_str(&profile(&tests)).unwrap();
        let profile = &config["profile"]["xtask"];
        let all = "none() | (binary_id(=x) & test(/^(a|b)$/)) | (binary_id(=y) & test(/^(a)$/))";
        assert_eq!(profile["default-filter"].as_str(), Some(all));
        let alone = &profile["overrides"][0];
        assert_eq!(alone["filter"].as_str(), Some("none() | (binary_id(=x) & test(/^(a)$/))"));
        assert_eq!(alone["threads-required"].as_str(), Some("num-test-threads"));
    }
}
