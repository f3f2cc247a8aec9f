//! Decides which guards a client's change must pass. Performs no I/O.

/// What is known about a change before its effects are computed.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent of each other")]
pub(super) struct GuardFacts {
    /// Whether the action has a permission, against which policies are checked.
    pub(super) has_permission: bool,
    /// Whether a rule can cover one of the permissions that were used, or the action declares further
    /// effects. Neither holds for a revocation, which therefore never waits.
    pub(super) may_have_guarded_effects: bool,
    /// Whether the request needs a second admin, or executes an approval.
    pub(super) needs_approval: bool,
    pub(super) has_approval_rules: bool,
    /// Whether a policy, an ownership restriction or `destruction_unused_for` applies.
    pub(super) has_effect_guards: bool,
}

/// The guards that a change must pass.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum GuardPlan {
    /// No guard can stop the change, so its effects need not be computed.
    None,
    /// Policies, ownership and safeguards.
    Effects,
    /// Those, and approval rules.
    EffectsAndApproval,
}

impl GuardFacts {
    pub(super) fn plan(self) -> GuardPlan {
        if !self.has_permission || !(self.may_have_guarded_effects || self.needs_approval) {
            GuardPlan::None
        } else if self.needs_approval || self.has_approval_rules {
            GuardPlan::EffectsAndApproval
        } else if self.has_effect_guards {
            GuardPlan::Effects
        } else {
            GuardPlan::None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listed_changes_skip_a_guard() {
        let unguarded = GuardFacts {
            has_permission: true,
            may_have_guarded_effects: true,
            ..GuardFacts::default()
        };
        let guarded = GuardFacts { has_approval_rules: true, has_effect_guards: true, ..unguarded };
        let revocation = GuardFacts { may_have_guarded_effects: false, ..guarded };
        for (facts, plan) in [
            (unguarded, GuardPlan::None),
            (GuardFacts { has_effect_guards: true, ..unguarded }, GuardPlan::Effects),
            (GuardFacts { has_approval_rules: true, ..unguarded }, GuardPlan::EffectsAndApproval),
            (GuardFacts { needs_approval: true, ..unguarded }, GuardPlan::EffectsAndApproval),
            (guarded, GuardPlan::EffectsAndApproval),
            (
                GuardFacts { has_permission: false, needs_approval: true, ..guarded },
                GuardPlan::None,
            ),
            (revocation, GuardPlan::None),
            (GuardFacts { needs_approval: true, ..revocation }, GuardPlan::EffectsAndApproval),
        ] {
            assert_eq!(facts.plan(), plan, "{facts:?}");
        }
    }
}
