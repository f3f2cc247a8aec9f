//! Puts a stored request into words.
//!
//! The words come from the stored request that is sent again at execution. Unknown fields are shown
//! like known ones, so a parameter that is added to the API cannot stay hidden from approvers.

use model_types::{Action, Scope, action_label};
use serde_json::Value;
use values::ApprovalParameter;

use crate::RequestDescription;

const NONE: &str = "(none)";

/// Says what the request does, to what and where, and which side effects it has. Free text from the
/// requester never appears here, because it could imitate the cluster's words.
pub(crate) fn summary(
    action: Action,
    scope: &Scope,
    keys: &[String],
    request: &RequestDescription,
) -> String {
    let mut text = action_label(action.audit_name()).into_owned();
    if let Some(initial) = text.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    let keys = keys.iter().map(|key| ("key", key.as_str()));
    let mut objects = Vec::new();
    for (noun, name) in keys.chain(path_objects(request)) {
        let object = format!("{noun} {name}");
        let is_scope = noun == "namespace" && scope.namespace().is_some();
        if !is_scope && !objects.contains(&object) {
            objects.push(object);
        }
    }
    if !objects.is_empty() {
        text.extend([" (", &objects.join(", "), ")"]);
    }
    match scope.namespace() {
        Some(namespace) => text.extend([" in the namespace ", namespace.as_str(), "."]),
        None => text.push_str(" at the level of the whole cluster."),
    }
    if let Some(effects) = request.details.get("effects") {
        let effects: Vec<_> = effects.split(", ").map(action_label).collect();
        text.extend([" This would also ", &effects.join(" and "), "."]);
    }
    text
}

/// Lists every value in the request's path, query, body and details, except the reason and the
/// effects, which are shown separately.
pub(crate) fn parameters(request: &RequestDescription) -> Vec<ApprovalParameter> {
    let query = request.path.as_deref().and_then(|path| Some(path.split_once('?')?.1));
    let query = query.into_iter().flat_map(|query| query.split('&'));
    let query = query.filter_map(|pair| pair.split_once('=')).filter(|(name, _)| *name != "reason");
    let details = request.details.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let details = details.filter(|(name, _)| *name != "effects");
    let mut all = Vec::new();
    for (name, value) in path_objects(request).into_iter().chain(query).chain(details) {
        flatten(label(name), &value.into(), &mut all);
    }
    match &request.body {
        Some(Value::Object(fields)) => {
            for (name, value) in fields {
                flatten(label(name), value, &mut all);
            }
        }
        Some(body) => flatten("body".into(), body, &mut all),
        None => {}
    }
    all
}

/// Returns the kind and the name of each object in the path, where a name follows a plural.
fn path_objects(request: &RequestDescription) -> Vec<(&str, &str)> {
    let path = request.path.as_deref().and_then(|path| path.split('?').next()).unwrap_or_default();
    let mut segments = path.split('/');
    let mut objects = Vec::new();
    while let Some(segment) = segments.next() {
        let noun = match segment {
            // A verb follows these segments.
            "principals" | "credentials" => None,
            "keys"
                if path.ends_with("/keys/restore") && request.method.as_deref() == Some("POST") =>
            {
                None
            }
            "policies" => Some("policy"),
            "aliases" => Some("alias"),
            "approval-rules" => Some("rule"),
            _ => segment.strip_suffix('s'),
        };
        if let Some(noun) = noun {
            objects.extend(segments.next().map(|name| (noun, name)));
        }
    }
    objects
}

fn label(field: &str) -> String {
    match field {
        "after" => "waiting period".into(),
        "force" => "force, despite safety checks".into(),
        "ttl" => "lifetime".into(),
        _ => field.replace('_', " "),
    }
}

fn flatten(name: String, value: &Value, all: &mut Vec<ApprovalParameter>) {
    let value = match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (field, value) in fields {
                flatten(format!("{name} / {field}"), value, all);
            }
            return;
        }
        Value::Array(items) if !items.is_empty() => {
            for (number, item) in (1_usize..).zip(items) {
                flatten(format!("{name} ({number} of {})", items.len()), item, all);
            }
            return;
        }
        Value::Null => NONE.into(),
        Value::Bool(is_set) => if *is_set { "yes" } else { "no" }.into(),
        Value::String(text) if !text.is_empty() && text != NONE => text.clone(),
        Value::String(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            value.to_string()
        }
    };
    all.push(ApprovalParameter { name, value });
}

#[cfg(test)]
mod tests {
    use model_types::Namespace;
    use serde_json::json;

    use super::*;

    fn post(path: &str, body: Value) -> RequestDescription {
        RequestDescription {
            method: Some("POST".into()),
            path: Some(path.into()),
            body: Some(body),
            ..RequestDescription::default()
        }
    }

    #[test]
    fn every_value_of_a_request_is_listed() {
        for (path, body, expected) in [
            (
                "/v1/namespaces/keys/keys/cards/versions/2/schedule-destruction?reason=x&new=1",
                json!({"after": "30d"}),
                "namespace=keys; key=cards; version=2; new=1; waiting period=30d",
            ),
            (
                "/v1/keys/restore",
                json!({"a_flag": false, "labels": {"a_b": null, "c": "(none)", "d": ""}}),
                r#"a flag=no; labels / a_b=(none); labels / c="(none)"; labels / d="""#,
            ),
            (
                "/v1/cluster/policies/p",
                json!({"reason": "r", "roles": ["user", {"n": 1}], "source": []}),
                "policy=p; reason=r; roles (1 of 2)=user; roles (2 of 2) / n=1; source=[]",
            ),
            ("/v1/principals/revoke", json!(["x"]), "body (1 of 1)=x"),
        ] {
            let listed: Vec<_> = parameters(&post(path, body))
                .iter()
                .map(|ApprovalParameter { name, value }| format!("{name}={value}"))
                .collect();
            assert_eq!(listed.join("; "), expected);
        }
    }

    #[test]
    fn a_summary_names_the_target_the_scope_and_side_effects() {
        let mut request = post("/v1/namespaces/default/keys/cards", json!({}));
        request.details.insert("effects".into(), "destroy".into());
        let scope = Scope::Namespace(Namespace::default());
        let text = summary(Action::UpdateKey, &scope, &["cards".into()], &request);
        let effect = action_label("destroy");
        let end = format!(" (key cards) in the namespace default. This would also {effect}.");
        assert!(text.ends_with(&end), "{text}");
        let text =
            summary(Action::CreateToken, &Scope::Cluster, &[], &post("/v1/tokens", json!({})));
        assert_eq!(text, "Create a token at the level of the whole cluster.");
    }
}
