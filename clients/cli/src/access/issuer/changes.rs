//! Reports how `issuer put` changed an existing issuer. It replaces all settings, so omitted ones
//! are removed.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use wire::Issuer;

/// The longest setting value that is printed. Longer ones, such as certificates, are omitted.
const MAX_VALUE_LEN: usize = 80;

/// Returns a warning that lists the changed settings, or `None` if nothing changed.
pub(super) fn between(old: &Issuer, new: &Issuer) -> Option<String> {
    let lines = lines(&settings(old), &settings(new));
    let sessions = match &lines[..] {
        [] => return None,
        [only] if only.starts_with("keys: ") => "the sessions created with removed keys",
        [..] => "its sessions",
    };
    let name = &new.name;
    let lines = lines.join("\n  ");
    Some(format!("warning: {name} was replaced entirely, and {sessions} have ended:\n  {lines}"))
}

type Settings = BTreeMap<String, String>;

fn lines(old: &Settings, new: &Settings) -> Vec<String> {
    let line = |name: &String| {
        let before = old.get(name);
        let after = new.get(name);
        let is_long = before.iter().chain(&after).any(|value| value.len() > MAX_VALUE_LEN);
        Some(match (before, after) {
            _ if before == after => return None,
            (Some(before), None) if !is_long => format!("{name}: gone, was {before}"),
            (_, None) => format!("{name}: gone"),
            (_, Some(_)) if is_long => format!("{name}: changed"),
            (None, Some(after)) => format!("{name}: now {after}"),
            (Some(before), Some(after)) => format!("{name}: now {after}, was {before}"),
        })
    };
    old.keys().chain(new.keys()).collect::<BTreeSet<_>>().into_iter().filter_map(line).collect()
}

/// Flattens an issuer's settings, keyed by API field name. Automatically fetched keys are not
/// settings and are left out.
fn settings(issuer: &Issuer) -> Settings {
    let keys = if issuer.keys_state.is_some() { Vec::new() } else { issuer.keys.clone() };
    let mut all = Settings::new();
    flatten(
        "",
        &json!(Issuer {
            keys,
            keys_state: None,
            warnings: Vec::new(),
            revision: 0,
            ..issuer.clone()
        }),
        &mut all,
    );
    all
}

fn flatten(name: &str, value: &Value, all: &mut Settings) {
    if let Value::Object(members) = value {
        for (member, value) in members {
            flatten(format!("{name}.{member}").trim_start_matches('.'), value, all);
        }
    } else if !value.is_null() && *value != json!([]) {
        all.insert(name.to_owned(), value.to_string());
    }
}
