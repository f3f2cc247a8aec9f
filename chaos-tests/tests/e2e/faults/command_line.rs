//! Tests the chaos tool's output files, exit codes and `check` command.

use std::fs;

use chaos_tests::history::{Action, History, ObservedResponse, Outcome};
use chaos_tests::joining_node::output_text;
use serde_json::Value;

use super::scenarios::{chaos, run};

#[test]
fn check_rejects_a_denied_decryption_that_was_edited_into_a_success() {
    let out = run("paused-leader");
    for name in ["history.edn", "report.html", "report.json", "n1.log", "n3.log"] {
        assert!(fs::metadata(out.path().join(name)).unwrap().len() > 0, "{name}");
    }
    let path = out.path().join("history.jsonl");
    let check = || chaos().arg("check").arg(&path).output().unwrap();
    assert_eq!(check().status.code(), Some(0));

    // The scenario disables its probe keys and never enables them again.
    let mut history = History::load(&path).unwrap();
    let denied = history.0.iter_mut().find(|it| {
        it.key.starts_with("probe-")
            && it.action == Action::Decrypt(1)
            && it.outcome == Outcome::Refused("wrong_state".into())
    });
    let denied = denied.unwrap();
    denied.outcome = Outcome::Ok(ObservedResponse::Used { version: 1 });
    let key = denied.key.clone();
    history.save(&path).unwrap();
    let output = check();
    assert_eq!(output.status.code(), Some(1));
    assert!(output_text(&output).contains(&key), "{}", output_text(&output));
}

#[test]
fn a_fault_that_cannot_run_makes_the_run_inconclusive() {
    let out = tempfile::tempdir().unwrap();
    let file = out.path().join("mine.toml");
    fs::write(&file, "[[nemesis]]\nfaults = [{ kind = 'partition' }]").unwrap();
    let status = chaos().arg(file).args(["--nodes", "1", "--out"]).arg(out.path()).status();
    assert_eq!(status.unwrap().code(), Some(2));
    let report = fs::read(out.path().join("report.json")).unwrap();
    let report: Value = serde_json::from_slice(&report).unwrap();
    assert_eq!(report["verdict"], "inconclusive");
    assert_eq!(report["faults"][0]["not_run"], "needs at least 2 nodes");
}
