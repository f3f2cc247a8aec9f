//! Tests the list of revocations that a restore of an earlier state omits.

use super::changes::*;
use super::lifecycle::{NONE, amend, begin_import, external, hours, import, step, with};
use crate::*;

#[test]
fn restrictions_that_change_no_state_are_listed() {
    let mut earlier = super::aws::history().0;
    for change in [
        with("later", LifecyclePatch { activate_at: hours(1), ..NONE }, |_| {}),
        external("e"),
        begin_import("e", 70),
        import("e", 70, V1, Edit::Keep),
        step("e", Some(V1), LifecycleStep::Disable),
        disable("e"),
    ] {
        earlier.expect_ok(change);
    }
    let alias = || "app/current".to_owned();
    let cases: [(Change, &str); _] = [
        (
            amend("later", LifecyclePatch { activate_at: hours(9), ..NONE }),
            "key default/later: activate_at changed",
        ),
        (
            DeleteMaterial { target: target("e") }.into(),
            "key default/e version 1: imported material deleted",
        ),
        (
            PutAlias { target: target("k"), name: alias(), previous: Some(key_name("a")) }.into(),
            "alias app/current of the key default/a: moved to the key k",
        ),
        (
            DeleteAlias { target: target("a"), name: alias() }.into(),
            "alias app/current of the key default/a: deleted",
        ),
    ];
    for (change, expected) in cases {
        let mut later = earlier.clone();
        later.expect_ok(change);
        let omitted = later_revocations(&earlier.records, &later.records).unwrap();
        let describe = |later: &LaterRevocation| format!("{}: {}", later.subject, later.change);
        assert_eq!(omitted.iter().map(describe).collect::<Vec<_>>(), [expected]);
    }
}
