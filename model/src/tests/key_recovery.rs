//! Tests of returning destroyed and damaged versions to a key.

use model_types::{ClusterId, Epoch, Namespace, Span, State, Version};

use super::access_changes::name;
use super::backup_before_use::{protect, shared};
use super::certificates;
use super::changes::*;
use super::continuous_backup::{back_up, with_kit};
use super::erasure_hold::{in_old_form, wait};
use super::lifecycle::{NONE, hours, step, with};
use super::replica::{Replica, plan};
use crate::*;

const V3: Version = Version(3);

pub(super) fn cluster() -> Replica {
    let mut replica = with_kit();
    replica.expect_ok(SwitchFormat { to: FORMAT_8 });
    replica
}

/// Builds the command that returns to `live` the lost versions of a key that `backup` has.
pub(super) fn recovery(
    live: &Replica,
    backup: &Replica,
    name: &str,
    only: Option<Version>,
) -> RecoverKey {
    let records = &backup.records;
    let key = backup.key(name);
    let mut saved = SavedKey::read(records, ClusterId(id(1)), &key).unwrap();
    saved.is_single_version = only.is_some();
    saved.ca = SavedCa::read(records, &key).unwrap();
    let epoch = view::cluster(&live.records).unwrap().unwrap().active_epoch;
    let mut material = Vec::new();
    for stored in view::versions(records, key.id, None, 99).unwrap() {
        let present = view::version(&live.records, key.id, stored.version).unwrap();
        let is_lost = present.is_some_and(|present| present.has_lost_material());
        if let Some(wrapped) = stored.wrapped.clone()
            && only.map_or(is_lost, |only| only == stored.version)
        {
            saved.versions.push(SavedVersion::read(records, key.id, &stored).unwrap());
            let wrapped = WrappedMaterial { epoch, ..wrapped };
            material.push(RecoveredMaterial { wrapped, replaces_damaged: false });
        }
    }
    let present = view::key_by_id(&live.records, key.id).unwrap().unwrap();
    let number = view::key_recoveries(&live.records, key.id).unwrap().len() + 1;
    RecoverKey {
        target: target(&present.name),
        number: number.try_into().unwrap(),
        saved,
        material,
    }
}

fn recover(live: &mut Replica, backup: &Replica, name: &str) {
    let change = recovery(live, backup, name, None);
    live.expect_ok(change);
}

fn destroy(replica: &mut Replica, name: &str) {
    replica.expect_ok(schedule_destruction(name, Some(DAY)));
    wait(replica, DAY);
    wait(replica, MINUTE);
    assert_eq!(replica.key(name).state.kind(), State::Destroyed);
}

fn restored(backup: &Replica, list: Tombstones) -> Replica {
    let mut replica = backup.clone();
    replica.create_successor(&SuccessionPlan { tombstones: Some(list), ..plan(backup) }).unwrap();
    replica
}

fn states(replica: &Replica, name: &str) -> Vec<State> {
    let key = replica.key(name);
    let versions = view::versions(&replica.records, key.id, None, 99).unwrap();
    [key.state]
        .into_iter()
        .chain(versions.iter().map(|one| one.state))
        .map(KeyState::kind)
        .collect()
}

fn compromise(name: &str, version: Version) -> Change {
    step(
        name,
        Some(version),
        LifecycleStep::Compromise { occurred_at: None, reason: "leak".into() },
    )
}

fn alias(key: &str, name: &str) -> PutAlias {
    PutAlias { target: target(key), name: name.into(), previous: None }
}

/// A cluster with the key `a`, which has three versions.
fn with_versions() -> Replica {
    let mut replica = cluster();
    for change in [create("a", |_| {}), rotate("a", 1), rotate("a", 2)] {
        replica.expect_ok(change);
    }
    replica
}

/// Applies the changes of state format 8 that protect keys from mistakes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let (mut replica, _) = certificates::history();
    replica.expect_ok(SwitchFormat { to: FORMAT_8 });
    replica.expect_ok(kit(40, |_| {}));
    let escrow = at::escrow(Epoch(1), model_types::KitId(id(40)));
    replica.records.insert(escrow, trust::encode(&vec![0xe5_u8; 4]));
    let backup = replica.clone();
    destroy(&mut replica, "ca-a");
    back_up(&mut replica);
    let changes = [
        shared().into(),
        recovery(&replica, &backup, "ca-a", None).into(),
        protect(Edit::Clear, Edit::Set(DAY)),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn a_key_returns_disabled_with_the_restrictions_from_after_its_backup() {
    let mut replica = with_versions();
    let backup = replica.clone();
    replica.expect_ok(compromise("a", V1));
    replica.expect_ok(DisableVersion { target: target("a"), version: V2 });
    destroy(&mut replica, "a");
    let mut from_list = restored(&backup, replica.tombstone_list());

    let change = recovery(&replica, &backup, "a", None);
    replica.expect_ok(change.clone());
    assert_eq!(
        states(&replica, "a"),
        [State::Disabled, State::Compromised, State::Disabled, State::Enabled]
    );
    recover(&mut from_list, &backup, "a");
    assert_eq!(from_list.version("a", V1).state, KeyState::Compromised);

    destroy(&mut replica, "a");
    assert!(replica.expect_rejection(change).to_string().contains("works once"));
}

#[test]
fn a_version_is_disabled_if_the_history_no_longer_tells_its_state() {
    let mut replica = with_versions();
    let backup = replica.clone();
    wait(&mut replica, MINUTE);
    replica.expect_ok(DisableVersion { target: target("a"), version: V1 });
    for change in std::iter::repeat_n([disable("a"), enable("a")], 8).flatten() {
        replica.expect_ok(change);
    }
    destroy(&mut replica, "a");
    recover(&mut replica, &backup, "a");
    assert_eq!(replica.version("a", V1).state, KeyState::Disabled);
}

#[test]
fn only_lost_material_of_the_same_version_is_replaced() {
    let mut replica = with_versions();
    let backup = replica.clone();
    let usable = recovery(&replica, &backup, "a", Some(V2));
    assert!(
        replica
            .expect_rejection(usable.clone())
            .to_string()
            .contains("neither destroyed nor damaged")
    );

    let mut damaged = usable;
    damaged.material[0].replaces_damaged = true;
    let mut other = damaged.clone();
    other.saved.versions[0].id.created_at.0 += 1;
    replica.expect_rejection(other);
    replica.expect_rejection(RecoverKey { target: target("b"), ..damaged.clone() });
    replica.expect_ok(damaged);
    assert_eq!(
        states(&replica, "a"),
        [State::Enabled, State::Enabled, State::Disabled, State::Enabled]
    );
}

#[test]
fn names_return_if_they_are_free_and_a_past_expiry_does_not() {
    let mut replica = cluster();
    replica.expect_ok(with("a", LifecyclePatch { expires_at: hours(2), ..NONE }, |_| {}));
    replica.expect_ok(create("b", |_| {}));
    replica.expect_ok(alias("a", "free"));
    replica.expect_ok(alias("a", "taken"));
    let backup = replica.clone();
    destroy(&mut replica, "a");
    replica.expect_ok(alias("b", "taken"));

    let mut renamed = replica.clone();
    renamed.expect_ok(alias("b", "a"));
    recover(&mut renamed, &backup, "a");
    let key = view::key_by_id(&renamed.records, backup.key("a").id).unwrap().unwrap();
    assert_eq!(key.name, key.generated_name());

    recover(&mut replica, &backup, "a");
    wait(&mut replica, Span::from_hours(24 * 90));
    assert_eq!(replica.key("a").state, KeyState::Disabled);
    let holder =
        |name| view::alias(&replica.records, &Namespace::default(), name).unwrap().unwrap().key;
    assert_eq!(["free", "taken"].map(holder), ["a", "b"].map(key_name));
}

#[test]
fn only_a_list_from_after_the_second_destruction_erases_a_recovered_key() {
    let mut replica = with_versions();
    let backup = replica.clone();
    destroy(&mut replica, "a");
    let first = replica.tombstone_list();
    recover(&mut replica, &backup, "a");
    replica.expect_ok(enable("a"));
    let mut successor = replica.clone();
    successor.create_successor(&plan(&replica)).unwrap();
    for state in [&replica, &successor] {
        for list in [first.clone(), in_old_form(first.clone())] {
            assert_eq!(states(&restored(state, list), "a"), [State::Enabled; 4]);
        }
    }
    let recovered = replica.clone();
    destroy(&mut replica, "a");
    for state in [&recovered, &successor] {
        assert_eq!(states(&restored(state, replica.tombstone_list()), "a"), [State::Destroyed; 4]);
    }
    let last = view::destruction_revision(&replica.records, &replica.key("a")).unwrap();
    assert!(last.0 > recovered.index, "a certificate must date the second destruction");
}

#[test]
fn a_lost_hsm_exposes_a_version_that_was_destroyed_in_between() {
    let mut replica = with_versions();
    let backup = replica.clone();
    let mut exposed = vec![];
    destroy(&mut replica, "a");
    replica.expect_ok(SetStanding { node: N2, standing: MembershipState::Removed });
    replica.expect_ok(EvictLost { node: N2, keys: 1 });
    replica.expect_ok(propose_escrowed(2, &[N1, N3], &[40]));
    replica.expect_ok(acknowledge(2, N1));
    replica.expect_ok(acknowledge(2, N3));
    recover(&mut replica, &backup, "a");
    let exposures = view::exposures(&replica.records).unwrap();
    for version in [V1, V3] {
        let stored = replica.version("a", version);
        assert_eq!(stored.wrapped.as_ref().unwrap().epoch, Epoch(2));
        exposed.push(
            view::exposed_at(&replica.records, &exposures, replica.key("a").id, &stored).unwrap(),
        );
    }
    assert_eq!(exposed, [Some(exposures[0].at); 2]);
    assert!(replica.key("a").lifecycle.needs_rotation);
}

#[test]
fn a_ca_returns_with_every_revocation_and_without_requesters() {
    let (mut replica, _) = certificates::history();
    let id = replica.key("ca-a").id;
    let revoked =
        |replica: &Replica| view::revocations(&replica.records, (id, V1), None, 9).unwrap().len();
    let backup = replica.clone();
    for (format, expected) in [(FORMAT_7, 2), (FORMAT_8, 3)] {
        replica = backup.clone();
        replica.expect_ok(SwitchFormat { to: format });
        replica.expect_ok(certificates::revocation(3));
        destroy(&mut replica, "ca-a");
        assert_eq!(view::has_kept_revocations(&replica.records, id).unwrap(), format == FORMAT_8);
        replica.expect_ok(SwitchFormat { to: FORMAT_8 });
        recover(&mut replica, &backup, "ca-a");
        assert_eq!(revoked(&replica), expected);
        let issuing = view::issuing_key(&replica.records, id, V1).unwrap().unwrap();
        assert_eq!((issuing.revocations, issuing.list), (expected as u64, None));
        assert_eq!(view::chain(&replica.records, id, V1).unwrap(), Some(vec![4]));
        let profiles = view::profiles(&replica.records, id, None, 9).unwrap();
        assert_eq!(
            profiles.iter().map(|profile| profile.requesters.len()).collect::<Vec<_>>(),
            [0]
        );
        assert_eq!(view::acme_binding(&replica.records, certificates::BINDING).unwrap(), None);
    }
    destroy(&mut replica, "ca-a");
    let mut from_list = backup.clone();
    let tombstones = Some(replica.tombstone_list());
    from_list
        .create_successor(&SuccessionPlan { tombstones, format: FORMAT_8, ..plan(&backup) })
        .unwrap();
    recover(&mut from_list, &backup, "ca-a");
    assert_eq!(revoked(&from_list), 3, "the list has the revocations of a destroyed CA");
}

#[test]
fn an_intermediate_waits_for_a_parent_whose_revocations_were_not_kept() {
    let (mut replica, _) = certificates::history();
    replica.expect_ok(SwitchFormat { to: FORMAT_7 });
    let serial = certificates::revocation(9).serial;
    let chain = CaChain { der: serial.as_bytes().into(), not_after: serial.expires_at() };
    replica.expect_ok(CreateCa {
        ca: CaName { namespace: Namespace::default(), name: name("b") },
        subject: "CN=B".into(),
        issuer: CaIssuer::Parent(name("a")),
        key: CreateKey {
            algorithm: model_types::Algorithm::EcdsaP256,
            purpose: model_types::Purpose::CertificateAuthority,
            ..new_key("ca-b")
        },
        credential: CaCredential::Certified { chain, signer: None },
    });
    let backup = replica.clone();
    for key in ["ca-b", "ca-a"] {
        destroy(&mut replica, key);
    }
    replica.expect_ok(SwitchFormat { to: FORMAT_8 });
    let command = replica.command(recovery(&replica, &backup, "ca-b", None));
    let rejection = replica.run(&command).unwrap_err().to_string();
    assert!(rejection.contains("ca-a may have revoked this one"), "{rejection}");
    for key in ["ca-a", "ca-b"] {
        recover(&mut replica, &backup, key);
    }
}

#[test]
fn a_trimmed_version_is_available_again_after_a_cancellation_or_a_recovery() {
    let mut replica = with_versions();
    let backup = replica.clone();
    let (new, versions, patch, life) = Default::default();
    let transit = TransitProperties { min_available: Some(V3), ..TransitProperties::default() };
    let destroy_before = Some(V3);
    replica.expect_ok(PutTransitKey {
        target: target("a"),
        new,
        transit,
        versions,
        destroy_before,
        patch,
        life,
    });
    let available = |replica: &Replica| replica.key("a").lifecycle.transit.min_available;
    assert_eq!(available(&replica), Some(V3));
    replica.expect_ok(CancelVersionDestruction { target: target("a"), version: V2 });
    assert_eq!(available(&replica), Some(V2));
    wait(&mut replica, Span::from_hours(30 * 24));
    wait(&mut replica, MINUTE);
    recover(&mut replica, &backup, "a");
    assert_eq!(available(&replica), None);
}
