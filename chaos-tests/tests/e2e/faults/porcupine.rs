//! Compares our linearizability checker with Porcupine, which has its own search and its own model
//! of a key (`chaos-tests/porcupine`). If they disagree about a key, one of them is wrong.

use std::collections::BTreeMap;
use std::process::Command;

use chaos_tests::checks::linearizability::{KeyVerdict, check_key};
use chaos_tests::history::{Action, History, ObservedResponse, Operation, Outcome, Phase};
use chaos_tests::random::Random;
use chaos_tests::requirements;
use serde::Deserialize;

/// Edits one key's operations, which are sorted by call time, to imitate a bug at the given index.
/// Returns `None` if the bug cannot affect that operation.
type Mutation = fn(&mut [Operation], usize) -> Option<()>;

const MUTATIONS: [(&str, Mutation); 7] = [
    ("stale-success", stale_success),
    ("stale-read", stale_read),
    ("lost-write", lost_write),
    ("lost-key", lost_key),
    ("early-destruction", early_destruction),
    ("double-rotation", double_rotation),
    ("applied-despite-error", applied_despite_error),
];

const MUTANTS_PER_MUTATION: usize = 150;

#[derive(Clone, Copy, Debug, Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum PorcupineVerdict {
    Ok,
    Illegal,
    Unknown,
}

#[test]
fn porcupine_agrees_on_real_and_mutated_histories() {
    let mut random = Random::new(Random::seed());
    let histories = ["leader-kill", "flaky-network", "revocation"].map(|scenario| {
        let output = super::scenarios::run(scenario);
        let history = History::load(&output.path().join("history.jsonl")).expect("a history");
        assert_eq!(count_agreed_violations(&history), 0, "{scenario}");
        history
    });
    let keys: Vec<_> = histories.iter().flat_map(|it| it.by_key().into_values()).collect();

    let mut legal = 0;
    for (name, mutation) in MUTATIONS {
        let mut mutants = History::default();
        for number in 0..MUTANTS_PER_MUTATION {
            let mutant = (0..100_000).find_map(|_| mutate(&keys, mutation, &mut random));
            let mutant = mutant.unwrap_or_else(|| panic!("{name} applies to no operation"));
            let rename = |operation| Operation { key: format!("{name}-{number}"), ..operation };
            mutants.0.extend(mutant.into_iter().map(rename));
        }
        let illegal = count_agreed_violations(&mutants);
        println!("{name}: both checkers reject {illegal} of {MUTANTS_PER_MUTATION} mutants");
        assert!(illegal >= MUTANTS_PER_MUTATION / 10, "{name} causes too few violations");
        legal += MUTANTS_PER_MUTATION - illegal;
    }
    // Only mutants that stay linearizable can expose a checker that is too strict.
    assert!(legal >= MUTATIONS.len() * MUTANTS_PER_MUTATION / 10, "only {legal} legal mutants");
}

/// Asserts that both checkers reach the same definite verdict on every key, and returns how many
/// keys are not linearizable.
fn count_agreed_violations(history: &History) -> usize {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("history.jsonl");
    history.save(&path).expect("the history is saved");
    let output = Command::new(requirements::tool("STRONGROOM_PORCUPINE")).arg(path).output();
    let output = output.expect("Porcupine starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let verdicts: BTreeMap<String, PorcupineVerdict> =
        serde_json::from_slice(&output.stdout).expect("a verdict for each key");

    let keys = history.by_key();
    assert!(verdicts.keys().eq(keys.keys()), "the checkers found different keys");
    let mut violations = 0;
    for (key, operations) in keys {
        match (check_key(&operations), verdicts[key]) {
            (KeyVerdict::Linearizable, PorcupineVerdict::Ok) => {}
            (KeyVerdict::Violation(_), PorcupineVerdict::Illegal) => violations += 1,
            (ours, theirs) => panic!(
                "key {key}: Porcupine says {theirs:?}, and our checker says {ours:?}. The history \
                 is in {}",
                folder.keep().display()
            ),
        }
    }
    violations
}

/// Copies a random key's operations and applies the mutation to a random one, if possible.
fn mutate(
    keys: &[Vec<&Operation>],
    mutation: Mutation,
    random: &mut Random,
) -> Option<Vec<Operation>> {
    let mut operations: Vec<_> = keys[random.index(keys.len())].iter().copied().cloned().collect();
    operations.sort_by_key(|operation| operation.called);
    let index = random.index(operations.len());
    mutation(&mut operations, index)?;
    // Writes with unknown outcomes are the hardest cases for a checker, but are rare because
    // clients retry. Add some just before the bug, where they may make its effect legal.
    let writes = operations[..index].iter_mut().rev().filter(|it| !it.action.is_read());
    let unknown = if random.percent(33) { 1 + random.index(3) } else { 0 };
    for write in writes.take(unknown) {
        write.outcome = Outcome::Unknown;
    }
    Some(operations)
}

/// A decryption that was denied succeeds instead.
fn stale_success(operations: &mut [Operation], index: usize) -> Option<()> {
    let Operation { action: Action::Decrypt(version), outcome, .. } = &mut operations[index] else {
        return None;
    };
    matches!(outcome, Outcome::Refused(code) if code == "wrong_state")
        .then(|| *outcome = Outcome::Ok(ObservedResponse::Used { version: *version }))
}

/// A read returns the result that it had before the key changed.
fn stale_read(operations: &mut [Operation], index: usize) -> Option<()> {
    let (read, earlier) = operations[..=index].split_last_mut()?;
    let stale = earlier.iter().rfind(|it| {
        it.action == read.action && it.outcome != read.outcome && !it.outcome.is_failure()
    })?;
    read.action.is_read().then(|| read.outcome = stale.outcome.clone())
}

/// A describe becomes an acknowledged write, whose effect no later operation sees.
fn lost_write(operations: &mut [Operation], index: usize) -> Option<()> {
    let Operation { action: action @ Action::Describe, outcome, .. } = &mut operations[index]
    else {
        return None;
    };
    let Outcome::Ok(ObservedResponse::Key { phase, .. }) = outcome else { return None };
    (*action, *phase) = match phase {
        Phase::Enabled => (Action::Disable, Phase::Disabled),
        Phase::Disabled => (Action::Enable, Phase::Enabled),
        Phase::DestructionScheduled => (Action::CancelDestruction, Phase::Disabled),
        Phase::Absent | Phase::Destroyed => return None,
    };
    Some(())
}

/// A request fails as if its key or key version had never been created.
fn lost_key(operations: &mut [Operation], index: usize) -> Option<()> {
    let Operation { action, outcome, .. } = &mut operations[index];
    let code =
        if let Action::Decrypt(2..) = action { "cryptographic_failure" } else { "not_found" };
    (*action != Action::Create).then(|| *outcome = Outcome::Refused(code.into()))
}

/// A key is destroyed before its waiting period ends, and no later request completes.
fn early_destruction(operations: &mut [Operation], index: usize) -> Option<()> {
    let (read, later) = operations[index..].split_first_mut()?;
    let Outcome::Ok(ObservedResponse::Key { phase, .. }) = &mut read.outcome else { return None };
    (read.action == Action::Describe).then(|| {
        *phase = Phase::Destroyed;
        for operation in later.iter_mut().filter(|it| it.called > read.returned) {
            operation.outcome = Outcome::Refused("no_leader".into());
        }
    })
}

/// A rotation is applied twice, so its version and all later versions are one higher.
fn double_rotation(operations: &mut [Operation], index: usize) -> Option<()> {
    let (Action::Rotate, &Outcome::Ok(ObservedResponse::Key { primary: skipped, .. })) =
        (operations[index].action, &operations[index].outcome)
    else {
        return None;
    };
    let renumber = |version: &mut u32| *version += u32::from(*version >= skipped);
    for Operation { action, outcome, .. } in operations {
        if let Action::Decrypt(version)
        | Action::EnableVersion(version)
        | Action::DisableVersion(version) = action
        {
            renumber(version);
        }
        if let Outcome::Ok(
            ObservedResponse::Key { primary: version, .. } | ObservedResponse::Used { version },
        ) = outcome
        {
            renumber(version);
        }
    }
    Some(())
}

/// A write takes effect, but its client is told that it failed.
fn applied_despite_error(operations: &mut [Operation], index: usize) -> Option<()> {
    let Operation { action, outcome, .. } = &mut operations[index];
    (!action.is_read() && matches!(outcome, Outcome::Ok(_)))
        .then(|| *outcome = Outcome::Refused("no_leader".into()))
}
