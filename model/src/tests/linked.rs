//! Tests of linked keys, whose private keys stay in a signing token.
//!
//! A test's private key is a number, and its public key is the bytes of that number.

use model_types::{
    Algorithm, Epoch, KeyId, Minting, Name, Namespace, Origin, Purpose, Span, Time, Version,
};
use sha2::{Digest, Sha256};

use super::audit::audited;
use super::changes::*;
use super::erasure_hold::wait;
use super::lifecycle::{NONE, backup, begin_import, step};
use super::replica::*;
use super::transit::put;
use crate::machine::tables;
use crate::*;

fn cluster_in_format(format: u16) -> Replica {
    let mut replica = audited();
    replica.expect_ok(SwitchFormat { to: format });
    replica.expect_ok(BeginAccess { minting: Minting::Open });
    replica
}

/// The state in which [`history`] begins.
pub(super) fn cluster() -> Replica {
    cluster_in_format(FORMAT_7)
}

/// Wrapped material as `crypto::wrapped` lays it out: a header, an IV, a ciphertext and the public key.
fn key_pair(number: u64) -> WrappedMaterial {
    let blob = [WRAPPED_PREFIX, &[0; 16], &[2, 1, 1], &[0, 3, 7, 7, 7], &number.to_be_bytes()];
    WrappedMaterial { epoch: Epoch(1), blob: blob.concat() }
}

fn link(number: u64) -> NewLink {
    let claims = DeviceClaims {
        local: Some(true),
        sensitive: Some(true),
        always_sensitive: None,
        extractable: Some(false),
        never_extractable: Some(true),
    };
    let link = KeyLink {
        token: Name::new("release").unwrap(),
        object_id: number.to_be_bytes().into(),
        object_label: format!("object-{number}"),
        public_key_hash: Sha256::digest(number.to_be_bytes()).into(),
        device_serial: "0123".into(),
        device_model: "a test device".into(),
        claims,
    };
    NewLink { link, matches_older_key: false, consent_expires_at: None }
}

fn generated(name: &str, number: u64) -> CreateKey {
    CreateKey {
        algorithm: Algorithm::EcdsaP256,
        purpose: Purpose::SignVerify,
        wrapped: key_pair(number),
        ..new_key(name)
    }
}

fn imported(name: &str, number: u64) -> CreateKey {
    let traits = KeyTraits { origin: Origin::External, ..KeyTraits::default() };
    CreateKey { traits, ..generated(name, number) }
}

fn rotation(name: &str, from: Version, number: u64) -> RotateKey {
    RotateKey { target: target(name), from, wrapped: key_pair(number) }
}

fn import(name: &str, version: Version, number: u64) -> ImportMaterial {
    ImportMaterial {
        target: target(name),
        import_key: KeyId(id(70)),
        version,
        wrapped: key_pair(number),
        imported: ImportMetadata { fingerprint: [1; 32], expires_at: None },
    }
}

pub(super) fn link_key(name: &str, number: u64) -> LinkKey {
    let key = CreateKey { traits: KeyTraits::LINKED, ..generated(name, number) };
    LinkKey { key, life: NONE, link: link(number) }
}

pub(super) fn link_version(name: &str, from: Version, number: u64) -> LinkVersion {
    LinkVersion { rotation: rotation(name, from, number), is_staged: false, link: link(number) }
}

fn ca_name(name: &str) -> CaName {
    CaName { namespace: Namespace::default(), name: Name::new(name).unwrap() }
}

/// Creates the CA `name`, whose key is `ca-NAME`.
pub(super) fn link_ca(name: &str, number: u64) -> CreateLinkedCa {
    let LinkKey { key, link, .. } = link_key(&format!("ca-{name}"), number);
    let new = CreateCa {
        ca: ca_name(name),
        subject: "CN=A".into(),
        issuer: CaIssuer::External,
        key: CreateKey { purpose: Purpose::CertificateAuthority, ..key },
        credential: CaCredential::Request("a request".into()),
    };
    CreateLinkedCa { new, link }
}

pub(super) fn roll_over(name: &str, from: Version, number: u64) -> RollOverLinkedCa {
    let rollover = RollOverCa {
        ca: ca_name(name),
        from,
        wrapped: key_pair(number),
        credential: CaCredential::Request("a request".into()),
        expected: None,
    };
    RollOverLinkedCa { rollover, link: link(number) }
}

fn with_consent(number: u64, expires_at: Time) -> NewLink {
    NewLink { consent_expires_at: Some(expires_at), ..link(number) }
}

fn asks_for_consent(rejection: &Reject) -> bool {
    matches!(rejection, Reject::WrongState(message) if message.contains("--operator-key"))
}

/// Whether linking this private key as a new key fails for lack of the operators' consent.
pub(super) fn needs_consent(replica: &Replica, number: u64) -> bool {
    let mut replica = replica.clone();
    let command = replica.command(link_key("probe", number));
    let rejection = replica.run_unchecked(&command).err();
    assert!(rejection.as_ref().is_none_or(asks_for_consent), "{rejection:?}");
    rejection.is_some()
}

fn destroy(replica: &mut Replica, name: &str) {
    replica.expect_ok(schedule_destruction(name, None));
    wait(replica, DAY);
    assert!(replica.key(name).state.destroyed_at().is_some());
}

/// Applies each of these changes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = cluster();
    let changes: [Change; _] = [
        link_key("l", 1).into(),
        link_version("l", V1, 2).into(),
        LinkVersion { is_staged: true, ..link_version("l", V2, 3) }.into(),
        link_ca("a", 4).into(),
        roll_over("a", V1, 5).into(),
        generated("g", 6).into(),
        LinkKey { link: with_consent(6, START_TIME.plus(HOUR)), ..link_key("again", 6) }.into(),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn linking_needs_format_7() {
    let mut replica = cluster_in_format(FORMAT_6);
    let changes: [Change; _] = [
        link_key("l", 1).into(),
        link_version("k", V1, 1).into(),
        link_ca("a", 1).into(),
        roll_over("a", V1, 1).into(),
        link_key("l", 1).key.into(),
    ];
    for change in changes {
        assert_eq!(replica.expect_rejection(change), Reject::NeedsFormat { needed: 7, current: 6 });
    }
}

#[test]
fn each_version_has_its_own_link_which_outlasts_it() {
    let mut replica = history().0;
    let key = replica.key("l");
    assert_eq!((key.traits, key.primary, key.latest()), (KeyTraits::LINKED, V2, Version(3)));
    let staged = view::staged_version(&replica.records, &key).unwrap();
    assert_eq!(staged.map(|stored| stored.version), Some(Version(3)));
    let stale = replica.expect_rejection(link_version("l", V2, 9));
    assert_eq!(stale, Reject::StaleVersion { current: Version(3) });
    assert!(!needs_consent(&replica, 9), "a rejected change must record no hash");

    let count = |replica: &Replica| view::linked_versions(&replica.records).unwrap().len();
    assert_eq!(count(&replica), 6);
    destroy(&mut replica, "l");
    assert_eq!(count(&replica), 3);
    for (name, version, number) in [("l", 1, 1), ("l", 3, 3), ("ca-a", 1, 4), ("ca-a", 2, 5)] {
        let stored = view::key_link(&replica.records, replica.key(name).id, Version(version));
        assert_eq!(stored.unwrap(), Some(link(number).link), "{name} {version}");
    }
}

#[test]
fn no_other_change_creates_a_linked_key() {
    let key = || link_key("m", 9).key;
    let object = NewObject {
        key: key(),
        life: NONE,
        properties: KmipProperties::default(),
        attributes: Vec::new(),
        replaces: None,
    };
    let changes: [Change; _] = [
        key().into(),
        CreateKeyWith { key: key(), life: NONE }.into(),
        CreateTaggedKey { key: key(), tags: [].into(), policy: None }.into(),
        CreateObject { object, public: None }.into(),
        PutTransitKey { new: Some(key()), ..put(TransitProperties::default(), &[1]) }.into(),
        backup(&history().0, "l").into(),
        link_ca("a", 9).new.into(),
    ];
    let mut replica = cluster();
    for change in changes {
        let name = change.name();
        assert_eq!(replica.expect_rejection(change), Reject::linked_key_rotation(), "{name}");
    }
}

#[test]
fn only_a_linked_key_takes_a_link() {
    let mut replica = history().0;
    let mut ca = link_ca("b", 7).new;
    ca.key.traits = KeyTraits::default();
    replica.expect_ok(ca);
    let changes: [Change; _] = [
        LinkKey { key: generated("n", 9), ..link_key("n", 9) }.into(),
        link_version("g", V1, 9).into(),
        LinkVersion { is_staged: true, ..link_version("g", V1, 9) }.into(),
        roll_over("b", V1, 9).into(),
    ];
    for change in changes {
        let rejection = replica.expect_rejection(change);
        assert!(matches!(rejection, Reject::UnsupportedForKey(_)), "{rejection}");
    }
    let rejection = replica.expect_rejection(link_version("ca-a", V2, 9));
    assert!(rejection.to_string().contains("belongs to the CA"), "{rejection}");
}

#[test]
fn a_linked_key_is_never_rotated() {
    let mut replica = history().0;
    replica.expect_ok(link_key("m", 7));
    let period = Some(Span::from_hours(24 * 90));
    let patch = KeyPatch { rotation_period: Some(period), ..KeyPatch::default() };
    let mut rotating = link_key("n", 9);
    rotating.key.rotation_period = period;
    let changes: [Change; _] = [
        rotation("m", V1, 9).into(),
        StageVersion(rotation("m", V1, 9)).into(),
        RotateOnDemand(rotation("m", V1, 9)).into(),
        put(TransitProperties::default(), &[2]).into(),
        roll_over("a", V2, 9).rollover.into(),
        UpdateKey { target: target("m"), patch }.into(),
        rotating.into(),
    ];
    for change in changes {
        let name = change.name();
        assert_eq!(replica.expect_rejection(change), Reject::linked_key_rotation(), "{name}");
    }
}

#[test]
fn a_linked_key_takes_no_import() {
    for version in [V1, V2] {
        let mut replica = cluster();
        replica.expect_ok(link_key("l", 1));
        let outcome = replica
            .submit(begin_import("l", 70))
            .and_then(|_| replica.submit(import("l", version, 9)));
        assert!(matches!(outcome, Err(Reject::UnsupportedForKey(_))), "{version}: {outcome:?}");
    }
}

#[test]
fn a_key_backup_adds_no_version_to_a_linked_key() {
    let mut replica = cluster();
    replica.expect_ok(link_key("l", 1));
    let mut later = replica.clone();
    later.expect_ok(link_version("l", V1, 2));
    let restore = || backup(&later, "l");
    let attributes = view::key_attributes(&later.records, later.key("l").id).unwrap();
    let mut outcomes = vec![
        replica.clone().submit(restore()),
        replica.clone().submit(RestoreKeyWith { restore: restore(), attributes }),
    ];
    replica.expect_ok(DeleteKey { target: target("l") });
    outcomes.push(replica.submit(RestoreDeletedKey { target: target("l"), restore: restore() }));
    for outcome in outcomes {
        assert!(matches!(outcome, Err(Reject::UnsupportedForKey(_))), "{outcome:?}");
    }
}

#[test]
fn a_private_key_that_the_cluster_has_or_had_needs_consent() {
    let mut elsewhere = cluster();
    elsewhere.expect_ok(generated("x", 9));
    let public_only = CreateKey { purpose: Purpose::PublicOnly, ..imported("x", 9) };
    let cases: [(Vec<Change>, bool); _] = [
        (vec![link_key("x", 9).into()], true),
        (vec![link_key("x", 8).into(), link_version("x", V1, 9).into()], true),
        (vec![generated("x", 9).into()], true),
        (vec![generated("x", 8).into(), rotation("x", V1, 9).into()], true),
        (vec![generated("x", 8).into(), StageVersion(rotation("x", V1, 9)).into()], true),
        (vec![imported("x", 8).into(), begin_import("x", 70), import("x", V1, 9).into()], true),
        (vec![backup(&elsewhere, "x").into()], true),
        (vec![generated("x", 8).into()], false),
        (vec![public_only.into()], false),
    ];
    for (changes, expected) in cases {
        let mut replica = cluster();
        for change in &changes {
            replica.expect_ok(change.clone());
        }
        assert_eq!(needs_consent(&replica, 9), expected, "{changes:?}");
        destroy(&mut replica, "x");
        assert_eq!(needs_consent(&replica, 9), expected, "destroyed after {changes:?}");
    }
}

#[test]
fn a_private_key_from_before_format_7_needs_consent() {
    let mut replica = cluster_in_format(FORMAT_6);
    replica.expect_ok(generated("old", 1));
    replica.expect_ok(generated("gone", 2));
    destroy(&mut replica, "gone");
    assert!(replica.records.keys().all(|record| record[0] != tables::PUBLIC_KEY_HASH));
    replica.expect_ok(SwitchFormat { to: FORMAT_7 });

    // While the key exists, the proposer finds it. Its destruction then records it.
    let found = replica.key("old").public_key_hash(&replica.version("old", V1));
    assert_eq!(found, Some(link(1).link.public_key_hash));
    let older =
        |link| LinkKey { link: NewLink { matches_older_key: true, ..link }, ..link_key("l", 1) };
    assert!(asks_for_consent(&replica.expect_rejection(older(link(1)))));
    replica.clone().expect_ok(older(with_consent(1, replica.now.plus(HOUR))));
    destroy(&mut replica, "old");
    assert!(needs_consent(&replica, 1));
}

#[test]
fn each_consent_works_once() {
    let changes: [fn(NewLink) -> Change; _] = [
        |link| LinkKey { link, ..link_key("n", 1) }.into(),
        |link| LinkVersion { link, ..link_version("l", Version(3), 1) }.into(),
        |link| CreateLinkedCa { link, ..link_ca("b", 1) }.into(),
        |link| RollOverLinkedCa { link, ..roll_over("a", V2, 1) }.into(),
    ];
    let mut replica = history().0;
    let mut used = Vec::new();
    let mut expires_at = START_TIME;
    for change in changes {
        for spent in used.iter().cloned().chain([link(1)]) {
            let rejection = replica.expect_rejection(change(spent));
            assert!(asks_for_consent(&rejection), "{rejection}");
        }
        expires_at = expires_at.plus(MINUTE);
        replica.expect_ok(change(with_consent(1, expires_at)));
        used.push(with_consent(1, expires_at));
    }
    destroy(&mut replica, "n");
    let after_destruction = LinkKey { link: with_consent(1, expires_at), ..link_key("o", 1) };
    assert!(asks_for_consent(&replica.expect_rejection(after_destruction)));
}

#[test]
fn a_restore_keeps_links_and_hashes() {
    let mut replica = history().0;
    destroy(&mut replica, "g");
    let links = |replica: &Replica| {
        let linked = view::linked_versions(&replica.records).unwrap();
        linked.into_iter().map(|version| version.link).collect::<Vec<_>>()
    };
    let before = links(&replica);
    let credentials = super::succession::dropped();
    replica.create_successor(&SuccessionPlan { credentials, ..plan(&replica) }).unwrap();
    assert_eq!(links(&replica), before);
    assert!((1..=6).all(|number| needs_consent(&replica, number)));
    assert!(!needs_consent(&replica, 7));
}

#[test]
fn a_tombstone_list_keeps_the_hashes_that_an_older_backup_lacks() {
    let revocations: [fn(&mut Replica); _] = [
        |_| {},
        |live| destroy(live, "l"),
        |live| drop(live.expect_ok(disable("l"))),
        |live| drop(live.expect_ok(step("l", Some(V1), LifecycleStep::Disable))),
        |live| {
            let compromise = LifecycleStep::Compromise { occurred_at: None, reason: "r".into() };
            live.expect_ok(step("l", None, compromise));
        },
    ];
    for (case, revoke) in revocations.into_iter().enumerate() {
        let mut live = history().0;
        revoke(&mut live);
        let mut restored = Replica { now: live.now, ..cluster() };
        let tombstones = Some(live.tombstone_list());
        restored.create_successor(&SuccessionPlan { tombstones, ..plan(&restored) }).unwrap();
        assert!((1..=3).all(|number| needs_consent(&restored, number)), "case {case}");
    }
}

/// Whether a key needs a rotation, and whether it is exposed.
fn follow_up(replica: &Replica, name: &str) -> (bool, bool) {
    let follow_up = view::key_follow_up(&replica.records, &replica.key(name)).unwrap();
    (follow_up.needs_rotation, follow_up.is_exposed)
}

/// The next version of the key `l` of [`history`], under the second KEK.
fn next_version() -> Vec<NextVersion> {
    vec![NextVersion { key: new_key("l").id, from: Version(3), wrapped: wrapped(2) }]
}

#[test]
fn a_lost_hsm_exposes_no_linked_signing_key() {
    let mut replica = history().0;
    replica.expect_ok(EvictLost { node: N3, keys: 6 });
    assert_eq!(follow_up(&replica, "l"), (false, false));
    assert_eq!(follow_up(&replica, "g"), (true, true));
    assert_eq!(follow_up(&replica, "ca-a"), (true, true), "the KEK protects its ACME secret");

    for change in [propose(2, &[N1, N2]), acknowledge(2, N1), acknowledge(2, N2)] {
        replica.expect_ok(change);
    }
    let rotation = RotateExposed { node: N3, upto: None, passed: 1, items: next_version() };
    assert_eq!(replica.expect_rejection(rotation), Reject::linked_key_rotation());
}

#[test]
fn a_restore_asks_for_no_rotation_of_a_linked_key() {
    let mut replica = history().0;
    let plan = plan(&replica);
    replica.create_successor(&plan).unwrap();
    let flags = ["l", "ca-a", "g"].map(|name| follow_up(&replica, name));
    assert_eq!(flags, [(false, false), (false, false), (true, false)]);

    replica.expect_ok(propose(2, &[plan.member.node]));
    replica.expect_ok(acknowledge(2, plan.member.node));
    let rotation = RotateSucceeded { upto: None, passed: 1, items: next_version() };
    assert_eq!(replica.expect_rejection(rotation), Reject::linked_key_rotation());
}
