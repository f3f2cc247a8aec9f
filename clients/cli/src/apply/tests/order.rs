//! Checks on a small model of access that no prefix of a plan allows more than the old or the new configuration.

use std::collections::BTreeSet;
use std::fmt::Write;

use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

use super::*;
use crate::apply::plan::{Step, StepAction};
use crate::apply::state::StoredObject;
use crate::apply::{cedar, fields};

const USERS: [&str; 3] = ["user:id/a", "user:id/b", "user:id/c"];
const KEYS: [&str; 2] = ["k0", "k1"];
const TIERS: [&str; 2] = ["gold", "silver"];
/// The key to which each policy is attached.
const POLICY_KEYS: [Option<&str>; 3] = [None, None, Some("k1")];

/// A statement about one user, and optionally about the keys of one tier.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Rule {
    is_forbid: bool,
    user: usize,
    tier: Option<usize>,
}

#[derive(Clone, Debug)]
struct Model {
    /// The tier of each key, starting with `k0`.
    tiers: Vec<usize>,
    bindings: BTreeSet<usize>,
    policies: Vec<BTreeSet<Rule>>,
}

fn models() -> impl Strategy<Value = Model> {
    let rule =
        (prop::bool::weighted(0.3), 0..USERS.len(), prop::option::weighted(0.3, 0..TIERS.len()));
    let rule = rule.prop_map(|(is_forbid, user, tier)| Rule { is_forbid, user, tier });
    (
        vec(0..TIERS.len(), 1..=KEYS.len()),
        btree_set(0..USERS.len(), 0..3),
        vec(btree_set(rule, 0..3), POLICY_KEYS.len()),
    )
        .prop_map(|(tiers, bindings, policies)| Model { tiers, bindings, policies })
}

impl Model {
    fn configuration(&self) -> Configuration {
        let mut text = "binding = []\npolicy = []\n[[namespace]]\nname = 'default'\n".to_owned();
        let mut entries = String::new();
        for (key, tier) in KEYS.iter().zip(&self.tiers) {
            writeln!(entries, "[[key]]\nname = '{key}'\nlabels.tier = '{}'", TIERS[*tier]).unwrap();
        }
        for user in &self.bindings {
            text = text.replace("binding = []\n", "");
            writeln!(entries, "[[binding]]\nsubject = '{}'\nrole = 'user'", USERS[*user]).unwrap();
        }
        for (id, (rules, key)) in self.policies.iter().zip(POLICY_KEYS).enumerate() {
            if rules.is_empty() || (key.is_some() && self.tiers.len() < KEYS.len()) {
                continue;
            }
            text = text.replace("policy = []\n", "");
            let key = key.map_or_default(|key| format!("key = '{key}'"));
            let statements: String = rules.iter().map(|rule| statement(*rule)).collect();
            writeln!(entries, "[[policy]]\nid = 'p{id}'\n{key}\ntext = '''{statements}'''")
                .unwrap();
        }
        parse("a.toml", &(text + &entries)).unwrap()
    }
}

fn statement(Rule { is_forbid, user, tier }: Rule) -> String {
    let effect = if is_forbid { "forbid" } else { "permit" };
    let condition =
        tier.map(|tier| format!(" when {{ resource.getTag(\"tier\") == \"{}\" }}", TIERS[tier]));
    format!(
        "{effect}(principal == User::\"{}\", action, resource){};\n",
        &USERS[user][5..],
        condition.unwrap_or_default()
    )
}

/// Each user with each key that they may use.
fn allowed(state: &ClusterState) -> BTreeSet<(&'static str, &'static str)> {
    let is_allowed = |(user, key): &(&str, &str)| {
        let Some(stored) = state.objects.get(&in_default(Kind::Key).object(key)) else {
            return false;
        };
        let tier = format!("\"{}\"", fields::text(&stored.fields, "labels.tier"));
        let policies = state.objects.iter().filter(|(id, _)| {
            id.kind() == Kind::Policy
                && id.collection.parent.as_ref().is_none_or(|parent| parent == key)
        });
        let matching: Vec<_> = policies
            .flat_map(|(_, policy)| cedar::statements(policy.text("text")))
            .filter(|statement| statement.text.contains(&format!("\"{}\"", &user[5..])))
            .filter(|statement| !statement.text.contains("when") || statement.text.contains(&tier))
            .collect();
        let has_role = state.objects.values().any(|binding| binding.text("subject") == *user);
        stored.text("state") == "enabled"
            && (has_role || !matching.is_empty())
            && !matching.iter().any(cedar::Statement::is_forbid)
    };
    USERS.iter().flat_map(|user| KEYS.map(|key| (*user, key))).filter(is_allowed).collect()
}

fn perform(state: &mut ClusterState, step: &Step<'_>) {
    let old = state.objects.remove(&step.id);
    assert_eq!(old.is_none(), step.action == StepAction::Create, "{}", step_title(step));
    let mut stored = old.map_or_default(|old| old.fields);
    for change in &step.changes {
        assert_eq!(
            fields::get(&stored, &change.path).as_str().unwrap_or_default(),
            change.old.as_str().unwrap_or_default()
        );
    }
    if step.action != StepAction::Delete {
        stored.extend(step.new_fields());
        let mut response = fields::nest(&stored);
        response["state"] =
            json!(if response["activate_at"].is_null() { "enabled" } else { "pre_active" });
        state
            .objects
            .insert(step.id.clone(), StoredObject::new(step.id.kind(), response, &state.directory));
    }
}

/// Performs at most `limit` steps of a plan. Returns their titles, and the access after each.
fn run(
    state: &mut ClusterState,
    configuration: &Configuration,
    limit: usize,
) -> Vec<(String, BTreeSet<(&'static str, &'static str)>)> {
    let before = ClusterState { objects: state.objects.clone(), ..ClusterState::default() };
    let caller = caller();
    let plan = plan::make(input(configuration, &before, &caller, true)).unwrap();
    let step = |step: &Step<'_>| {
        perform(state, step);
        (step_title(step), allowed(state))
    };
    plan.steps.iter().take(limit).map(step).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_prefix_of_a_plan_is_safe_and_can_be_continued(old in models(), mut new in models(), interruption in 0..8_usize) {
        // Files cannot remove a key or a `forbid` statement.
        new.tiers.extend(old.tiers.iter().skip(new.tiers.len()).collect::<Vec<_>>());
        for (old, new) in old.policies.iter().zip(&mut new.policies) {
            new.extend(old.iter().filter(|rule| rule.is_forbid));
        }
        let wanted = new.configuration();
        let mut target = ClusterState::default();
        run(&mut target, &wanted, usize::MAX);
        let mut state = ClusterState::default();
        run(&mut state, &old.configuration(), usize::MAX);
        let before = allowed(&state);
        let after = allowed(&target);

        let mut history = run(&mut state, &wanted, interruption);
        history.append(&mut run(&mut state, &wanted, usize::MAX));
        let changes_label = old.tiers.iter().zip(&new.tiers).any(|(old, new)| old != new);
        for (_, access) in &history {
            prop_assert!(access.is_subset(&(&before | &after)), "{before:?} -> {after:?}: {history:#?}");
            // A user keeps access, unless it depends on a changed label, or moves between two policies that both change.
            let replaced = history.iter().filter(|(title, _)| title.starts_with("update policy")).count();
            prop_assert!(changes_label || replaced > 1 || access.is_superset(&(&before & &after)), "{history:#?}");
        }
        prop_assert_eq!(allowed(&state), after);
        prop_assert_eq!(run(&mut state, &wanted, usize::MAX), []);
    }
}
