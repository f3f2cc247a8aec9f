//! Errors carry structured details, whether the key service or the state machine rejects the request.

use crypto::raw_aes::Cipher;
use gateway::{NewKey, requests};
use model_types::limits::DESCRIPTION_MAX;
use model_types::{CipherMode, Operation, Span, State, Version};
use pipeline::{EntityKind, Error, ErrorDetail};
use service_fixture::{Outcome, key_name, new_key};

use crate::support::{KeyRequests, start_node};

#[track_caller]
fn detail(result: &impl Outcome) -> ErrorDetail {
    result.error().expect("the request must fail").detail().expect("a detail").clone()
}

#[test]
fn errors_name_the_entity_the_state_the_field_and_the_limit() {
    let node = start_node();
    let root = node.root();
    let key = ErrorDetail::Entity(EntityKind::Key);
    assert_eq!(detail(&root.show_key("k")), key);
    assert_eq!(detail(&root.transition("k", Operation::Disable)), key);

    root.create_key(new_key("k")).unwrap();
    assert_eq!(detail(&root.create_key(new_key("k"))), key);
    let missing_version = root.transition_version("k", 9, Operation::Disable);
    assert_eq!(detail(&missing_version), ErrorDetail::Entity(EntityKind::KeyVersion));

    let state = State::Deactivated;
    root.rotate("k").unwrap();
    root.transition_version("k", 1, Operation::Deactivate).unwrap();
    let enabled = root.transition_version("k", 1, Operation::Enable);
    assert_eq!(detail(&enabled), ErrorDetail::KeyState { state, version: Some(Version(1)) });
    root.transition("k", Operation::Deactivate).unwrap();
    let enabled = root.transition("k", Operation::Enable);
    assert_eq!(detail(&enabled), ErrorDetail::KeyState { state, version: None });

    let too_fast = root.create_key(NewKey { rotation_period: Some(Span(1)), ..new_key("a") });
    assert_eq!(detail(&too_fast), ErrorDetail::Field { name: "rotation.period".into() });
    let description = "x".repeat(DESCRIPTION_MAX + 1);
    let limit = ErrorDetail::FieldLimit { name: "description".into(), max: DESCRIPTION_MAX as u64 };
    assert_eq!(detail(&root.create_key(NewKey { description, ..new_key("b") })), limit);
}

#[test]
fn errors_distinguish_disabled_from_scheduled_for_destruction() {
    let node = start_node();
    let root = node.root();
    for (name, operation, state) in [
        ("disabled", Operation::Disable, State::Disabled),
        ("scheduled", Operation::ScheduleDestruction, State::DestructionScheduled),
    ] {
        root.create_key(new_key(name)).unwrap();
        let ciphertext = root.encrypt(name).unwrap().bytes;
        root.rotate(name).unwrap();

        // Put the key version into a state in which it can neither decrypt nor be suspended. This
        // tests both sources of errors: the key service rejects a decryption, and the state machine
        // rejects a suspension.
        root.transition_version(name, 1, operation).unwrap();
        let expected = ErrorDetail::KeyState { state, version: Some(Version(1)) };
        root.decrypt(name, &ciphertext).assert_detail(&expected);
        root.transition_version(name, 1, Operation::Suspend).assert_detail(&expected);

        root.transition(name, operation).unwrap();
        let expected = ErrorDetail::KeyState { state, version: None };
        root.encrypt(name).assert_detail(&expected);
        root.transition(name, Operation::Suspend).assert_detail(&expected);
    }
}

#[test]
fn a_raw_request_reports_an_unsuitable_key_before_a_forbidden_mode() {
    let node = start_node();
    let root = node.root();
    root.create_key(new_key("k")).unwrap();
    let result = root.send(&requests::RawEncrypt {
        name: key_name("k"),
        plaintext: crypto::SecretBytes::random(16).unwrap(),
        cipher: Cipher::new(CipherMode::Ecb),
        version: None,
    });
    assert!(matches!(result, Err(Error::UnsupportedForKey(_))), "{result:?}");
}
