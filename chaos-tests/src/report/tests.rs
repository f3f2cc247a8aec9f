//! Tests of whole reports, and the example data that all report tests use.

use std::ops::Range;

use super::*;
use crate::history::{Action, History, ObservedResponse, Operation, Outcome};

pub(super) const MILLISECOND: Nanos = 1_000_000;

pub(super) fn success(millis: Range<u64>) -> Operation {
    let period = millis.start * MILLISECOND..millis.end * MILLISECOND;
    let outcome = Outcome::Ok(ObservedResponse::Used { version: 2 });
    Operation {
        client: 3,
        node: 1,
        ..Operation::new("orders", Action::Decrypt(2), period, outcome)
    }
}

pub(super) fn failure(millis: Range<u64>) -> Operation {
    Operation { outcome: Outcome::Refused("no_leader".into()), ..success(millis) }
}

pub(super) fn fault(millis: Range<u64>) -> FaultRecord {
    FaultRecord {
        kind: "kill".into(),
        category: FaultCategory::Process,
        description: "kill -9".into(),
        nodes: vec![0],
        hit_leader: true,
        planned: millis.start * MILLISECOND,
        started: millis.start * MILLISECOND,
        ended: millis.end * MILLISECOND,
        not_run: None,
        observations: Vec::new(),
    }
}

/// A report with one violation that consists of all `operations`, and `text` in every text field.
fn report(text: &str, operations: Vec<Operation>, faults: Vec<FaultRecord>) -> Report {
    let violation = Violation { message: text.into(), operations: operations.clone() };
    Report {
        verdict: Verdict::Violation,
        scenario: text.into(),
        description: text.into(),
        command: text.into(),
        run: Some(RunDetails {
            seed: u64::MAX,
            started_at: wire::Time(0),
            version: text.into(),
            nodes: 3,
            zones: vec![text.into(); 3],
            healed_at: 0,
        }),
        operations: operations.len(),
        checks: vec![
            CheckResult::new(Check::Revocation, text.into(), vec![violation]),
            CheckResult::inconclusive(Check::Coverage, text.into()),
        ],
        leaders: [(0, Some(0)), (1, None), (2, Some(0)), (3, Some(1))]
            .map(|(at, node)| LeaderChange { at, node })
            .into(),
        statistics: Statistics::new(&History(operations), &faults),
        faults,
    }
}

#[test]
fn text_from_users_never_becomes_markup_or_a_terminal_command() {
    let text = "\"><script>&\u{1b}[2J";
    let operation = Operation {
        key: text.into(),
        principal: Some(text.into()),
        outcome: Outcome::Refused(text.into()),
        ..success(0..10)
    };
    let injected = FaultRecord {
        kind: text.into(),
        description: text.into(),
        observations: vec![text.into()],
        ..fault(0..10)
    };
    let not_run = FaultRecord { not_run: Some(text.into()), ..injected.clone() };
    let report = report(text, vec![operation], vec![injected, not_run]);
    let page = page::render(&report).into_string();
    assert!(page.contains("&quot;&gt;&lt;script&gt;&amp;"));
    assert!(!page.contains("<script"));
    assert!(!report.to_string().contains('\u{1b}'));
}

#[test]
fn empty_and_implausible_histories_have_valid_coordinates() {
    for operations in [
        vec![],
        vec![success(0..0)],
        vec![failure(0..5)],
        vec![Operation { returned: 1, ..success(5..6) }],
        vec![Operation { returned: Nanos::MAX, ..success(0..1) }],
    ] {
        let run = report("text", operations.clone(), vec![fault(1..1)]);
        let stored = Report { run: None, ..report("text", operations.clone(), Vec::new()) };
        for page in [run, stored].map(|report| page::render(&report).into_string()) {
            // The name of a CSS variable would look like a negative number.
            let page = page.replace("--plot-width", "");
            for invalid in ["NaN", "inf", "=\"-"] {
                assert!(!page.contains(invalid), "{invalid} in the page for {operations:?}");
            }
        }
    }
}

#[test]
fn a_violation_shows_only_the_faults_that_overlap_its_operations() {
    let faults = [("before", 0..9), ("between", 21..22), ("throughout", 0..99), ("after", 41..50)]
        .map(|(name, millis)| FaultRecord { description: format!("[{name}]"), ..fault(millis) });
    let report = report("text", vec![success(10..20), success(30..40)], faults.to_vec());
    let drawing = violation::section(&report).into_string();
    assert_eq!(faults.map(|it| drawing.contains(&it.description)), [false, true, true, false]);
    let (before, wrong) = drawing.split_once("class=\"wrong\"").expect("a row is marked");
    assert!(before.contains("0:00.010000") && wrong.contains("0:00.030000"));
}

#[test]
fn the_saved_json_is_enough_to_draw_the_saved_page() {
    let run = report("text", vec![success(0..10)], vec![fault(2..4)]);
    for report in [Report { run: None, ..run.clone() }, run] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        report.save(dir.path()).expect("saved");
        let read = |name| fs::read_to_string(dir.path().join(name)).expect("a saved file");
        let loaded = serde_json::from_str(&read("report.json")).expect("valid JSON");
        assert_eq!(page::render(&loaded).into_string(), read("report.html"));
    }
}

#[test]
fn the_summary_lists_checks_violations_and_faults_not_run_before_the_verdict() {
    let not_run = FaultRecord { not_run: Some("needs root".into()), ..fault(0..0) };
    let faults = vec![fault(0..5), not_run.clone(), not_run];
    let report = report("text", vec![failure(1..2), success(61_000..61_005)], faults);
    let expected = "  P3        violation     text
  coverage  inconclusive  text

P3 (Nothing succeeds after a revocation), violation 1 of 1:
  text
    0:00.001000 to 0:00.002000  decrypt v2: no_leader (client 3, n2, key orders)
    1:01.000000 to 1:01.005000  decrypt v2: ok, v2 (client 3, n2, key orders)  <- wrong

Faults not run:
  kill (2 times): needs root

Repeat with: text

text: violation. 2 operations (1 failed) in 1 min 1 s, 1 fault, 1 leader change.";
    assert_eq!(report.to_string(), expected);
}
