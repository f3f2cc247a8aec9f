//! Tests of the tombstone list, which keeps disabled and destroyed keys unusable after a restore.

use model_types::{KeyName, Namespace};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::{
    Change, DisableVersion, LifecycleStep, MaterialId, ScheduleVersionDestruction, SuccessionPlan,
    TakeStep, Tombstone, TombstoneState, view,
};

fn all(replica: &Replica, page: usize) -> Vec<Tombstone> {
    let mut all = Vec::new();
    let mut after = None::<(Namespace, KeyName)>;
    loop {
        let from = after.as_ref().map(|(namespace, name)| (namespace, name.as_str()));
        let (tombstones, last) = view::tombstones(&replica.records, from, page).unwrap();
        all.extend(tombstones);
        after = last;
        if after.is_none() {
            return all;
        }
    }
}

#[test]
fn tombstones_list_exactly_the_unusable_keys() {
    let mut replica = Replica::single_node();
    assert_eq!(all(&replica, 10), []);
    for name in ["alive", "disabled", "doomed", "gone", "rotated"] {
        replica.expect_ok(create(name, |_| {}));
    }
    replica.expect_ok(schedule_destruction("gone", None));
    replica.advance_time(DAY);
    replica.expect_ok(disable("disabled"));
    replica.expect_ok(schedule_destruction("doomed", None));
    for from in 1..=3 {
        replica.expect_ok(rotate("rotated", from));
    }
    replica.expect_ok(DisableVersion { target: target("rotated"), version: V1 });
    let version = Change::from(ScheduleVersionDestruction {
        target: target("rotated"),
        version: V2,
        after: None,
    });
    replica.expect_ok(version);

    let at = replica.now.plus(DAY);
    let tombstone = |name: &str, version: Option<_>, forbidden| {
        let identified = version.or((forbidden == TombstoneState::Destroyed).then_some(V1));
        let material = identified.map(|version| MaterialId::of(&replica.version(name, version)));
        let key = replica.key(name).id;
        let destroyed_at = replica.key(name).state.destroyed_at();
        Tombstone {
            key,
            version,
            forbidden,
            final_phase: None,
            still_processes: false,
            destroyed_at,
            material: Vec::from_iter(material),
            awaits_import: false,
        }
    };
    let expected = [
        tombstone("disabled", None, TombstoneState::Disabled),
        tombstone("doomed", None, TombstoneState::DestructionScheduled { at }),
        tombstone("gone", None, TombstoneState::Destroyed),
        tombstone("rotated", Some(V1), TombstoneState::Disabled),
        tombstone("rotated", Some(V2), TombstoneState::DestructionScheduled { at }),
    ];
    for page in [1, 2, 5, 100] {
        assert_eq!(all(&replica, page), expected, "in pages of {page} keys");
    }
}

#[test]
fn a_restore_reproduces_the_state_and_phase_of_keys_and_versions() {
    let compromise = || LifecycleStep::Compromise { occurred_at: None, reason: "leaked".into() };
    let schedule = LifecycleStep::ScheduleDestruction {
        at: audited().now.plus(crate::ERASURE_HOLD).plus(DAY),
    };
    for steps in [
        vec![LifecycleStep::Suspend],
        vec![LifecycleStep::Deactivate],
        vec![compromise()],
        vec![LifecycleStep::Deactivate, LifecycleStep::Disable],
        vec![compromise(), LifecycleStep::Disable],
        vec![compromise(), schedule],
    ] {
        for version in [None, Some(V1)] {
            let mut backup = audited();
            let mut live = audited();
            for step in &steps {
                live.expect_ok(TakeStep { target: target("k"), version, step: step.clone() });
            }
            let tombstones = Some(live.tombstone_list());
            backup.create_successor(&SuccessionPlan { tombstones, ..plan(&backup) }).unwrap();
            let lifecycle = |replica: &Replica| {
                let key = replica.key("k");
                let stored = replica.version("k", V1);
                (key.state, key.lifecycle.phase, stored.state, stored.phase)
            };
            assert_eq!(lifecycle(&backup), lifecycle(&live), "{steps:?} of {version:?}");
        }
    }
}
