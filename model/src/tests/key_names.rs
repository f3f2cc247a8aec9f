//! Tests of what state format 6 added to keys: released names, rotation on demand, and Vault's results.

use model_types::{Action, KeyName, State, Version};

use super::audit::{attribution, audited, encrypt_batch};
use super::aws::grants;
use super::changes::*;
use super::lifecycle::backup;
use super::replica::*;
use crate::*;

/// A replica in format 6 whose key `a` has an alias, two grants and an AWS key policy.
fn upgraded() -> Replica {
    let mut replica = super::aws::history().0;
    replica.expect_ok(SwitchFormat { to: 6 });
    replica
}

/// Creates a key that is named `a`, and has the id of `new_key(id_of)`.
fn successor(id_of: &str) -> Change {
    CreateKey { name: key_name("a"), ..new_key(id_of) }.into()
}

fn generated_name(id_of: &str) -> String {
    format!("deleted-{}", new_key(id_of).id)
}

fn has_policy_document(replica: &Replica, key: &str) -> bool {
    view::policy_document(&replica.records, replica.key(key).id).unwrap().is_some()
}

/// Applies each of these changes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = upgraded();
    let restore = backup(&replica, "a");
    let old = generated_name("a");
    let rotation = RotateKey { target: target("a"), from: V1, wrapped: new_key("a").wrapped };
    let changes: [Change; 10] = [
        DeleteKey { target: target("a") }.into(),
        RestoreDeletedKey { target: target("a"), restore }.into(),
        RotateOnDemand(rotation).into(),
        schedule_destruction("a", None),
        ReleaseName { target: target("a") }.into(),
        successor("b"),
        DeleteKey { target: target("a") }.into(),
        cancel_destruction(&old),
        RestoreName { target: target(&old) }.into(),
        enable("a"),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn a_name_is_released_only_in_format_6_and_only_by_a_deleted_key() {
    let release = || ReleaseName { target: target("a") };
    let rejection = super::aws::history().0.expect_rejection(release());
    assert!(matches!(rejection, Reject::NeedsFormat { needed: 6, .. }));

    let mut replica = upgraded();
    assert!(matches!(replica.expect_rejection(release()), Reject::WrongState(_)));
    replica.expect_ok(schedule_destruction("a", None));
    assert!(matches!(replica.expect_rejection(successor("b")), Reject::AlreadyExists(_)));
    replica.expect_ok(release());
    replica.expect_ok(cancel_destruction("a"));
    assert!(matches!(replica.expect_rejection(successor("b")), Reject::AlreadyExists(_)));
}

#[test]
fn the_new_key_inherits_nothing() {
    let mut replica = upgraded();
    replica.expect_ok(DeleteKey { target: target("a") });
    replica.expect_ok(successor("b"));
    let new = replica.key("a");
    assert_eq!((new.id, new.lifecycle.rules.has_policies), (new_key("b").id, false));
    assert_eq!(grants(&replica), [0; 0]);
    assert!(!has_policy_document(&replica, "a"));
    assert_eq!(view::alias_names(&replica.records, new.id).unwrap(), [""; 0]);

    let old = replica.key(&generated_name("a"));
    assert_eq!(old.former_name().map(KeyName::as_str), Some("a"));
    assert_eq!(old.state.kind(), State::DestructionScheduled);
    assert!(has_policy_document(&replica, &generated_name("a")));
    assert_eq!(view::alias_names(&replica.records, old.id).unwrap(), ["app/current"]);
}

#[test]
fn a_renamed_key_is_still_destroyed_on_time() {
    let mut replica = upgraded();
    replica.expect_ok(DeleteKey { target: target("a") });
    replica.expect_ok(successor("b"));
    replica.advance_time(model_types::Span::from_hours(31 * 24));
    assert_eq!(replica.key(&generated_name("a")).state.kind(), State::Destroyed);
    assert_eq!(replica.key("a").state.kind(), State::Enabled);
}

#[test]
fn a_key_gets_its_name_back_with_its_grants_and_policies() {
    let replica = history().0;
    let key = replica.key("a");
    assert_eq!((key.id, key.primary, key.former_name()), (new_key("a").id, Version(2), None));
    assert_eq!(grants(&replica), [1, 2]);
    assert!(has_policy_document(&replica, "a"));
    assert!(replica.key(&generated_name("b")).is_deleted());
}

#[test]
fn a_name_in_use_is_not_taken_back() {
    let mut replica = upgraded();
    replica.expect_ok(DeleteKey { target: target("a") });
    replica.expect_ok(successor("b"));
    let old = generated_name("a");
    replica.expect_ok(cancel_destruction(&old));
    let rejection = replica.expect_rejection(RestoreName { target: target(&old) });
    assert!(matches!(rejection, Reject::AlreadyExists(_)), "{rejection}");
}

#[test]
fn only_a_new_period_or_an_ordinary_rotation_restarts_the_schedule() {
    let mut replica = upgraded();
    replica.expect_ok(create("r", |new| new.rotation_period = Some(DAY)));
    let due = replica.key("r").rotates_at();
    replica.advance_time(HOUR);
    let rotation = RotateKey { target: target("r"), from: V1, wrapped: new_key("r").wrapped };
    replica.expect_ok(RotateOnDemand(rotation));
    let patch = KeyPatch { rotation_period: Some(Some(DAY)), ..KeyPatch::default() };
    replica.expect_ok(UpdateKey { target: target("r"), patch });
    assert_eq!(replica.key("r").rotates_at(), due);
    replica.expect_ok(rotate("r", 2));
    assert!(replica.key("r").rotates_at() > due);
}

#[test]
fn only_versions_added_in_format_6_follow_vault() {
    let mut replica = audited();
    replica.expect_ok(SwitchFormat { to: 6 });
    assert!(!replica.key("k").follows_vault(V1));
    replica.expect_ok(rotate("k", 1));
    assert_eq!([V1, Version(2)].map(|it| replica.key("k").follows_vault(it)), [false, true]);
}

#[test]
fn an_encryption_key_is_left_to_its_owner_once_it_has_made_an_hmac() {
    let mut replica = audited();
    replica.expect_ok(SwitchFormat { to: 6 });
    let revision = replica.key("k").revision;
    for (number, action) in [Action::Encrypt, Action::Mac].into_iter().enumerate() {
        let mut batch = encrypt_batch(&replica, &[]);
        batch.uses[0].operation.0 = id(number as u64);
        batch.uses[0].attribution = attribution(action);
        replica.expect_ok(batch);
        assert_eq!(replica.key("k").is_left_to_owner(), action == Action::Mac);
    }
    assert_eq!(replica.key("k").revision, revision);
}
