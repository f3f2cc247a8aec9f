//! Edits a history and a log that agree, and checks which violation each edit causes.

use merkle_log::{AuditActor, KeyUse, Leaf, Outcome as RecordOutcome};

use super::comparison::audit_action;
use super::*;
use crate::checks::Verdict;
use crate::history::Action::{
    Disable, DisableVersion, Enable, EnableVersion, Encrypt, RevokeBinding, RevokeToken, Rotate,
    ScheduleDestruction,
};
use crate::history::ObservedResponse;

type Edit = fn(&mut Vec<Operation>, &mut Vec<Leaf>);

fn success((index, &action): (u8, &Action)) -> (Operation, Leaf) {
    let (response, recorded) = if action == Encrypt {
        (ObservedResponse::Used { version: 1 }, RecordOutcome::Released)
    } else {
        (ObservedResponse::Done, RecordOutcome::Done)
    };
    let operation = serde_json::json!({
        "client": 0, "node": 0, "key": "k", "action": action, "outcome": Outcome::Ok(response),
        "called": index, "returned": index, "receipt": index, "principal": "p",
    });
    let mut leaf = Leaf {
        action: audit_action(action).into(),
        who: AuditActor::Token([7; 16]),
        keys: vec![KeyUse { id: Some([1; 16]), name: "k".into(), version: 1, ..KeyUse::default() }],
        details: vec![("token".into(), hex::encode([7; 16]))],
        ..Leaf::default()
    };
    (leaf.stamp.operation, leaf.stamp.outcome) = ([index; 16], recorded);
    (serde_json::from_value(operation).unwrap(), leaf)
}

/// An empty `expected` means that the check must pass.
#[track_caller]
fn assert_finds(expected: &str, actions: &[Action], edit: Edit) {
    let (mut operations, mut log) = (0..).zip(actions).map(success).unzip();
    edit(&mut operations, &mut log);
    let history = History(operations);
    let mut comparison = LogComparison::new(&history);
    for leaf in &log {
        comparison.push(leaf);
    }
    let result = comparison.finish();
    assert_eq!(result.verdict == Verdict::Passed, expected.is_empty(), "{result:?}");
    assert!(format!("{:?}", result.violations).contains(expected), "{expected}: {result:?}");
}

#[test]
fn every_kind_of_mismatch_is_detected() {
    let cases: [(&str, Edit); 12] = [
        ("", |_, _| {}),
        ("no receipt", |history, _| history[1].receipt = None),
        ("share", |history, _| history[1].receipt = Some(0)),
        ("later operation", |history, _| history[0].called = 5),
        ("ends before", |_, log| log.truncate(1)),
        ("twice", |_, log| log.push(log[0].clone())),
        ("marked as lost", |_, log| log[1].lost = vec![0]),
        ("not match", |_, log| log[1].keys[0].version = 2),
        ("not match", |_, log| log[1].keys.clear()),
        ("not match", |_, log| log[1].action = "decrypt".into()),
        ("not match", |_, log| log[1].stamp.outcome = RecordOutcome::Superseded),
        ("not match", |history, _| history[1].outcome = Outcome::Refused("wrong_state".into())),
    ];
    for (expected, edit) in cases {
        assert_finds(expected, &[Encrypt, Encrypt], edit);
    }
}

#[test]
fn a_certificate_needs_the_record_of_its_issuance() {
    let (operation, first) = success((0, &Encrypt));
    let history = History(vec![operation]);
    for (action, serial, expected) in [
        ("issue_certificate", "01", Verdict::Passed),
        ("issue_certificate", "02", Verdict::Violation),
        ("revoke_issued", "01", Verdict::Violation),
    ] {
        let details = vec![("serial".into(), serial.into())];
        let mut record = Leaf { action: action.into(), details, ..Leaf::default() };
        record.stamp.outcome = RecordOutcome::Done;
        let mut comparison = LogComparison::new(&history);
        comparison.unrecorded_serials.insert("01");
        comparison.push(&first);
        comparison.push(&record);
        assert_eq!(comparison.finish().verdict, expected, "{action} {serial}");
    }
}

#[test]
fn a_retry_takes_effect_once() {
    assert_finds("", &[Encrypt, Encrypt], |history, log| {
        history.remove(0);
        log[1] = Leaf { again: Some(0), ..log[0].clone() };
    });
    assert_finds("", &[Rotate, Rotate], |history, log| {
        history.remove(0);
        (history[0].attempts, log[1].stamp.outcome) = (2, RecordOutcome::Replayed);
    });
    assert_finds("on k is 0", &[Rotate], |history, log| {
        (history[0].attempts, log[0].stamp.outcome) = (2, RecordOutcome::Replayed);
    });
    assert_finds("on k is 2", &[Rotate, Rotate], |history, _| history.truncate(1));
    assert_finds("", &[Rotate, Rotate], |history, _| history[0].outcome = Outcome::Unknown);
}

#[test]
fn a_failure_or_denial_is_recorded_once() {
    fn refuse(history: &mut [Operation], log: &mut [Leaf], code: &str, recorded: RecordOutcome) {
        history[0].outcome = Outcome::Refused(code.into());
        (log[0].stamp.outcome, log[0].stamp.attempt, log[0].reason) = (recorded, 1, code.into());
    }
    let cases: [(&str, Edit); 5] = [
        ("", |history, log| refuse(history, log, "forbidden", RecordOutcome::Denied)),
        ("not match", |history, log| refuse(history, log, "forbidden", RecordOutcome::Noted)),
        ("two unrelated records", |history, log| {
            refuse(history, log, "cryptographic_failure", RecordOutcome::Failed);
            log.push(log[0].clone());
        }),
        ("marked as lost", |history, log| {
            refuse(history, log, "forbidden", RecordOutcome::Denied);
            log.push(Leaf { again: Some(0), ..log[0].clone() });
        }),
        ("", |history, log| {
            refuse(history, log, "forbidden", RecordOutcome::Denied);
            log.push(Leaf { again: Some(0), ..log[0].clone() });
            history[0].receipt = Some(1);
        }),
    ];
    for (expected, edit) in cases {
        assert_finds(expected, &[Encrypt], edit);
    }
}

#[test]
fn no_use_is_released_while_revoked() {
    for revocation in [Disable, DisableVersion(1), ScheduleDestruction, RevokeToken] {
        assert_finds("revocation", &[revocation, Encrypt], |history, _| history.clear());
        assert_finds("", &[Encrypt, revocation], |_, _| {});
    }
    assert_finds("revocation", &[RevokeBinding, Encrypt], |_, _| {});
    assert_finds("", &[Disable, Enable, DisableVersion(1), EnableVersion(1), Encrypt], |_, _| {});
    assert_finds("", &[DisableVersion(2), Encrypt], |_, log| log[0].keys[0].version = 2);
}

#[test]
fn receipts_alone_show_a_use_that_overlaps_and_follows_a_loss_of_access() {
    for (actions, verdict) in [
        ([Encrypt, RevokeBinding], Verdict::Passed),
        ([RevokeBinding, Encrypt], Verdict::Violation),
    ] {
        let overlapping = |it| Operation { called: 0, returned: 9, ..success(it).0 };
        let history = History((0..).zip(&actions).map(overlapping).collect());
        assert_eq!(check_receipts(&history).verdict, verdict, "{actions:?}");
    }
}

#[test]
fn missing_evidence_is_inconclusive() {
    assert_eq!(check_receipts(&History::default()).verdict, Verdict::Inconclusive);
    let history = History(vec![success((0, &Encrypt)).0]);
    assert_eq!(
        LogComparison::new(&history).abandon("pruned".into()).verdict,
        Verdict::Inconclusive
    );
}

#[test]
fn an_operation_has_at_most_one_record_of_a_failure() {
    for (failures, verdict) in [(1, Verdict::Passed), (2, Verdict::Violation)] {
        let (operation, mut leaf) = success((0, &Encrypt));
        let history = History(vec![operation]);
        let mut comparison = LogComparison::new(&history);
        comparison.push(&leaf);
        leaf.stamp.outcome = RecordOutcome::Denied;
        leaf.stamp.attempt = 1;
        for term in 1..=failures {
            leaf.stamp.term = term;
            comparison.push(&leaf);
        }
        assert_eq!(comparison.finish().verdict, verdict);
    }
}
