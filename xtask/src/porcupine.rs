//! Builds and runs `chaos-tests/porcupine`, the independent linearizability checker written in Go.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::build::target_directory;
use crate::shell::{Failure, Outcome, on_path, program, read, root, run};

const SOURCE: &str = "chaos-tests/porcupine";

/// Lints, tests and builds the checker, and returns the path of its executable.
pub(crate) fn build() -> Outcome<PathBuf> {
    if !on_path("go") {
        return Err(Failure("Porcupine needs Go 1.27 or later on the path".into()));
    }
    let unformatted = read(&mut program("gofmt", &["-l", SOURCE]))?;
    if !unformatted.is_empty() {
        return Err(Failure(format!("run `gofmt -w {SOURCE}` to format {unformatted}")));
    }
    run(&mut go(&["vet"]))?;
    run(&mut go(&["test", "."]))?;
    let executable = target_directory()?.join("porcupine");
    run(go(&["build", "-buildvcs=false", "-o"]).arg(&executable))?;
    Ok(executable)
}

fn go(arguments: &[&str]) -> Command {
    let mut command = program("go", arguments);
    command.current_dir(root().join(SOURCE)).env("GOTOOLCHAIN", "local");
    command
}

/// Checks the history in a chaos run's output folder with Porcupine, and returns how many keys are
/// not linearizable. Fails unless the run's own report agrees.
pub(crate) fn compare(executable: &Path, folder: &Path) -> Outcome<usize> {
    let invalid = |error| Failure(format!("{}: {error}", folder.display()));
    let verdicts = read(program(executable, &[]).arg(folder.join("history.jsonl")))?;
    let verdicts = serde_json::from_str(&verdicts).map_err(invalid)?;
    let report = serde_json::from_slice(&fs::read(folder.join("report.json"))?).map_err(invalid)?;
    agreed_violations(&verdicts, &report).ok_or_else(|| {
        let not_ok: BTreeMap<_, _> = verdicts.iter().filter(|(_, it)| **it != "ok").collect();
        Failure(format!(
            "Porcupine does not confirm check P1 in {}. Its verdicts other than ok are {not_ok:?}",
            folder.display()
        ))
    })
}

/// Returns the number of illegal keys if Porcupine's verdicts match the report. A report counts all
/// keys that are not linearizable, but names only the first few.
fn agreed_violations(verdicts: &BTreeMap<&str, &str>, report: &Value) -> Option<usize> {
    let check = report["checks"].as_array()?.iter().find(|check| check["id"] == "P1")?;
    let count = |verdict| verdicts.values().filter(|it| **it == verdict).count();
    let is_confirmed = |violation: &Value| {
        let key = violation["operations"][0]["key"].as_str();
        key.and_then(|key| verdicts.get(key)) == Some(&"illegal")
    };
    let agrees = count("unknown") == 0
        && check["verdict"] != "inconclusive"
        && check["violation_count"] == count("illegal")
        && check["violations"].as_array()?.iter().all(is_confirmed);
    agrees.then(|| count("illegal"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checkers_must_reject_the_same_keys() {
        let report = serde_json::json!({"checks": [
            {"id": "P1", "violation_count": 1, "violations": [{"operations": [{"key": "a"}]}]},
        ]});
        for (a, b, expected) in [
            ("illegal", "ok", Some(1)),
            ("ok", "ok", None),
            ("ok", "illegal", None),
            ("illegal", "illegal", None),
            ("illegal", "unknown", None),
        ] {
            let verdicts = [("a", a), ("b", b)].into();
            assert_eq!(agreed_violations(&verdicts, &report), expected, "{verdicts:?}");
        }
    }
}
