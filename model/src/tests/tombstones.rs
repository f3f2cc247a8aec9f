//! Tests of the tombstone list, which keeps disabled and destroyed keys unusable after a restore.

use model_types::{KeyName, Namespace};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::{
    Change, DisableVersion, Forbidden, Plan, ScheduleVersionDestruction, Step, TakeStep, Tombstone,
    Tombstones, view,
};

fn all(replica: &Replica, page: usize) -> Vec<Tombstone> {
    let (mut all, mut after) = (Vec::new(), None::<(Namespace, KeyName)>);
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
fn all_that_is_forbidden_is_named_and_nothing_else() {
    let mut replica = Replica::of_one();
    assert_eq!(all(&replica, 10), []);
    for name in ["alive", "disabled", "doomed", "gone", "rotated"] {
        replica.ok(create(name, |_| {}));
    }
    replica.ok(schedule_destruction("gone", None));
    replica.pass(DAY);
    replica.ok(disable("disabled"));
    replica.ok(schedule_destruction("doomed", None));
    for from in 1..=3 {
        replica.ok(rotate("rotated", from));
    }
    replica.ok(DisableVersion { target: target("rotated"), version: V1 });
    let version = Change::from(ScheduleVersionDestruction {
        target: target("rotated"),
        version: V2,
        after: None,
    });
    replica.ok(version);

    let at = replica.now.plus(DAY);
    let stone = |name: &str, version, forbidden| {
        let key = replica.key(name).id;
        Tombstone { key, version, forbidden, final_phase: None, still_processes: false }
    };
    let expected = [
        stone("disabled", None, Forbidden::Disabled),
        stone("doomed", None, Forbidden::DestructionScheduled { at }),
        stone("gone", None, Forbidden::Destroyed),
        stone("rotated", Some(V1), Forbidden::Disabled),
        stone("rotated", Some(V2), Forbidden::DestructionScheduled { at }),
    ];
    for page in [1, 2, 5, 100] {
        assert_eq!(all(&replica, page), expected, "in pages of {page} keys");
    }
}

#[test]
fn a_restore_reproduces_the_state_and_phase_of_keys_and_versions() {
    let compromise = || Step::Compromise { occurred_at: None, reason: "leaked".into() };
    let schedule = Step::ScheduleDestruction { at: audited().now.plus(DAY) };
    for steps in [
        vec![Step::Suspend],
        vec![Step::Deactivate],
        vec![compromise()],
        vec![Step::Deactivate, Step::Disable],
        vec![compromise(), Step::Disable],
        vec![compromise(), schedule],
    ] {
        for version in [None, Some(V1)] {
            let (mut backup, mut live) = (audited(), audited());
            for step in &steps {
                live.ok(TakeStep { target: target("k"), version, step: step.clone() });
            }
            let tombstones =
                Some(Tombstones { cluster: None, index: live.index, list: all(&live, 9) });
            backup.succeed(&Plan { tombstones, ..plan(&backup) }).unwrap();
            let lifecycle = |replica: &Replica| {
                let (key, held) = (replica.key("k"), replica.version("k", V1));
                (key.state, key.life.phase, held.state, held.phase)
            };
            assert_eq!(lifecycle(&backup), lifecycle(&live), "{steps:?} of {version:?}");
        }
    }
}
