//! Runs the tests in `chaos-tests/guards`, which look for ways around a guard in all protocols.

use crate::e2e::support::pytest::pytest;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_known_route_bypasses_a_guard() {
    pytest("guards", "test_cases.py", 1).await;
}

mod sequences {
    macro_rules! tests {
        ($($name:ident),+) => {$(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $name() {
                let test = concat!("test_sequences.py::test_", stringify!($name));
                super::pytest("guards", test, 1).await;
            }
        )+};
    }

    tests!(
        every_operation_has_a_generator,
        without_a_guard_every_generator_works_and_every_effect_is_seen,
        a_forbid_of_a_group_prevents_its_effect,
        no_other_operation_uses_or_changes_a_cas_key,
        an_aws_deny_prevents_its_effect,
        a_certificate_revokes_only_its_own_keys,
        one_person_achieves_nothing_that_a_rule_covers,
        an_approver_of_one_namespace_widens_nothing_outside_it
    );
}
