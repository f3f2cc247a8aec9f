//! Cedar action groups: those that define roles, and those that collect actions with the same
//! effect.

use std::collections::BTreeMap;

use model_types::{Effect, Right};

/// The groups of effects, each with the actions that always have the effect.
pub(crate) fn effect_groups() -> BTreeMap<&'static str, Vec<Right>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for right in Right::ALL {
        for group in right.effects().iter().filter_map(|effect| effect.policy_group()) {
            groups.entry(group).or_default().push(*right);
        }
    }
    groups
}

/// The names of all groups that contain the action.
pub(crate) fn groups_of(right: Right) -> impl Iterator<Item = &'static str> {
    let by_effect = right.effects().iter().filter_map(|effect| effect.policy_group());
    right.groups().iter().map(|group| group.as_str()).chain(by_effect)
}

/// Whether `action in Action::"<name>"` is true for the action.
pub(crate) fn is_in(right: Right, name: &str) -> bool {
    right.as_str() == name || groups_of(right).any(|group| group == name)
}

/// Returns `name` if it is the name of a group of effects.
pub(crate) fn effect_group(name: &str) -> Option<&'static str> {
    Effect::ALL.iter().filter_map(|effect| effect.policy_group()).find(|group| *group == name)
}
