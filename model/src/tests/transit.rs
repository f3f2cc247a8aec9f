//! Tests of keys with the properties of Vault's transit API.

use model_types::{Origin, Revision, State, Time, Version};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::*;

pub(super) fn migration(last_version: u32, is_finished: bool) -> TransitProperties {
    let migration =
        Migration { last_version: Version(last_version), is_finished, uses_xchacha: false };
    TransitProperties {
        migration: Some(migration),
        allows_rotation: true,
        ..TransitProperties::default()
    }
}

pub(super) fn put(transit: TransitProperties, versions: &[u32]) -> PutTransitKey {
    let version = |number: &u32| {
        KeyVersion::new(Version(*number), Some(new_key("m").wrapped), Time(1), Revision::default())
    };
    let traits = KeyTraits { origin: Origin::External, ..KeyTraits::default() };
    PutTransitKey {
        target: target("m"),
        new: versions.contains(&1).then(|| CreateKey { traits, ..new_key("m") }),
        transit,
        versions: versions.iter().map(version).collect(),
        destroy_before: None,
        patch: KeyPatch { rotation_period: Some(Some(HOUR)), ..KeyPatch::default() },
        life: LifecyclePatch::default(),
    }
}

fn rotation(from: u32) -> Change {
    RotateKey { target: target("m"), from: Version(from), wrapped: new_key("m").wrapped }.into()
}

fn run(replica: &mut Replica, change: impl Into<Change>) -> Result<Receipt, Reject> {
    let command = replica.command(change.into());
    replica.run(&command).map(|it| it.receipt)
}

fn stored_key(replica: &Replica) -> Key {
    view::key_by_id(&replica.records, new_key("m").id).unwrap().unwrap()
}

/// Applies each of these changes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let mut commands = Vec::new();
    let trim = PutTransitKey { destroy_before: Some(Version(2)), ..put(migration(3, true), &[]) };
    let changes: [Change; 4] = [
        SwitchFormat { to: 5 }.into(),
        put(migration(2, false), &[1, 2]).into(),
        put(migration(3, true), &[3]).into(),
        trim.into(),
    ];
    for change in changes {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        commands.push(command);
    }
    (replica, commands)
}

#[test]
fn nothing_rotates_a_key_until_its_migration_is_finished() {
    let mut replica = audited();
    let create = put(migration(2, false), &[1, 2]);
    assert!(matches!(run(&mut replica, create.clone()), Err(Reject::NeedsFormat { .. })));
    run(&mut replica, SwitchFormat { to: 5 }).unwrap();
    run(&mut replica, create).unwrap();
    let key = stored_key(&replica);
    assert_eq!((key.primary, key.state, key.rotates_at()), (Version(2), KeyState::Enabled, None));
    assert!(key.is_left_to_owner());
    assert!(matches!(run(&mut replica, rotation(2)), Err(Reject::WrongState(_))));
    assert!(matches!(
        run(&mut replica, put(migration(4, false), &[4])),
        Err(Reject::StaleVersion { .. })
    ));

    run(&mut replica, put(migration(2, true), &[])).unwrap();
    assert!(stored_key(&replica).rotates_at().is_some());
    run(&mut replica, rotation(2)).unwrap();
    let key = stored_key(&replica);
    assert!(key.is_left_to_owner(), "programs may have stored its HMACs");
    assert_eq!([2, 3].map(|it| key.messages_max(Version(it))), [Some(1 << 32), None]);
}

#[test]
fn trimming_schedules_the_destruction_of_older_versions_only() {
    let replica = history().0;
    let state = |number| {
        view::version(&replica.records, new_key("m").id, Version(number))
            .unwrap()
            .unwrap()
            .state
            .kind()
    };
    assert_eq!([1, 2, 3].map(state), [State::DestructionScheduled, State::Enabled, State::Enabled]);
}
