//! `cargo xtask chaos`: builds the chaos tool and the server, and then runs the tool.
//!
//! The tool parses and validates the arguments. This module reads them only to decide what to
//! build.

mod report;

use std::ffi::OsString;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

pub(crate) use self::report::ChaosReport;
use crate::build::{Profile, target_directory};
use crate::released::{self, V0_5};
use crate::shell::{Outcome, cargo, root, run};
use crate::tools;

/// The name of the chaos tool's binary.
pub(crate) const TOOL: &str = "strongroom-chaos";
/// The tool's exit code for a run without a conclusion. Exit code 1 would report a violation.
const INCONCLUSIVE: u8 = 2;

/// Replaces this process with the chaos tool. Returns only if the tool cannot be built or started.
pub(crate) fn chaos(arguments: &[OsString]) -> ExitCode {
    let plan = BuildPlan::new(arguments);
    let profile =
        if plan.scenario.as_deref() == Some("soak") { Profile::Release } else { Profile::Dev };
    match prepare(&plan, profile) {
        Ok(mut tool) => eprintln!("xtask: {TOOL}: {}", tool.args(arguments).exec()),
        Err(failure) => eprintln!("xtask: {failure}"),
    }
    ExitCode::from(INCONCLUSIVE)
}

/// Returns the command that runs a built-in scenario against a server of this profile.
pub(crate) fn built_in_run(scenario: &str, profile: Profile) -> Outcome<Command> {
    let mut tool = prepare(&BuildPlan::new(&[scenario.into()]), profile)?;
    tool.arg(scenario);
    Ok(tool)
}

/// The arguments of the chaos tool that affect the build.
#[derive(Debug)]
struct BuildPlan {
    /// The name or file of the scenario, or `None` if the command starts no cluster.
    scenario: Option<String>,
    has_binary: bool,
    has_previous_binary: bool,
}

impl BuildPlan {
    fn new(arguments: &[OsString]) -> Self {
        let mut plan =
            Self { scenario: Some("quick".into()), has_binary: false, has_previous_binary: false };
        let mut words = arguments.iter().map(|word| word.to_string_lossy().into_owned());
        while let Some(word) = words.next() {
            if ["list", "check", "help", "--help", "-h", "--version", "-V"].contains(&&*word) {
                return Self { scenario: None, ..plan };
            }
            let Some(option) = word.strip_prefix("--") else {
                plan.scenario = Some(word);
                continue;
            };
            // All remaining options of the tool take a value.
            let (name, value) = match option.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (option, words.next()),
            };
            match name {
                "profile" => plan.scenario = value,
                "binary" => plan.has_binary = true,
                "previous-binary" => plan.has_previous_binary = true,
                _ => {}
            }
        }
        plan
    }
}

/// Builds and installs what the run needs, and returns the command that starts the tool.
fn prepare(plan: &BuildPlan, profile: Profile) -> Outcome<Command> {
    let scenario = plan.scenario.as_deref().and_then(read_scenario);
    let mentions = |word: &str| scenario.as_deref().is_some_and(|text| has_string(text, word));
    let (folder, build_option) = profile.folder_and_option();
    let binaries = target_directory()?.join(folder);
    let mut tool = Command::new(binaries.join(TOOL));

    if mentions("softhsm")
        && let Err(failure) = tools::system_packages(&[("softhsm2", "softhsm2-util")])
    {
        eprintln!("warning: continuing without SoftHSM: {failure}");
    }
    if mentions("signing_token_outage")
        && let Err(failure) = tools::system_packages(&[tools::SOFTHSM, tools::OPENSC])
    {
        eprintln!("warning: continuing without a signing token: {failure}");
    }
    tool.envs(scenario.as_deref().map(bucket_server).transpose()?.flatten());
    // Build the previous release first, because that overwrites the server in the target directory.
    if mentions("upgrade") && !plan.has_previous_binary {
        let previous = released::build(V0_5).inspect_err(|failure| {
            eprintln!("warning: continuing without the previous release: {failure}");
        });
        tool.envs(previous);
    }

    // Selecting the whole workspace gives every crate the features that it has in `cargo dev` or in
    // the benchmarks, so that they share their compiled crates.
    let mut build = cargo(&["build", "--locked", "--workspace"]);
    build.args([build_option, "--bin", TOOL]);
    tool.env("STRONGROOM_BIN", binaries.join("strongroom"));
    if scenario.is_some() && !plan.has_binary {
        build.args(["--bin", "strongroom"]);
    }
    run(&mut build)?;
    Ok(tool)
}

/// Installs SeaweedFS if the scenario with this text needs it, and returns its variable.
fn bucket_server(scenario: &str) -> Outcome<Option<(&'static str, PathBuf)>> {
    scenario.contains("total_loss").then(tools::seaweedfs).transpose()
}

/// Returns the text of a built-in scenario or of a scenario file, if it exists.
pub(crate) fn read_scenario(name: &str) -> Option<String> {
    let built_in = root().join(format!("chaos-tests/scenarios/{name}.toml"));
    fs::read_to_string(built_in).or_else(|_| fs::read_to_string(name)).ok()
}

/// Whether the TOML text contains `word` as a complete string.
fn has_string(text: &str, word: &str) -> bool {
    ['"', '\''].iter().any(|quote| text.contains(&format!("{quote}{word}{quote}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plan_tells_scenarios_from_option_values() {
        let table = [
            ("", Some("quick"), false, false),
            ("--seed 7 partitions", Some("partitions"), false, false),
            ("--out list --minutes=1 a=b.toml", Some("a=b.toml"), false, false),
            ("--profile soak --binary ./server", Some("soak"), true, false),
            ("--profile=soak --previous-binary=old", Some("soak"), false, true),
            ("soak --help", None, false, false),
            ("check soak", None, false, false),
            ("list", None, false, false),
        ];
        for (line, scenario, has_binary, has_previous_binary) in table {
            let plan = BuildPlan::new(&line.split_whitespace().map(Into::into).collect::<Vec<_>>());
            let actual = (plan.scenario.as_deref(), plan.has_binary, plan.has_previous_binary);
            assert_eq!(actual, (scenario, has_binary, has_previous_binary), "{line}");
        }
    }

    #[test]
    fn the_default_run_installs_nothing() {
        let quick = read_scenario("quick").unwrap();
        assert!(!has_string(&quick, "softhsm") && !has_string(&quick, "upgrade"));
        assert!(has_string(&read_scenario("hsm-faults").unwrap(), "softhsm"));
        assert!(has_string(&read_scenario("rolling-upgrade").unwrap(), "upgrade"));
    }
}
