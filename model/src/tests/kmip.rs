//! Tests of attributes, KMIP objects and registered client certificates.

use model_types::{
    Algorithm, Export, LinkKind, Minting, Namespace, Origin, Purpose, ServeOn, State, TokenRole,
};

use super::access_changes::{JOB, name, token_id};
use super::audit::{audited, caller};
use super::changes::*;
use super::replica::*;
use crate::*;

fn named(text: &str) -> Attribute {
    Attribute::text(Attribute::NAME, text)
}

fn object(key: &str, attributes: &[Attribute]) -> NewObject {
    let traits = KeyTraits {
        export: Export::Plaintext,
        origin: Origin::Generated,
        is_kmip_object: true,
        ..KeyTraits::default()
    };
    NewObject {
        key: CreateKey {
            algorithm: Algorithm::Aes256Raw,
            purpose: Purpose::Raw,
            traits,
            ..new_key(key)
        },
        life: LifecyclePatch::default(),
        properties: KmipProperties::default(),
        attributes: attributes.to_vec(),
        replaces: None,
    }
}

fn create_object(object: NewObject) -> Change {
    CreateObject { object, public: None }.into()
}

fn set(key: &str, attributes: &[Attribute], restrictions: Option<Restrictions>) -> Change {
    let attributes = attributes.to_vec();
    let life = LifecyclePatch::default();
    SetAttributes { target: target(key), attributes, restrictions, life }.into()
}

fn revoke(key: &str) -> Change {
    let reason =
        Attribute { name: "Revocation Reason".into(), value: AttributeValue::Binary(vec![1]) };
    RevokeObject { target: target(key), step: LifecycleStep::Deactivate, reason }.into()
}

pub(super) fn register(number: u8, fingerprint: u8, holder: CredentialHolder) -> Change {
    RegisterCertificate {
        id: token_id(number),
        namespace: Namespace::default(),
        name: "db".into(),
        fingerprint: [fingerprint; 32],
        holder,
        not_after: model_types::Time(1),
        expires_at: None,
        persons: [caller()].into(),
    }
    .into()
}

pub(super) fn new_machine() -> CredentialHolder {
    let machine = CreateMachine {
        id: JOB,
        namespace: Namespace::default(),
        name: name("db"),
        session_ttl: HOUR,
        source: Vec::new(),
        persons: [caller()].into(),
    };
    CredentialHolder::NewMachine(machine, [TokenRole::Officer, TokenRole::User].into())
}

fn allow_ecb() -> Change {
    let (settings, kek, safeguards, audit, keys) = Default::default();
    let others =
        PatchAuditSettings { others: PatchSafeguards { settings, kek, safeguards }, audit };
    let others = PatchServeOn {
        others: PatchKeySettings { others, keys },
        minting: None,
        serve_on: ServeOn::Leader,
    };
    let protocols =
        ProtocolSettingsPatch { allows_ecb: Some(true), ..ProtocolSettingsPatch::default() };
    PatchProtocolSettings { others, protocols }.into()
}

/// A backup of the key `from`, changed into that of another key with the name attribute `restored`.
fn restore_copy(replica: &Replica, from: &str) -> Change {
    let mut restore = super::lifecycle::backup(replica, from);
    let mut attributes = view::key_attributes(&replica.records, restore.key.id).unwrap();
    let copy = new_key("copy");
    (restore.key.id, restore.key.name) = (copy.id, copy.name);
    attributes.attributes = vec![named("restored")];
    RestoreKeyWith { restore, attributes }.into()
}

/// Applies each of these changes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let mut commands = Vec::new();
    let mut apply = |replica: &mut Replica, change: Change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        commands.push(command);
    };
    let sensitive = Restrictions { is_sensitive: true, ..Restrictions::default() };
    let changes = [
        SwitchFormat { to: 5 }.into(),
        BeginAccess { minting: Minting::Open }.into(),
        allow_ecb(),
        register(1, 1, new_machine()),
        register(2, 2, CredentialHolder::Existing(Principal::Machine(JOB))),
        RevokeCertificate { namespace: Namespace::default(), id: token_id(1) }.into(),
        create_object(object("a", &[named("disk 1")])),
        create_object(NewObject {
            replaces: Some(target("a").name),
            ..object("b", &[named("disk 1")])
        }),
        set("b", &[named("disk 1"), Attribute::text("x-rack", "7")], Some(sensitive)),
        revoke("a"),
    ];
    for change in changes {
        apply(&mut replica, change);
    }
    let restore = restore_copy(&replica, "b");
    apply(&mut replica, restore);
    (replica, commands)
}

fn found(replica: &Replica, attribute: &Attribute) -> Vec<String> {
    let keys = view::keys_with(&replica.records, (&Namespace::default(), attribute), None, 9);
    keys.unwrap().iter().map(|it| it.name.to_string()).collect()
}

#[test]
fn format_4_rejects_these_changes() {
    for change in [
        allow_ecb(),
        create_object(object("a", &[])),
        set("k", &[], None),
        revoke("k"),
        register(1, 1, new_machine()),
    ] {
        assert!(audited().expect_rejection(change).to_string().contains("format 5"));
    }
}

#[test]
fn a_replacement_takes_over_the_name_and_both_objects_are_linked() {
    let (replica, _) = history();
    assert_eq!(found(&replica, &named("disk 1")), ["b"]);
    assert_eq!(
        found(&replica, &Attribute::link(LinkKind::Replacement, replica.key("b").id)),
        ["a"]
    );
    assert_eq!(found(&replica, &named("restored")), ["copy"]);
    assert_eq!(replica.key("a").state.kind(), State::Deactivated);
}

#[test]
fn a_name_is_unique_until_the_destruction_of_its_key_is_scheduled() {
    let (mut replica, _) = history();
    for taken in ["disk 1", "k"] {
        let rejection = replica.expect_rejection(create_object(object("c", &[named(taken)])));
        assert!(matches!(rejection, Reject::AlreadyExists(_)), "{rejection}");
    }
    replica.expect_ok(schedule_destruction("b", None));
    replica.advance_time(MINUTE);
    replica.expect_ok(create_object(object("c", &[named("disk 1")])));
    assert_eq!(found(&replica, &named("disk 1")), ["c", "b"], "newest first");
}

#[test]
fn an_object_stays_sensitive_and_gets_no_second_version() {
    let (mut replica, _) = history();
    let relaxed = replica.expect_rejection(set("b", &[], Some(Restrictions::default())));
    assert!(matches!(relaxed, Reject::Invalid(_)), "{relaxed}");
    assert_eq!(found(&replica, &Attribute::text("x-rack", "7")), ["b"]);
    replica.expect_ok(TakeStep {
        target: target("b"),
        version: None,
        step: LifecycleStep::Activate,
    });
    let rotated = replica.expect_rejection(rotate("b", 1));
    assert!(matches!(rotated, Reject::UnsupportedForKey(_)), "{rotated}");
}

#[test]
fn a_public_key_belongs_to_one_principal_and_goes_with_it() {
    let (mut replica, _) = history();
    let holder = |replica: &Replica, fingerprint| {
        view::client_certificate(&replica.records, &[fingerprint; 32]).unwrap().map(|it| it.id)
    };
    assert_eq!([holder(&replica, 1), holder(&replica, 2)], [None, Some(token_id(2))]);
    let other = replica.expect_rejection(register(3, 2, CredentialHolder::Existing(caller())));
    assert!(matches!(other, Reject::AlreadyExists(_)), "{other}");
    replica.expect_ok(register(3, 2, CredentialHolder::Existing(Principal::Machine(JOB))));
    assert_eq!(holder(&replica, 2), Some(token_id(3)));
    replica.expect_ok(RevokeMachine {
        namespace: Namespace::default(),
        name: name("db"),
        expected: None,
    });
    assert_eq!(holder(&replica, 2), None);
}

#[test]
fn a_restore_keeps_objects_and_settings_but_no_certificates() {
    let (mut replica, _) = history();
    replica
        .create_successor(&SuccessionPlan {
            credentials: super::succession::dropped(),
            ..plan(&replica)
        })
        .unwrap();
    assert_eq!(found(&replica, &named("disk 1")), ["b"]);
    assert!(view::protocol_settings(&replica.records).unwrap().allows_ecb);
    assert_eq!(view::client_certificate(&replica.records, &[2; 32]).unwrap(), None);
}
