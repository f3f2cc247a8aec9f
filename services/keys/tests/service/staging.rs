//! Tests publishing a new key version before it becomes the primary version, and signing with an
//! explicitly chosen key version.

use gateway::{NewKey, SignItem, requests};
use model::{Edit, LifecyclePatch};
use model_types::{Algorithm, Label, Operation, Purpose, Span, State, Version};
use service_fixture::{Caller, Outcome, key_name, new_key, wait_until};

use crate::support::{DAY, HOUR, KeyRequests, start_node};
use crate::uses::sign_item;

pub(crate) fn published_key() -> NewKey {
    let labels = [(Label::name("jwks").unwrap(), Label::value("true").unwrap())].into();
    NewKey { algorithm: Algorithm::Ed25519, purpose: Purpose::SignVerify, labels, ..new_key("k") }
}

fn primary_and_latest(root: &Caller<'_>) -> (u32, u32) {
    let key = root.show_key("k").unwrap().key;
    (key.primary.0, key.latest().0)
}

#[test]
fn each_item_signs_with_its_version_if_that_version_may_sign() {
    let node = start_node();
    let root = node.root();
    root.create_key(published_key()).unwrap();
    root.rotate("k").unwrap();
    root.rotate("k").unwrap();
    root.send(&requests::RotateKey { stage: true, ..requests::RotateKey::new(key_name("k")) })
        .unwrap();
    root.transition_version("k", 1, Operation::Suspend).unwrap();

    let items = [None, Some(1), Some(2), Some(4), Some(5)]
        .map(|version| SignItem { version: version.map(Version), ..sign_item() });
    let results = root.send(&requests::Sign { name: key_name("k"), items: items.into() }).unwrap();
    let versions: Vec<_> = results
        .iter()
        .map(|it| it.as_ref().map(|output| output.version.0).map_err(|_| it.code()))
        .collect();
    assert_eq!(versions, [Ok(3), Err("wrong_state"), Ok(2), Ok(4), Err("not_found")]);
}

#[test]
fn a_scheduled_rotation_publishes_first_and_retires_from_the_promotion() {
    let node = start_node();
    let root = node.root();
    // A key version is disabled `retire_after` after it is replaced. Make that longer than the
    // rotation period, to check that a second rotation does not restart the countdown for version
    // 1.
    let lifecycle = LifecyclePatch {
        retire_after: Edit::Set(Span(DAY.0 + HOUR.0)),
        ..LifecyclePatch::default()
    };
    root.create_key(NewKey { rotation_period: Some(DAY), life: lifecycle, ..published_key() })
        .unwrap();
    let lead = Span(9 * 60_000);
    for next in [2, 3] {
        node.advance(Span(DAY.0 - lead.0));
        wait_until("a version is staged", &|| primary_and_latest(&root) == (next - 1, next));
        node.advance(lead);
        wait_until("it is promoted", &|| primary_and_latest(&root) == (next, next));
    }
    node.advance(Span(HOUR.0 - 1));
    assert_eq!(root.version_states("k"), [State::Enabled; 3]);
    node.advance(Span(1));
    assert_eq!(root.version_states("k"), [State::Disabled, State::Enabled, State::Enabled]);
}

#[test]
fn a_compromised_staged_version_is_not_promoted() {
    let node = start_node();
    let root = node.root();
    root.create_key(NewKey { rotation_period: Some(DAY), ..published_key() }).unwrap();
    root.send(&requests::RotateKey { stage: true, ..requests::RotateKey::new(key_name("k")) })
        .unwrap();
    root.transition_version("k", 2, Operation::Compromise).unwrap();
    node.advance(DAY);
    wait_until("another version is primary", &|| primary_and_latest(&root) == (3, 3));
}
