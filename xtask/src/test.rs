//! `test`: installs what the selected tests need, runs them with cargo-nextest, and reports the result.

mod report;
mod requirements;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use serde_json::Value;

pub(crate) use self::report::Counts;
use self::requirements::{REQUIREMENTS, Requirement, Tier, Variables};
use crate::build::{build_server, target_directory};
use crate::shell::{Failure, Outcome, cargo, program, read, run, run_seeing};
use crate::tools;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Add the tests that need root, containers, released programs or large third-party clients
    #[arg(long)]
    full: bool,
    /// Run only the tests whose names contain one of these
    filters: Vec<String>,
    /// Options for `cargo nextest run`, such as `--no-capture` or `--stress-count 20`
    #[arg(last = true)]
    nextest_options: Vec<String>,
}

pub(crate) fn test(options: &Options) -> Outcome {
    let start = Instant::now();
    tools::system_packages(&tools::TEST_PACKAGES)?;
    let nextest = Nextest { program: tools::cargo_nextest()?, filters: &options.filters };
    build_server("dev")?;
    let plan = plan(&nextest, options.full)?;
    // Building a released program replaces ours in the target directory. This puts it back.
    let server = build_server("dev")?;
    let prepared = start.elapsed();

    let folder = target_directory()?.join("test-run");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    let mut command = nextest.command("run", &plan.filterset);
    // Most tests of clusters wait for much of their time.
    let threads = 2 * std::thread::available_parallelism().map_or(1, usize::from);
    command.env("NEXTEST_TEST_THREADS", threads.to_string()).args(&options.nextest_options);
    command.envs(plan.variables).env("STRONGROOM_BIN", server);
    command.env("TEST_TIMES", folder.join("times")).env("CHAOS_TEMPLATES", folder.join("clusters"));
    let mut outcome = if plan.tests.is_empty() { Ok(()) } else { run(&mut command) };
    let results = report::parse(&fs::read_to_string(folder.join("times")).unwrap_or_default());
    fs::write(folder.join("times.tsv"), report::table(&results))?;
    let mut counts = report::count(&plan.tests, &results);
    if options.filters.is_empty() {
        // nextest does not run examples in doc comments.
        let doctests = run_seeing(&mut cargo(&["test", "--workspace", "--doc"]), |line| {
            counts.add(line);
        });
        outcome = outcome.and(doctests);
    }

    println!("\n{}", report::slowest(&results));
    println!("The times of all tests are in {}", folder.join("times.tsv").display());
    println!("{prepared:.0?} to install and build, {:.0?} in total", start.elapsed());
    if plan.only_in_full > 0 {
        println!("{} more tests run with `cargo xtask test --full`", plan.only_in_full);
    }
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    let (text, passed) = report::conclude(counts, &plan.cannot_run, options.full || is_ci);
    println!("{text}");
    outcome?;
    if passed { Ok(()) } else { Err(Failure("tests failed, or none ran".into())) }
}

/// Which tests run, and with what.
#[derive(Default)]
struct Plan {
    tests: BTreeSet<String>,
    /// The same tests in nextest's filter language.
    filterset: String,
    variables: Variables,
    /// The reason for each test that this machine cannot run.
    cannot_run: BTreeMap<String, String>,
    only_in_full: usize,
    /// Kept because the tests need it running.
    engine: Option<crate::engine::Engine>,
}

/// Installs only what the selected tests need.
fn plan(nextest: &Nextest<'_>, full: bool) -> Outcome<Plan> {
    let mut plan =
        Plan { tests: nextest.list("all()")?, filterset: "all()".into(), ..Plan::default() };
    for Requirement { tier, tests, provide } in REQUIREMENTS {
        let affected: Vec<_> = nextest.list(tests)?.intersection(&plan.tests).cloned().collect();
        if affected.is_empty() {
            continue;
        }
        if tier == Tier::Full && !full {
            plan.only_in_full += affected.len();
        } else {
            match provide(&mut plan.engine) {
                Ok(variables) => {
                    plan.variables.extend(variables);
                    continue;
                }
                Err(Failure(why)) => {
                    plan.cannot_run.extend(affected.iter().map(|test| (test.clone(), why.clone())));
                }
            }
        }
        plan.tests.retain(|test| !affected.contains(test));
        plan.filterset = format!("{} - ({tests})", plan.filterset);
    }
    Ok(plan)
}

struct Nextest<'a> {
    program: PathBuf,
    filters: &'a [String],
}

impl Nextest<'_> {
    fn command(&self, subcommand: &str, filterset: &str) -> Command {
        let mut command = program(&self.program, &["nextest", subcommand, "--workspace"]);
        // Only these targets are built already.
        command.args(["--tests", "--cargo-quiet", "--filterset", filterset]).args(self.filters);
        command
    }

    /// The tests that both the filterset and the user's filters match, each as `binary test`.
    fn list(&self, filterset: &str) -> Outcome<BTreeSet<String>> {
        let listed = read(self.command("list", filterset).args(["--message-format", "json"]))?;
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
}
