//! Checks that a test fails when an injected bug is enabled.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;

use super::SWITCH;
use super::source::{SERVER_ARGUMENTS, SourceCopy};
use crate::shell::{Failure, Outcome, program, run_and_capture};
use crate::tools;

const E2E_PACKAGE: &str = "chaos-tests";

/// The test that must catch a bug. The header of `xtask/bugs.toml` describes the fields.
#[derive(Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd)]
#[serde(deny_unknown_fields)]
pub(super) struct TestDetector {
    test: String,
    package: Option<String>,
    #[serde(default)]
    sizes: BTreeMap<String, String>,
}

impl TestDetector {
    fn package(&self) -> &str {
        self.package.as_deref().unwrap_or(E2E_PACKAGE)
    }
}

/// Runs the tests of the source copy that contains the bugs.
pub(super) struct TestRunner<'a> {
    source: &'a SourceCopy,
    /// Each package's test binary, by package folder.
    binaries: BTreeMap<PathBuf, PathBuf>,
    environment: Vec<(&'static str, PathBuf)>,
    passed_without_bug: BTreeSet<&'a TestDetector>,
}

impl<'a> TestRunner<'a> {
    /// Builds and installs what these tests need.
    pub(super) fn build(
        source: &'a SourceCopy,
        tests: impl Iterator<Item = &'a TestDetector>,
    ) -> Outcome<Self> {
        let packages: BTreeSet<_> = tests.map(TestDetector::package).collect();
        let mut binaries = BTreeMap::new();
        let mut environment = Vec::new();
        let mut build = source.build_command();
        build.arg("--message-format=json-render-diagnostics").arg("--tests");
        for folder in &packages {
            build.arg(format!("--package={}", package_name(&source.folder.join(folder))?));
        }
        let needs_server = packages.contains(E2E_PACKAGE);
        if needs_server {
            tools::system_packages(&tools::TEST_PACKAGES)?;
            environment.extend(tools::audit_readers()?);
            environment.push(tools::protocol_python()?);
            build.args(SERVER_ARGUMENTS);
        }
        run_and_capture(&mut build, |line| binaries.extend(test_binary(line)))?;
        if needs_server {
            environment.push(("STRONGROOM_BIN", source.take_binary("strongroom")?));
        }
        Ok(Self { source, binaries, environment, passed_without_bug: BTreeSet::new() })
    }

    /// Returns where the test fails with the bug, or an error if it does not catch the bug.
    pub(super) fn catch(&mut self, bug: &str, detector: &'a TestDetector) -> Outcome<String> {
        let test = &detector.test;
        if !self.passed_without_bug.contains(detector) {
            if let Some(location) = self.run(detector, "")? {
                return Err(Failure(format!("{test} fails without a bug, at {location}")));
            }
            self.passed_without_bug.insert(detector);
        }
        let evidence = self.run(detector, bug)?.map(|location| format!("caught at {location}"));
        evidence.ok_or_else(|| Failure(format!("{test} passes or does not exist")))
    }

    /// Runs the test with `bug` enabled. Returns the location of the panic if the test fails.
    fn run(&self, detector: &TestDetector, bug: &str) -> Outcome<Option<String>> {
        let folder = self.source.folder.join(detector.package());
        let mut test = program(&self.binaries[&folder], &["--exact", &detector.test]);
        test.current_dir(folder).envs(&detector.sizes).envs(self.environment.clone());
        let output = test.env(SWITCH, bug).output()?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let location = stdout.split_once("panicked at ").and_then(|(_, rest)| rest.lines().next());
        let location = location.unwrap_or("?").trim_end_matches(':');
        Ok((!output.status.success()).then(|| location.to_owned()))
    }
}

/// Returns the name of the package in `folder`, which may differ from the folder's name.
fn package_name(folder: &Path) -> Outcome<String> {
    let path = folder.join("Cargo.toml");
    let manifest: Option<toml::Table> = toml::from_str(&fs::read_to_string(&path)?).ok();
    let name = manifest.as_ref().and_then(|it| it.get("package")?.get("name")?.as_str());
    name.map(str::to_owned).ok_or_else(|| Failure(format!("{} names no package", path.display())))
}

/// If this line of cargo's JSON output reports a package's main test binary, returns the package's
/// folder and the binary.
fn test_binary(line: &str) -> Option<(PathBuf, PathBuf)> {
    let artifact: Value = serde_json::from_str(line).ok()?;
    let folder = Path::new(artifact["manifest_path"].as_str()?).parent()?;
    let target = &artifact["target"];
    let binary = artifact["executable"].as_str()?;
    let is_main = if folder.ends_with(E2E_PACKAGE) {
        target["name"] == "cluster"
    } else {
        target["kind"][0] == "lib"
    };
    is_main.then(|| (folder.to_owned(), binary.into()))
}
