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

use self::by_scenario::ScenarioRunner;
use self::by_test::TestRunner;
use self::source::{Edit, SourceCopy};
use crate::shell::{Failure, Outcome, root};
use crate::test::table::{self, Table};

/// The environment variable that names the enabled bug.
const SWITCH: &str = "CHAOS_BUG";

/// How many bugs may need a scenario or test that CI does not always run.
const OUTSIDE_GATE_MAX: usize = 6;

/// The header of `xtask/bugs.toml` describes the fields.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Bug {
    edits: Vec<Edit>,
    scenario: Option<String>,
    #[serde(default)]
    checks: Vec<String>,
    test: Option<String>,
    outside_gate: Option<String>,
}

impl Bug {
    /// The bug's scenario, if one of `tests` runs it.
    fn scenario_in(&self, tests: &Table) -> Option<&str> {
        self.scenario.as_deref().filter(|scenario| table::scenario_row(tests, scenario).is_some())
    }

    /// The bug's test, if it is one of `tests`.
    fn test_in(&self, tests: &Table) -> Option<&str> {
        self.test.as_deref().filter(|test| tests.contains_key(*test))
    }
}

/// Checks that each named bug from `xtask/bugs.toml` is caught. Checks all bugs if `names` is empty.
/// With `gate_only`, it uses only the scenarios and tests that CI always runs.
pub(crate) fn find(names: &[String], gate_only: bool) -> Outcome {
    let mut bugs = load()?;
    if let Some(unknown) = names.iter().find(|name| !bugs.contains_key(*name)) {
        return Err(Failure(format!("xtask/bugs.toml has no bug named `{unknown}`")));
    }
    let table = table::load()?;
    validate(&bugs, &table)?;
    let tests = if gate_only { always_run_in_ci(&table) } else { table };
    let source = SourceCopy::new(&bugs)?;
    bugs.retain(|name, _| names.is_empty() || names.contains(name));

    let mut missed = BTreeMap::new();
    let mut record = |name: &str, evidence: Outcome<String>| match evidence {
        Ok(evidence) => println!("FIGURE {name} = {evidence}"),
        Err(failure) => {
            println!("{name} was not caught: {failure}");
            missed.insert(name.to_owned(), format!("{name}: {failure}"));
        }
    };
    if bugs.values().any(|bug| bug.scenario_in(&tests).is_some()) {
        let mut runner = ScenarioRunner::build(&source)?;
        for (name, bug) in &bugs {
            if let Some(scenario) = bug.scenario_in(&tests) {
                record(name, runner.catch(name, scenario, &bug.checks));
            }
        }
    }
    let needed = bugs.values().filter_map(|bug| bug.test_in(&tests));
    let needed: Table = needed.map(|test| (test.to_owned(), tests[test].clone())).collect();
    if !needed.is_empty() {
        let mut runner = TestRunner::build(&source, needed)?;
        for (name, bug) in &bugs {
            if let Some(test) = bug.test_in(&tests) {
                record(name, runner.catch(name, test));
            }
        }
    }

    let mut caught = bugs.len() - missed.len();
    for (name, bug) in &bugs {
        if gate_only && let Some(reason) = &bug.outside_gate {
            println!("NOT RUN: {name} needs a test outside the gate. {reason}");
            caught -= 1;
        }
    }
    println!("{caught} of {} bugs were caught", bugs.len());
    if missed.is_empty() {
        return Ok(());
    }
    let missed: Vec<_> = missed.into_values().collect();
    Err(Failure(format!("these bugs were not caught:\n{}", missed.join("\n"))))
}

fn always_run_in_ci(table: &Table) -> Table {
    table.clone().into_iter().filter(|(_, row)| row.tier.always_runs_in_ci()).collect()
}

/// Fails unless CI always runs a scenario or test of each bug, apart from a few declared exceptions.
fn validate(bugs: &BTreeMap<String, Bug>, table: &Table) -> Outcome {
    let gate = always_run_in_ci(table);
    for (name, bug) in bugs {
        let is_in_gate = bug.scenario_in(&gate).or(bug.test_in(&gate)).is_some();
        let problem = if (bug.scenario.is_none() && bug.test.is_none())
            || bug.scenario.is_none() != bug.checks.is_empty()
        {
            "must have `scenario` and `checks`, or `test`, or all three"
        } else if bug.scenario_in(table) != bug.scenario.as_deref()
            || bug.test_in(table) != bug.test.as_deref()
        {
            "names a scenario or test that has no row in xtask/tests.tsv"
        } else if !is_in_gate && bug.outside_gate.is_none() {
            "must have a scenario or test in the default or gate tier. If it loses no data or keys, \
             you can say why in `outside_gate` instead"
        } else if is_in_gate && bug.outside_gate.is_some() {
            "is caught by the gate, so it must not have `outside_gate`"
        } else {
            continue;
        };
        return Err(Failure(format!("xtask/bugs.toml: {name} {problem}")));
    }
    if bugs.values().filter(|bug| bug.outside_gate.is_some()).count() > OUTSIDE_GATE_MAX {
        let rule = format!("at most {OUTSIDE_GATE_MAX} bugs may have `outside_gate`");
        return Err(Failure(format!("xtask/bugs.toml: {rule}")));
    }
    Ok(())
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
    fn ci_always_runs_a_test_for_every_bug_that_is_not_excepted() {
        validate(&load().unwrap(), &table::load().unwrap()).unwrap();
    }

    #[test]
    fn bugs_cannot_leave_the_gate_unnoticed() {
        let table = table::parse("bin a gate 1 shared -\nbin b slow 1 shared -").unwrap();
        let check = |fields: &str, count: usize| {
            let bug = || toml::from_str(&format!("edits = []\n{fields}")).unwrap();
            validate(&(0..count).map(|number| (number.to_string(), bug())).collect(), &table)
        };
        let excepted = "test = 'bin b'\noutside_gate = 'reason'";
        check("test = 'bin a'", 7).unwrap();
        check(excepted, 6).unwrap();
        for (fields, expected) in [
            (excepted, "at most 6"),
            ("", "must have `scenario`"),
            ("test = 'bin b'", "default or gate tier"),
            ("test = 'bin c'", "has no row"),
            ("test = 'bin a'\nscenario = 'x'\nchecks = ['P1']", "has no row"),
            ("test = 'bin a'\noutside_gate = 'reason'", "must not have"),
        ] {
            let Failure(why) = check(fields, 7).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn every_guarantee_has_a_bug_that_only_its_check_may_catch() {
        let mut uncovered = vec!["P1", "P2", "P3", "P4", "P5", "P6", "P7", "digests"];
        for (name, bug) in load().unwrap() {
            if let Some(scenario) = bug.scenario {
                assert!(read_scenario(&scenario).is_some(), "{name}: no scenario {scenario}");
                uncovered.retain(|check| bug.checks != [*check]);
            }
        }
        assert!(uncovered.is_empty(), "{uncovered:?}");
    }
}
