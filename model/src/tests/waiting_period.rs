//! Tests of the default waiting period, after a destruction and after an expiry.

use model_types::{Effect, Scope, Span, State};

use super::backup_before_use::protect;
use super::changes::*;
use super::continuous_backup::with_kit;
use super::erasure_hold::wait;
use super::key_recovery::cluster;
use super::lifecycle::{NONE, begin_import, external, hours, with};
use super::replica::Replica;
use crate::*;

const MONTH: Span = Span::from_hours(30 * 24);

fn set_min(min: Span) -> PatchSettings {
    PatchSettings(SettingsPatch { min_destruction_after: Some(min), idempotency_window: None })
}

/// Returns the waiting periods of each command that destroys without naming one.
fn periods(mut replica: Replica) -> [Span; 4] {
    for name in ["a", "b", "c", "d"] {
        replica.expect_ok(create(name, |_| {}));
        replica.expect_ok(rotate(name, 1));
    }
    let (new, transit, versions, patch, life) = Default::default();
    let destroy_before = Some(V2);
    let changes: [Change; _] = [
        schedule_destruction("a", None),
        DeleteKey { target: target("b") }.into(),
        ScheduleVersionDestruction { target: target("c"), version: V1, after: None }.into(),
        PutTransitKey { target: target("d"), new, transit, versions, destroy_before, patch, life }
            .into(),
    ];
    for change in changes {
        replica.expect_ok(change);
    }
    ["a", "b", "c", "d"].map(|name| {
        let key = replica.key(name);
        let at = key.state.destroy_at().or(replica.version(name, V1).state.destroy_at());
        Span(at.unwrap().0 - key.updated_at.0)
    })
}

#[test]
fn every_destruction_waits_for_the_default_period() {
    assert_eq!(periods(with_kit()), [DAY; 4], "format 7 keeps its rule");
    let year = Span::from_hours(365 * 24);
    for (min, chosen, expected) in [
        (DAY, Edit::Keep, MONTH),
        (year, Edit::Keep, year),
        (HOUR, Edit::Keep, HOUR),
        (HOUR, Edit::Set(DAY), DAY),
        (DAY, Edit::Set(DAY), DAY),
        (year, Edit::Set(DAY), year),
    ] {
        let mut replica = cluster();
        replica.expect_ok(protect(Edit::Keep, chosen));
        replica.expect_ok(set_min(min));
        assert_eq!(periods(replica), [expected; 4], "{min:?} {chosen:?}");
    }
    cluster().expect_rejection(protect(Edit::Keep, Edit::Set(HOUR)));
}

#[test]
fn every_way_to_shorten_the_period_removes_a_safeguard() {
    let replica = cluster();
    for (change, is_shorter) in [
        (protect(Edit::Keep, Edit::Set(DAY)), true),
        (set_min(HOUR).into(), true),
        (protect(Edit::Keep, Edit::Set(MONTH)), false),
    ] {
        let effects = change.effects(&replica.records, &alice(), replica.now).unwrap().effects;
        assert_eq!(effects.contains(&(Scope::Cluster, Effect::RemoveSafeguard)), is_shorter);
    }
}

#[test]
fn an_expiry_stops_use_on_time_and_erases_after_the_period() {
    let mut replica = cluster();
    replica.expect_ok(external("import"));
    replica.expect_ok(begin_import("import", 7));
    for name in ["a", "b"] {
        replica.expect_ok(with(name, LifecyclePatch { expires_at: hours(1), ..NONE }, |_| {}));
    }
    let erased_at = START_TIME.plus(HOUR).plus(MONTH);
    let early = view::key_as_of(&replica.records, replica.key("a"), START_TIME.plus(HOUR)).unwrap();
    assert_eq!(early.state, KeyState::DestructionScheduled { at: erased_at });

    wait(&mut replica, Span(MONTH.0 - HOUR.0));
    assert_eq!(replica.key("a").state, early.state);
    let import_key = view::key_by_id(&replica.records, model_types::KeyId(id(7))).unwrap();
    assert_eq!(import_key, None, "an internal key is erased when it expires");
    replica.expect_ok(cancel_destruction("b"));
    wait(&mut replica, DAY);
    assert_eq!(
        ["a", "b"].map(|name| replica.key(name).state.kind()),
        [State::Destroyed, State::Disabled]
    );
}
