//! What `--check --prune` counts as drift although pruning keeps it, and which steps need approval.

use std::collections::BTreeSet;

use super::*;
use crate::apply::approvals::mark_steps;
use crate::apply::export::export;
use crate::apply::uncovered::{parents_to_read, report_attached};

const TOKEN: &str = "70ce70ce70ce70ce70ce70ce70ce70ce";
const CLAIMS: &str = "policy = []\nbinding = []\nissuer = []\nprofile = []\n\
    namespace = [{name = 'default'}]\nmachine = [{name = 'etl'}]\nkey = [{name = 'orders'}]\n";

/// The numbers of steps, of kept objects that are drift, and of notes.
fn outcome(state: &ClusterState, text: &str) -> (usize, usize, usize) {
    outcome_of_files(state, &[text.to_owned()])
}

fn outcome_of_files(state: &ClusterState, texts: &[String]) -> (usize, usize, usize) {
    let parse = |text: &String| {
        configuration::parse_file(Path::new("a.toml"), text, &mut |_| Ok(String::new().into()))
    };
    let configuration = Configuration::merge(texts.iter().map(parse)).unwrap();
    let caller = caller();
    let plan = plan::make(input(&configuration, state, &caller, true)).unwrap();
    (plan.steps.len(), plan.drift.len(), plan.notes.len())
}

#[test]
fn access_that_pruning_keeps_is_drift_until_it_is_exported() {
    let policy =
        |id: &str, text: &str| (Kind::Policy, json!({"id": id, "text": text, "revision": 7}));
    let binding = |id: &str, subject: String, explicit: bool| {
        (
            Kind::Binding,
            json!({"id": id, "subject": subject, "role": "user", "explicit": explicit, "revision": 7}),
        )
    };
    let anyone = "permit(principal, action, resource);";
    let nobody = "forbid(principal, action, resource);";
    let one_token =
        format!("permit(principal, action, resource) when {{ principal == Token::\"{TOKEN}\" }};");
    let aws = format!("{}0", model_types::AWS_POLICY_PREFIX);
    for (object, is_drift) in [
        (policy("p", anyone), true),
        (policy("p", &one_token), true),
        (policy("p", &format!("{nobody}{anyone}")), true),
        (policy(&aws, anyone), true),
        (policy("p", nobody), false),
        (binding("own", "group:corp/admins".into(), true), true),
        (binding("1", format!("token:{TOKEN}"), true), true),
        (binding("1", format!("machine:{TOKEN}"), false), true),
        (binding("1", format!("token:{TOKEN}"), false), true),
        (binding(TOKEN, format!("token:{TOKEN}"), true), true),
        (binding(TOKEN, format!("token:{TOKEN}"), false), false),
        ((Kind::Issuer, json!({"name": "corp", "kind": "jwt"})), true),
        ((Kind::Machine, json!({"name": "acme-1", "id": TOKEN})), false),
    ] {
        let state = cluster(&json!({}), std::slice::from_ref(&object));
        assert_eq!(
            outcome(&state, CLAIMS),
            (0, usize::from(is_drift), usize::from(!is_drift)),
            "{object:?}"
        );

        let files = export(&state, NOW).files;
        let texts: Vec<_> = files.values().cloned().collect();
        let (steps, drift, _) = outcome_of_files(&state, &texts);
        assert_eq!((steps, drift), (0, 0), "{texts:?}");
        if files.contains_key("accepted.toml") {
            let outdated: Vec<_> =
                texts.iter().map(|text| text.replace("revision = 7", "revision = 6")).collect();
            assert_eq!(outcome_of_files(&state, &outdated).1, 1);
        }
    }
}

#[test]
fn a_list_that_could_hide_policies_or_profiles_is_drift_if_it_is_denied() {
    let text = "policy = []\nprofile = []\nnamespace = [{name = 'default'}, {name = 'new'}]";
    let configuration = parse("a.toml", text).unwrap();
    let caller = caller();
    let keys = in_default(Kind::Key);
    let cas = in_default(Kind::Ca);
    let mut state = cluster(&json!({}), &[(Kind::Policy, json!({"id": "p", "text": ""}))]);
    for (policies, expected) in [(1, vec![cas.clone()]), (2, vec![keys.clone(), cas.clone()])] {
        let namespace = json!({"name": "default", "counts": {"policies": policies}});
        state.insert(&in_default(Kind::Namespace), namespace);
        let input = input(&configuration, &state, &caller, true);
        let parents = parents_to_read(input, &configuration.claimed_collections());
        assert_eq!(Vec::from_iter(parents), expected);
    }

    let policies = keys.clone().object("orders").attached().unwrap();
    let profiles = cas.clone().object("web").attached().unwrap();
    for hidden in [keys, cas, policies, profiles] {
        let others = ClusterState { hidden: BTreeSet::from([hidden]), ..ClusterState::default() };
        let mut plan = plan::Plan::default();
        report_attached(input(&configuration, &state, &caller, true), &others, &mut plan);
        assert_eq!((plan.drift.len(), plan.notes.len()), (1, 0), "{:?}", others.hidden);
    }
}

#[test]
fn an_omitted_field_that_gives_access_is_drift() {
    let mut state = cluster(
        &json!({}),
        &[
            (Kind::Ca, json!({"name": "web", "subject": "CN=web"})),
            (Kind::Policy, json!({"id": "p", "text": "permit(principal, action, resource);"})),
        ],
    );
    let profiles = Collection { parent: Some("web".into()), ..in_default(Kind::Profile) };
    state.insert(&profiles, json!({
        "name": "s", "requesters": ["user:corp/eve"], "dns_names": [], "wildcards": true, "usages": ["server"], "max_ttl": "1h"
    }));
    state.insert(&in_default(Kind::Issuer), json!({"name": "corp"}));
    let profile = "[[profile]]\nca = 'web'\nname = 's'\nusages = ['server']\nmax_ttl = '1h'\n";
    assert_eq!(outcome(&state, profile), (0, 2, 0));
    assert_eq!(
        outcome(&state, &format!("{profile}wildcards = true\nrequesters = ['user:corp/eve']")),
        (0, 0, 0)
    );
    assert_eq!(outcome(&state, "[[policy]]\nid = 'p'"), (0, 1, 0));

    for (field, value, drift) in [
        ("groups", json!({"claim": "roles"}), 1),
        ("ca_pem", json!("other"), 1),
        ("max_age", json!("1d"), 1),
        ("max_age", json!("1h"), 0),
        ("stale_for", json!("1d"), 0),
        ("options", json!({"require_verified_email": false}), 1),
        ("options", json!({"require_verified_email": true}), 0),
        ("audiences", json!(["other"]), 1),
        ("url", json!("https://other.example"), 1),
        ("subject", json!({"type": "user", "claim": "email"}), 1),
        ("subject", json!({"type": "user", "claim": "sub"}), 0),
    ] {
        state.insert(&Collection::new(Kind::Issuer, None), json!({"name": "corp", field: value}));
        assert_eq!(outcome(&state, "[[issuer]]\nname = 'corp'").1, drift, "{field}");
    }
    let rule = json!({"id": "r", "approvals": 1, "exempt": [{"principal": "user:corp/eve"}]});
    state.insert(&in_default(Kind::ApprovalRule), rule);
    assert_eq!(outcome(&state, "[[approval_rule]]\nid = 'r'"), (0, 1, 0));
    for subject in ["cn = web", "/CN=web"] {
        assert_eq!(outcome(&state, &format!("[[ca]]\nname = 'web'\nsubject = '{subject}'")).0, 0);
    }
}

#[test]
fn ids_and_networks_in_other_spellings_are_no_change() {
    let state = cluster(
        &json!({}),
        &[
            (
                Kind::Binding,
                json!({"id": "1", "subject": format!("token:{TOKEN}"), "role": "user", "explicit": true}),
            ),
            (Kind::Machine, json!({"name": "old", "id": TOKEN, "source": ["10.1.2.3/8"]})),
        ],
    );
    let text = format!(
        "binding = [{{subject = 'token:{}', role = 'user'}}]\nmachine = [{{name = 'old', source = ['10.0.0.0/8']}}, {{name = 'etl'}}]",
        TOKEN.to_uppercase()
    );
    assert_eq!(outcome(&state, &text), (0, 0, 0));
}

#[test]
fn a_plan_names_the_rules_under_which_a_step_needs_approval() {
    let rule = |id: &str, operation: &str, approvals: u32| json!({"id": id, "operations": [operation], "approvals": approvals});
    let mut rules = ClusterState::default();
    rules.insert(&Collection::new(Kind::ApprovalRule, None), rule("access", "create_binding", 1));
    rules.insert(&in_default(Kind::ApprovalRule), rule("destroy", "schedule_key_destruction", 2));
    let text = "binding = [{subject = 'machine:etl', role = 'user'}]
        key = [{name = 'plain'}, {name = 'ending', expires_at = 2040-01-01T00:00:00Z}]
        alias = [{name = 'a', key = 'orders'}]
        approval_rule = [{id = 'labels', operations = ['update_key'], approvals = 1}]";
    let configuration = parse("a.toml", text).unwrap();
    let state = cluster(&json!({}), &[]);
    let caller = caller();
    let mut plan = plan::make(input(&configuration, &state, &caller, false)).unwrap();
    mark_steps(rules, &mut plan.steps);
    let marked: Vec<_> = plan
        .steps
        .iter()
        .map(|step| format!("{}: {}", step.id.name, step.approval_rules.join(", ")))
        .collect();
    assert_eq!(
        marked,
        [
            "labels: approval_rule default/destroy",
            "ending: approval_rule default/destroy",
            "plain: ",
            "a: approval_rule default/labels",
            "user for machine:default/etl: approval_rule access of the cluster",
        ]
    );
}
