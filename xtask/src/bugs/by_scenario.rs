//! Checks that a chaos scenario reports a violation when an injected bug is enabled.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::SWITCH;
use super::source::{SERVER_ARGUMENTS, SourceCopy};
use crate::chaos::{ChaosReport, TOOL};
use crate::porcupine;
use crate::shell::{Failure, Outcome, program, run};
use crate::test::plan::SERVER_VARIABLES;

/// A fixed seed gives the runs with and without a bug the same fault schedule.
const SEED: &str = "1";

/// Runs chaos scenarios against the server that contains the bugs.
pub(super) struct ScenarioRunner {
    tool: PathBuf,
    server: PathBuf,
    porcupine: PathBuf,
    reports: PathBuf,
    passed_without_bug: BTreeSet<String>,
}

impl ScenarioRunner {
    /// Builds the chaos tool and the server, in the same profile as `cargo xtask chaos`.
    pub(super) fn build(source: &SourceCopy) -> Outcome<Self> {
        let porcupine = porcupine::build()?;
        let mut build = source.build_command();
        run(build.args(SERVER_ARGUMENTS).args(["--package=chaos-tests", "--bin", TOOL]))?;
        let tool = source.take_binary(TOOL)?;
        let server = source.take_binary("strongroom")?;
        let reports = source.target.join("bugs");
        Ok(Self { tool, server, porcupine, reports, passed_without_bug: BTreeSet::new() })
    }

    /// Returns which checks caught the bug, or an error if none of the expected checks did.
    pub(super) fn catch(
        &mut self,
        bug: &str,
        scenario: &str,
        checks: &[String],
    ) -> Outcome<String> {
        if !self.passed_without_bug.contains(scenario) {
            let out = self.reports.join(format!("no-bug-{scenario}"));
            let verdict = self.run(scenario, "", &out)?.verdict;
            if verdict != "passed" {
                let out = out.display();
                return Err(Failure(format!("without a bug, the verdict is {verdict}: see {out}")));
            }
            self.passed_without_bug.insert(scenario.to_owned());
        }
        let out = self.reports.join(bug);
        let violations = self.run(scenario, bug, &out)?.violations(checks);
        if violations.is_empty() {
            let checks = checks.join(" or ");
            let out = out.display();
            return Err(Failure(format!("{scenario} reports no violation of {checks}: see {out}")));
        }
        Ok(format!("caught by {scenario}, violations: {}", violations.join(", ")))
    }

    /// Runs the scenario with `bug` enabled, and keeps its output in the folder `out`. Fails unless
    /// Porcupine agrees with the linearizability check.
    fn run(&self, scenario: &str, bug: &str, out: &Path) -> Outcome<ChaosReport> {
        println!("Running {scenario} into {}", out.display());
        // If the tool crashes, the report of an earlier run must not be taken for its result.
        if out.exists() {
            fs::remove_dir_all(out)?;
        }
        fs::create_dir_all(out)?;
        let log_path = out.with_extension("log");
        let log = File::create(&log_path)?;
        let file = format!("chaos-tests/scenarios/{scenario}.toml");
        let mut tool = program(&self.tool, &[&file, "--seed", SEED, "--binary"]);
        tool.arg(&self.server).arg("--out").arg(out).env(SWITCH, bug).envs(SERVER_VARIABLES);
        let status = tool.stdout(log.try_clone()?).stderr(log).status()?;
        let report = ChaosReport::load(out).map_err(|failure| {
            Failure(format!("{failure}\n{TOOL} ended with {status}: see {}", log_path.display()))
        })?;
        porcupine::compare(&self.porcupine, out)?;
        Ok(report)
    }
}
