//! `test`: installs what the selected tests need, runs them with cargo-nextest, and reports the result.

mod report;
mod requirements;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;
use std::time::Instant;

use serde_json::Value;

pub(crate) use self::report::Counts;
use self::requirements::{REQUIREMENTS, Tier, Variables};
use crate::build::{DEV_FEATURES, build_dev_server, target_directory};
use crate::engine::Engine;
use crate::shell::{Failure, Outcome, cargo, is_root, program, read, run, run_and_inspect};
use crate::tools;

/// During tests, the server's long fixed delays are divided by this factor. See
/// `model/types/src/long_wait.rs`.
const WAIT_DIVISOR: &str = "3";

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Also run the slow tests, and those that need root, containers, binaries of earlier releases or
    /// large third-party clients
    #[arg(long)]
    full: bool,
    /// Run only the slow tests: those that take long, or need SoftHSM, Node.js, a browser or another
    /// system package
    #[arg(long, conflicts_with_all = ["full", "filters"])]
    slow: bool,
    /// Run only the tests whose names contain one of these
    filters: Vec<String>,
    /// Options for `cargo nextest run`, such as `--no-capture` or `--stress-count 20`
    #[arg(last = true)]
    nextest_arguments: Vec<String>,
}

impl Options {
    /// Whether this run includes the tests of `tier` that match its filters.
    fn includes(&self, tier: Tier) -> bool {
        match tier {
            Tier::Default => !self.slow,
            Tier::Slow => self.slow || self.full || !self.filters.is_empty(),
            Tier::Full => self.full,
        }
    }
}

pub(crate) fn test(options: &Options) -> Outcome {
    let start = Instant::now();
    // nextest would build the tests too, but without showing progress.
    run(&mut cargo(&["build", "--workspace", "--tests", "--bin=strongroom", DEV_FEATURES]))?;
    let filters = &options.filters;
    let tests = list(filters)?;
    if filters.is_empty() {
        requirements::check_patterns(&tests)?;
    }
    let plan = Plan::provide(tests, options);
    // Build the server again, because the previous step may have built an earlier release, which
    // overwrites the binary in the target directory.
    let server = build_dev_server()?;
    let prepared = start.elapsed();

    let folder = target_directory()?.join("test-run");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    let mut command = nextest("run", filters)?;
    command.args(["--filterset", &plan.filterset()]);
    // Run two tests per core, because cluster tests spend much of their time waiting.
    let threads = 2 * std::thread::available_parallelism().map_or(1, usize::from);
    command.env("NEXTEST_TEST_THREADS", threads.to_string()).args(&options.nextest_arguments);
    command.envs(plan.variables).env("STRONGROOM_BIN", server);
    command.env("TEST_TIMES", folder.join("times")).env("CHAOS_TEMPLATES", folder.join("clusters"));
    command.env("CHAOS_WAIT_DIVISOR", WAIT_DIVISOR);
    if !is_root() {
        command.env("CHAOS_DUMPABLE", "1");
    }
    let mut outcome = if plan.tests.is_empty() { Ok(()) } else { run_nextest(&mut command) };
    let results = report::parse(&fs::read_to_string(folder.join("times")).unwrap_or_default());
    fs::write(folder.join("times.tsv"), report::table(&results))?;
    let mut counts = report::count(&plan.tests, &results);
    if filters.is_empty() && !options.slow {
        // nextest does not run examples in doc comments.
        let doctests =
            run_and_inspect(&mut cargo(&["test", "--workspace", "--doc", DEV_FEATURES]), |line| {
                counts.add(line);
            });
        outcome = outcome.and(doctests);
    }

    println!("\n{}", report::slowest(&results));
    println!("The times of all tests are in {}", folder.join("times.tsv").display());
    println!("{prepared:.0?} to install and build, {:.0?} in total", start.elapsed());
    for (tier, option) in [(Tier::Slow, "--slow"), (Tier::Full, "--full")] {
        let count = plan.left_out.values().filter(|other| **other == tier).count();
        if count > 0 {
            println!("{count} more tests run with `cargo xtask test {option}`");
        }
    }
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    let (text, passed) = report::conclude(counts, &plan.cannot_run, options.full || is_ci);
    println!("{text}");
    outcome?;
    if passed { Ok(()) } else { Err(Failure("tests failed, or none ran".into())) }
}

/// The tests to run or skip, and the environment that they need. Each test is identified by its
/// binary's name and its own name, separated by a space.
#[derive(Default)]
struct Plan {
    tests: BTreeSet<String>,
    variables: Variables,
    /// Maps each test that this machine cannot run to the reason.
    cannot_run: BTreeMap<String, String>,
    /// Maps each test that this run does not include to its tier.
    left_out: BTreeMap<String, Tier>,
    /// The Docker daemon for the container tests, if any are selected. Dropping it stops the
    /// daemon.
    engine: Option<Engine>,
}

impl Plan {
    /// Selects the tests that `options` include, and installs their tools.
    fn provide(tests: BTreeSet<String>, options: &Options) -> Self {
        let mut plan = Self::default();
        for test in tests {
            let tier = Tier::of(&test);
            if options.includes(tier) {
                plan.tests.insert(test);
            } else {
                plan.left_out.insert(test, tier);
            }
        }
        for requirement in REQUIREMENTS {
            let needs_it = |test: &String| requirement.applies_to(test);
            if !plan.tests.iter().any(needs_it) {
                continue;
            }
            match requirement.install(&mut plan.engine) {
                Ok(variables) => plan.variables.extend(variables),
                Err(Failure(why)) => {
                    let affected = plan.tests.extract_if(.., needs_it);
                    plan.cannot_run.extend(affected.map(|test| (test, why.clone())));
                }
            }
        }
        plan
    }

    /// Returns a nextest filter expression for exactly the tests to run. It lists the smaller set,
    /// because Linux limits one argument to 128 KiB.
    fn filterset(&self) -> String {
        let excluded: Vec<_> = self.left_out.keys().chain(self.cannot_run.keys()).collect();
        if self.tests.len() < excluded.len() {
            any_of(&self.tests)
        } else {
            format!("all() - ({})", any_of(excluded))
        }
    }
}

/// Returns a nextest filter expression that matches these tests.
fn any_of<'a>(tests: impl IntoIterator<Item = &'a String>) -> String {
    let names = tests.into_iter().filter_map(|name| name.split_once(' '));
    names.fold("none()".to_owned(), |set, (binary, test)| {
        format!("{set} | (binary_id(={binary}) & test(={test}))")
    })
}

fn nextest(subcommand: &str, filters: &[String]) -> Outcome<Command> {
    let mut command = program(tools::cargo_nextest()?, &["nextest", subcommand, "--workspace"]);
    command.args(["--tests", DEV_FEATURES, "--cargo-quiet"]).args(filters);
    Ok(command)
}

/// Runs nextest without printing its command line, which contains a very long test filter.
fn run_nextest(command: &mut Command) -> Outcome {
    let status = command.status()?;
    if status.success() { Ok(()) } else { Err(Failure(format!("cargo nextest failed: {status}"))) }
}

/// The tests that match the filters and are not marked `#[ignore]`.
fn list(filters: &[String]) -> Outcome<BTreeSet<String>> {
    let listed = read(nextest("list", filters)?.args(["--message-format", "json"]))?;
    let listed: Value = serde_json::from_str(&listed)
        .map_err(|error| Failure(format!("cargo nextest list: {error}")))?;
    let mut tests = BTreeSet::new();
    for (binary, suite) in listed["rust-suites"].as_object().into_iter().flatten() {
        let cases = suite["testcases"].as_object().into_iter().flatten();
        let matching = cases.filter(|(_, case)| case["filter-match"]["status"] == "matches");
        tests.extend(matching.map(|(test, _)| format!("{binary} {test}")));
    }
    Ok(tests)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_and_slow_runs_divide_the_tests_that_do_not_need_full() {
        for (full, slow, filters, expected) in [
            (false, false, vec![], [true, false, false]),
            (false, true, vec![], [false, true, false]),
            (false, false, vec!["name".to_owned()], [true, true, false]),
            (true, false, vec![], [true, true, true]),
        ] {
            let options = Options { full, slow, filters, nextest_arguments: Vec::new() };
            let included = [Tier::Default, Tier::Slow, Tier::Full].map(|it| options.includes(it));
            assert_eq!(included, expected, "{full} {slow} {:?}", options.filters);
        }
    }

    #[test]
    fn the_filter_selects_the_planned_tests() {
        let plan = |tests: &[&str], left_out: &[&str]| Plan {
            tests: tests.iter().map(|test| format!("bin {test}")).collect(),
            left_out: left_out.iter().map(|test| (format!("bin {test}"), Tier::Slow)).collect(),
            ..Plan::default()
        };
        let only_a = "none() | (binary_id(=bin) & test(=a))";
        assert_eq!(plan(&["a"], &["b", "c"]).filterset(), only_a);
        assert_eq!(plan(&["b", "c"], &["a"]).filterset(), format!("all() - ({only_a})"));
    }
}
