//! `cargo xtask bugs`: checks that the chaos scenarios and the tests detect known bugs.
//!
//! It injects the bugs of `xtask/bugs.toml` into a copy of the source, each behind a switch, so
//! that they share one build and the real source has no injection points. A bug counts as caught if
//! its scenario or test passes without it and reports it when it is enabled.

mod by_scenario;
mod by_test;
mod source;

use std::collections::BTreeMap;
use std::fs;

use serde::Deserialize;

use self::by_scenario::ScenarioDetector;
use self::by_test::TestDetector;
use self::source::{Edit, SourceCopy};
use crate::shell::{Failure, Outcome, root};

/// The environment variable that names the enabled bug.
const SWITCH: &str = "CHAOS_BUG";

#[derive(Debug, Deserialize)]
struct Bug {
    edits: Vec<Edit>,
    #[serde(flatten)]
    detector: Detector,
}

/// The scenario or test that must catch a bug.
#[derive(Debug, Deserialize)]
#[serde(
    untagged,
    expecting = "a bug must have `scenario` and `checks`, or `test`, and no unknown fields"
)]
enum Detector {
    Scenario(ScenarioDetector),
    Test(TestDetector),
}

/// Checks that each named bug from `xtask/bugs.toml` is caught. Checks all bugs if `names` is empty.
pub(crate) fn find(names: &[String]) -> Outcome {
    let bugs = load()?;
    if let Some(unknown) = names.iter().find(|name| !bugs.contains_key(*name)) {
        return Err(Failure(format!("xtask/bugs.toml has no bug named `{unknown}`")));
    }
    let mut scenarios = Vec::new();
    let mut tests = Vec::new();
    for (name, bug) in bugs.iter().filter(|(name, _)| names.is_empty() || names.contains(name)) {
        match &bug.detector {
            Detector::Scenario(detector) => scenarios.push((name.as_str(), detector)),
            Detector::Test(detector) => tests.push((name.as_str(), detector)),
        }
    }
    let source = SourceCopy::new(&bugs)?;
    let mut missed = Vec::new();
    let mut record = |name: &str, evidence: Outcome<String>| match evidence {
        Ok(evidence) => println!("FIGURE {name} = {evidence}"),
        Err(failure) => {
            println!("{name} was not caught: {failure}");
            missed.push(format!("{name}: {failure}"));
        }
    };
    if !scenarios.is_empty() {
        let mut runner = by_scenario::ScenarioRunner::build(&source)?;
        for (name, detector) in scenarios {
            record(name, runner.catch(name, detector));
        }
    }
    if !tests.is_empty() {
        let mut runner = by_test::TestRunner::build(&source, tests.iter().map(|(_, test)| *test))?;
        for (name, detector) in tests {
            record(name, runner.catch(name, detector));
        }
    }
    if missed.is_empty() {
        Ok(())
    } else {
        Err(Failure(format!("these bugs were not caught:\n{}", missed.join("\n"))))
    }
}

fn load() -> Outcome<BTreeMap<String, Bug>> {
    toml::from_str(&fs::read_to_string(root().join("xtask/bugs.toml"))?)
        .map_err(|error| Failure(format!("xtask/bugs.toml: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::read_scenario;

    #[test]
    fn every_bug_can_be_injected_and_is_absent_from_the_real_source() {
        let bugs = load().unwrap();
        for (name, bug) in &bugs {
            for Edit { file, .. } in &bug.edits {
                let injected = String::from_utf8(source::with_bugs(file, &bugs).unwrap()).unwrap();
                assert!(injected.contains(name), "{name} has no switch in {file}");
                assert!(!fs::read_to_string(root().join(file)).unwrap().contains(SWITCH), "{file}");
            }
        }
    }

    #[test]
    fn every_guarantee_has_a_bug_that_only_its_check_may_catch() {
        let mut uncovered = vec!["P1", "P2", "P3", "P4", "P5", "P6", "P7", "digests"];
        for (name, bug) in load().unwrap() {
            if let Detector::Scenario(ScenarioDetector { scenario, checks }) = bug.detector {
                assert!(read_scenario(&scenario).is_some(), "{name}: no scenario {scenario}");
                uncovered.retain(|check| checks != [*check]);
            }
        }
        assert!(uncovered.is_empty(), "{uncovered:?}");
    }
}
