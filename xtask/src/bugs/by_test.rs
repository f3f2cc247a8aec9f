//! Checks that a test fails when an injected bug is enabled.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::SWITCH;
use super::source::{SERVER_ARGUMENTS, SourceCopy};
use crate::shell::{Failure, Outcome, program, run_and_capture};
use crate::test::plan::Plan;
use crate::test::table::{Table, split_name};

/// Runs the tests of the source copy that contains the bugs.
pub(super) struct TestRunner {
    /// The test binaries, by nextest's id.
    binaries: BTreeMap<String, TestBinary>,
    plan: Plan,
    passed_without_bug: BTreeSet<String>,
}

struct TestBinary {
    path: PathBuf,
    package_folder: PathBuf,
}

impl TestRunner {
    /// Builds and installs what these tests need.
    pub(super) fn build(source: &SourceCopy, tests: Table) -> Outcome<Self> {
        let packages: BTreeSet<_> =
            tests.keys().filter_map(|test| test.split([' ', ':']).next()).collect();
        let mut build = source.build_command();
        build.args(["--message-format=json-render-diagnostics", "--tests"]).args(SERVER_ARGUMENTS);
        build.args(packages.iter().map(|package| format!("--package={package}")));
        let mut plan = Plan::provide(tests);
        let mut binaries = BTreeMap::new();
        run_and_capture(&mut build, |line| binaries.extend(test_binary(line)))?;
        plan.variables.push(("STRONGROOM_BIN".into(), source.take_binary("strongroom")?.into()));
        Ok(Self { binaries, plan, passed_without_bug: BTreeSet::new() })
    }

    /// Returns where the test fails with the bug, or an error if it does not catch the bug.
    pub(super) fn catch(&mut self, bug: &str, test: &str) -> Outcome<String> {
        if let Some(why) = self.plan.cannot_run.get(test) {
            return Err(Failure(format!("{test} cannot run: {why}")));
        }
        if !self.passed_without_bug.contains(test) {
            if let Some(location) = self.run(test, "")? {
                return Err(Failure(format!("{test} fails without a bug, at {location}")));
            }
            self.passed_without_bug.insert(test.to_owned());
        }
        let evidence = self.run(test, bug)?.map(|location| format!("caught at {location}"));
        evidence.ok_or_else(|| Failure(format!("{test} passes or does not exist")))
    }

    /// Runs the test with `bug` enabled. Returns the location of the panic if the test fails.
    fn run(&self, test: &str, bug: &str) -> Outcome<Option<String>> {
        let (id, name) = split_name(test);
        let binary = self.binaries.get(id);
        let binary = binary.ok_or_else(|| Failure(format!("cargo built no test binary {id}")))?;
        let mut test = program(&binary.path, &["--exact", name]);
        test.current_dir(&binary.package_folder).envs(self.plan.variables.clone());
        let output = test.env(SWITCH, bug).output()?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let location = stdout.split_once("panicked at ").and_then(|(_, rest)| rest.lines().next());
        let location = location.unwrap_or("?").trim_end_matches(':');
        Ok((!output.status.success()).then(|| location.to_owned()))
    }
}

/// If this line of cargo's JSON output reports a test binary, returns it with nextest's id for it.
fn test_binary(line: &str) -> Option<(String, TestBinary)> {
    let artifact: Value = serde_json::from_str(line).ok()?;
    let path = artifact["executable"].as_str().filter(|_| artifact["profile"]["test"] == true)?;
    let manifest_path = Path::new(artifact["manifest_path"].as_str()?);
    let manifest: toml::Table = toml::from_str(&fs::read_to_string(manifest_path).ok()?).ok()?;
    let package = manifest.get("package")?.get("name")?.as_str()?;
    let target = artifact["target"]["name"].as_str()?;
    let id = match artifact["target"]["kind"][0].as_str()? {
        "test" => format!("{package}::{target}"),
        "bin" => format!("{package}::bin/{target}"),
        _ => package.to_owned(),
    };
    Some((id, TestBinary { path: path.into(), package_folder: manifest_path.parent()?.into() }))
}
