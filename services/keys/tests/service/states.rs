//! Tests that each key lifecycle state allows exactly the operations that the table in
//! `model_types::lifecycle` specifies.

use gateway::{ClusterSettingsPatch, NewKey, requests};
use model::{Edit, KeyPatch, KeySettingsPatch, LifecyclePatch};
use model_types::Operation::{
    self, Activate, CancelDestruction, Compromise, Deactivate, Disable, Enable, Process, Protect,
    Rotate, ScheduleDestruction, ShowPublicKey, Suspend,
};
use model_types::{Algorithm, Origin, Purpose, Span, State, StateRule};
use service_fixture::{Caller, Outcome, TestNode, for_each_seed, key_name, new_key};

use crate::support::{DAY, KeyRequests, start_node};
use crate::uses::{process, protect};

const TRANSITIONS: [Operation; 8] = [
    Activate,
    Suspend,
    Enable,
    Disable,
    Deactivate,
    Compromise,
    ScheduleDestruction,
    CancelDestruction,
];

/// The expected result of an operation, which succeeds only if all of `states` allow it.
fn expected(states: &[State], operation: Operation, accepts_compromised: bool) -> &'static str {
    let allows = |state: &State| match state.rule(operation) {
        StateRule::Allowed => true,
        StateRule::IfAccepted => accepts_compromised,
        StateRule::Denied => false,
    };
    if states.iter().all(allows) { "ok" } else { "wrong_state" }
}

fn check_operations(
    root: &Caller<'_>,
    key: &model::Key,
    protected: &gateway::OperationResult,
    states: &[State],
) {
    let case = format!("{} in {states:?}", key.name);
    assert_eq!(protect(root, key).code(), expected(states, Protect, false), "{case}");
    for accepts in [false, true] {
        let Some(result) = process(root, key, protected, accepts) else { break };
        assert_eq!(result.code(), expected(states, Process, accepts), "{case}");
        if let Ok(output) = result {
            assert_eq!(output.is_compromised, states.contains(&State::Compromised), "{case}");
        }
    }
    let public_key = root.send(&requests::ShowPublicKey { name: key.name.clone(), version: None });
    if key.algorithm.has_public_key() {
        assert_eq!(public_key.code(), expected(states, ShowPublicKey, false), "{case}");
    } else {
        public_key.assert_code("unsupported_for_key");
    }
}

#[test]
fn every_algorithm_and_purpose_follows_the_table_in_every_state() {
    let node = start_node();
    let root = node.root();
    let keys = KeySettingsPatch { draft_algorithms: Some(true), ..KeySettingsPatch::default() };
    node.update_settings(ClusterSettingsPatch {
        keys: Some(keys),
        ..ClusterSettingsPatch::default()
    });
    // An opaque object has no operation except export.
    for &algorithm in Algorithm::ALL.iter().filter(|it| **it != Algorithm::Opaque) {
        // Large RSA keys are slow to generate, so test them with only one key purpose. RSA-2048 is
        // tested with every purpose.
        let is_slow = matches!(algorithm, Algorithm::Rsa3072 | Algorithm::Rsa4096);
        for &purpose in algorithm.purposes().iter().take(if is_slow { 1 } else { usize::MAX }) {
            let name = format!("{algorithm}.{purpose}");
            let key =
                root.create_key(NewKey::plain(key_name(&name), algorithm, purpose)).unwrap().key;
            let protected = protect(&root, &key).unwrap();
            for (operation, state) in
                [(Suspend, State::Suspended), (Disable, State::Disabled), (Enable, State::Enabled)]
            {
                assert_eq!(root.transition_version(&name, 1, operation), Ok(state));
                check_operations(&root, &key, &protected, &[state]);
            }
            for (operation, state) in [
                (Suspend, State::Suspended),
                (Disable, State::Disabled),
                (Enable, State::Enabled),
                (Deactivate, State::Deactivated),
                (Compromise, State::Compromised),
                (ScheduleDestruction, State::DestructionScheduled),
                (CancelDestruction, State::Disabled),
                (Enable, State::Compromised),
                (ScheduleDestruction, State::DestructionScheduled),
            ] {
                assert_eq!(root.transition(&name, operation), Ok(state));
                check_operations(&root, &key, &protected, &[state]);
            }
            node.advance(DAY);
            check_operations(&root, &key, &protected, &[State::Destroyed]);
            let purpose = if purpose == Purpose::Mac { Purpose::SignVerify } else { Purpose::Mac };
            protect(&root, &model::Key { purpose, ..key }).assert_code("unsupported_for_key");
        }
    }
}

fn create_in_state(node: &TestNode, name: &str, state: State) {
    let root = node.root();
    let mut new = new_key(name);
    let mut transition = None;
    match state {
        State::PendingImport => new.traits.origin = Origin::External,
        State::PreActive => new.life.activate_at = Edit::Set(node.now().plus(DAY)),
        State::Enabled => {}
        State::Suspended => transition = Some(Suspend),
        State::Disabled => transition = Some(Disable),
        State::Deactivated => transition = Some(Deactivate),
        State::Compromised => transition = Some(Compromise),
        State::DestructionScheduled | State::Destroyed => transition = Some(ScheduleDestruction),
    }
    root.create_key(new).unwrap();
    if let Some(operation) = transition {
        root.transition(name, operation).unwrap();
    }
    if state == State::Destroyed {
        node.advance(DAY);
    }
    assert_eq!(root.state(name), state);
}

#[test]
fn every_transition_in_every_state_follows_the_table() {
    let node = start_node();
    let root = node.root();
    for &state in State::ALL {
        for (number, operation) in TRANSITIONS.into_iter().enumerate() {
            let name = format!("{state}-{number}");
            create_in_state(&node, &name, state);
            let result = root.transition(&name, operation);
            assert_eq!(
                result.code(),
                expected(&[state], operation, false),
                "{operation} in {state}"
            );
            assert_eq!(root.state(&name), result.unwrap_or(state), "{operation} in {state}");
        }
        let name = state.as_str();
        create_in_state(&node, name, state);
        assert_eq!(root.encrypt(name).code(), expected(&[state], Protect, false), "{state}");
        assert_eq!(root.rotate(name).is_ok(), state.allows(Rotate), "{state}");
        let lifecycle = LifecyclePatch { uses_max: Edit::Set(9), ..LifecyclePatch::default() };
        assert_eq!(
            root.update(name, lifecycle).code(),
            expected(&[state], Operation::Update, false)
        );
    }
}

#[test]
fn key_and_version_must_both_allow_an_operation_and_deactivation_is_final() {
    let node = start_node();
    let root = node.root();
    for_each_seed(8, &|random| {
        let name = format!("k{}", random.seed());
        let key = root.create_key(new_key(&name)).unwrap().key;
        let protected = protect(&root, &key).unwrap();
        let mut is_final = false;
        for _ in 0..12 {
            // Pick `Enable` more often than other transitions. Otherwise most random sequences
            // would leave the key in a state that allows no operation.
            let operation = if random.one_in(3) { Enable } else { *random.pick(&TRANSITIONS) };
            let result = if random.one_in(2) {
                root.transition(&name, operation)
            } else {
                root.transition_version(&name, 1, operation)
            };
            is_final |= result.is_ok() && matches!(operation, Deactivate | Compromise);
            let states = [root.state(&name), root.version_states(&name)[0]];
            check_operations(&root, &key, &protected, &states);
            assert!(!is_final || states != [State::Enabled; 2], "enabled again by {operation}");
        }
    });
}

#[test]
fn destruction_waits_for_its_delay_and_respects_deletion_protection() {
    let node = start_node();
    let root = node.root();
    root.create_key(NewKey { deletion_protection: true, ..new_key("k") }).unwrap();
    root.transition("k", ScheduleDestruction).assert_code("wrong_state");
    let patch = KeyPatch { deletion_protection: Some(false), ..KeyPatch::default() };
    root.send(&requests::UpdateKey {
        name: key_name("k"),
        patch,
        life: LifecyclePatch::default(),
        accept_exposure: None,
    })
    .unwrap();

    let too_soon = Span(DAY.0 - 1);
    root.send(&requests::ScheduleKeyDestruction {
        name: key_name("k"),
        after: Some(too_soon),
        force: true,
    })
    .assert_code("invalid_argument");
    root.transition("k", ScheduleDestruction).unwrap();
    node.advance(too_soon);
    assert_eq!(root.state("k"), State::DestructionScheduled);
    node.advance(Span(1));
    assert_eq!(
        (root.state("k"), root.version_states("k")),
        (State::Destroyed, vec![State::Destroyed])
    );
}
