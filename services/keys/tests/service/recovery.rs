//! Tests the signatures of a key's recovery, and the calls that fail before its destruction.

use gateway::requests::{
    RecoverKey, ScheduleKeyDestruction, ScheduleVersionDestruction, ShowKeyRecovery,
};
use model::{KeyState, SavedKey, SavedVersion, view};
use model_types::{KeyId, Span, Time, Version};
use pipeline::Error;
use service_fixture::{TestNode, key_name, new_key};
use trust::{KeyRecoveryRequest, SafeguardOverride};
use wrapping::{KeyBinding, SavedMaterial};

/// Does what `key recover` does with a backup, on the node's present state.
fn request(node: &TestNode, name: &str) -> KeyRecoveryRequest {
    let root = node.root();
    let key = root.show_key(name).unwrap().key;
    let (cluster, stored, saved) = node.replica().read(|view| {
        let cluster = view::cluster(view).unwrap().unwrap();
        let stored = view::version(view, key.id, Version::FIRST).unwrap().unwrap();
        let mut saved = SavedKey::read(view, cluster.id, &key).unwrap();
        saved.versions.push(SavedVersion::read(view, key.id, &stored).unwrap());
        (cluster, stored, saved)
    });
    let binding = KeyBinding::for_version(cluster.lineage, &key, Version::FIRST);
    let secret =
        node.block_on(node.unwrapper().unwrap(&binding, &stored.wrapped.unwrap())).unwrap();
    let lost = root.send(&ShowKeyRecovery { name: key.name, version: None }).unwrap().value;
    let material = [SavedMaterial { secret, public: Vec::new() }];
    let sealed = wrapping::seal_saved_key(&lost.recipient.0, saved, &material).unwrap();
    let versions = vec![Version::FIRST];
    KeyRecoveryRequest { key: key.id, name: lost.name, number: lost.number, versions, sealed }
}

fn recover(node: &TestNode, name: &str, request: &KeyRecoveryRequest) -> Result<KeyState, Error> {
    let consent = node.consent(SafeguardOverride::RecoverKey(request.clone()));
    Ok(node.root().send(&RecoverKey { name: key_name(name), consent })?.value.key.state)
}

fn schedule_destruction(node: &TestNode, name: &str) {
    let request = ScheduleKeyDestruction { name: key_name(name), after: None, force: false };
    node.root().send(&request).unwrap();
}

fn destroy(node: &TestNode, name: &str) {
    schedule_destruction(node, name);
    node.advance(Span::from_hours(30 * 24 + 1));
    assert!(node.root().show_key(name).unwrap().key.state.destroyed_at().is_some());
}

#[test]
fn only_a_signed_and_unused_request_for_this_key_changes_it() {
    let node = TestNode::start();
    let root = node.root();
    root.create_key(new_key("k")).unwrap();
    root.create_key(new_key("other")).unwrap();
    let signed = request(&node, "k");
    assert!(
        matches!(recover(&node, "k", &signed), Err(Error::WrongState(_))),
        "it is still usable"
    );
    destroy(&node, "k");
    let destroyed = root.show_key("k").unwrap().key;

    let mut unsigned = node.consent(SafeguardOverride::RecoverKey(signed.clone()));
    unsigned.signatures[0] ^= 1;
    let for_settings = node.consent(SafeguardOverride::Development);
    for consent in [unsigned, for_settings] {
        let sent = root.send(&RecoverKey { name: key_name("k"), consent });
        assert!(matches!(sent, Err(Error::NeedsSignatures(_))));
    }
    let other = request(&node, "other");
    assert!(matches!(recover(&node, "k", &other), Err(Error::NeedsSignatures(_))));
    for wrong in [
        KeyRecoveryRequest { key: signed.key, ..other },
        KeyRecoveryRequest { key: KeyId([0; 16]), ..signed.clone() },
        KeyRecoveryRequest { versions: vec![Version(2)], ..signed.clone() },
        KeyRecoveryRequest { sealed: signed.sealed[1..].to_vec(), ..signed.clone() },
        KeyRecoveryRequest { number: 2, ..signed.clone() },
    ] {
        recover(&node, "k", &wrong).unwrap_err();
    }
    assert_eq!(root.show_key("k").unwrap().key, destroyed);

    assert_eq!(recover(&node, "k", &signed), Ok(KeyState::Disabled));
    destroy(&node, "k");
    assert!(recover(&node, "k", &signed).unwrap_err().to_string().contains("works once"));
}

#[test]
fn a_damaged_version_is_found_and_replaced() {
    let node = TestNode::start();
    let root = node.root();
    root.create_key(new_key("k")).unwrap();
    root.rotate("k").unwrap();
    let key = root.show_key("k").unwrap().key;
    let signed = request(&node, "k");
    // Only a recovery can store material for an existing version, so a wrong one does the damage.
    let change = node.replica().read(|view| {
        let stored = |version| view::version(view, key.id, version).unwrap().unwrap();
        let mut saved = SavedKey::read(view, model_types::ClusterId([0; 16]), &key).unwrap();
        saved.versions.push(SavedVersion::read(view, key.id, &stored(Version::FIRST)).unwrap());
        let wrapped = stored(Version(2)).wrapped.unwrap();
        model::RecoverKey {
            target: model::KeyChangeTarget {
                namespace: key.namespace.clone(),
                name: key.name.clone(),
                revision: None,
            },
            number: 1,
            saved,
            material: vec![model::RecoveredMaterial { wrapped, replaces_damaged: true }],
        }
    });
    node.commit(change.into());
    let damaged = || {
        let lost =
            root.send(&ShowKeyRecovery { name: key_name("k"), version: None }).unwrap().value;
        lost.versions.iter().map(|lost| (lost.version, lost.damaged)).collect::<Vec<_>>()
    };
    assert_eq!(damaged(), [(1, true)]);
    assert_eq!(
        recover(&node, "k", &KeyRecoveryRequest { number: 2, ..signed }),
        Ok(KeyState::Enabled)
    );
    assert_eq!(damaged(), []);
}

#[test]
fn a_call_that_fails_on_a_waiting_key_or_version_is_noted() {
    let node = TestNode::start();
    let root = node.root();
    let blocked = || {
        let all = node.replica().read(|view| view::blocked_uses(view, Time(0))).unwrap();
        let mut all: Vec<_> =
            all.iter().map(|one| (one.key.name.to_string(), one.version)).collect();
        all.sort();
        all
    };
    let ciphertext = |name| {
        root.create_key(new_key(name)).unwrap();
        let encrypted = root.encrypt(name).unwrap();
        root.rotate(name).unwrap();
        encrypted.bytes
    };
    let old = ciphertext("old");
    ciphertext("whole");
    schedule_destruction(&node, "whole");
    let version = Version::FIRST;
    root.send(&ScheduleVersionDestruction {
        name: key_name("old"),
        version,
        after: None,
        force: false,
    })
    .unwrap();
    root.show_key("whole").unwrap();
    root.encrypt("old").unwrap();
    assert_eq!(blocked(), []);

    root.encrypt("whole").unwrap_err();
    root.decrypt("old", &old).unwrap_err();
    assert_eq!(blocked(), [("old".into(), Some(version)), ("whole".into(), None)]);
    root.send(&gateway::requests::CancelKeyDestruction { name: key_name("whole") }).unwrap();
    schedule_destruction(&node, "whole");
    assert_eq!(blocked().len(), 1, "a new destruction starts without failed calls");
}
