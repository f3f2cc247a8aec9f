//! The small OpenAPI document for applications, from which generators make clients that need no casts.
//!
//! It is the full document without administration, dry runs and sealed responses, and with batches as
//! operations of their own. Each body therefore has one plain type.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::bodies::{batch_schema, results_schema};
use super::json::{schema_ref, text};
use super::schemas::remove_null;
use crate::routes::route::{BATCH_SUFFIX, Batch, BodySchema, Route};

const OPERATIONS: [&str; 17] = [
    "login",
    "logout",
    "ready",
    "encrypt",
    "decrypt",
    "decrypt_any",
    "reencrypt",
    "make_data_key",
    "draw_random",
    "sign",
    "verify",
    "sign_jwt",
    "mac",
    "verify_mac",
    "show_public_key",
    "issue_certificate",
    "revoke_issued",
];
/// The request fields that change the type of the response, or of the request itself.
const OMITTED_FIELDS: [&str; 3] = ["recipient", "sealed", "wrapped_only"];
/// The responses that always have their secret field without those, and their new descriptions.
const SECRET_FIELDS: [(&str, &str, &str); 4] = [
    ("Session", "token", "A session. Log in again before it expires."),
    ("Plaintext", "plaintext", "A decrypted value."),
    ("DataKey", "plaintext", "A new data key. Use its `plaintext`, and store its `ciphertext`."),
    ("Random", "random", "Random bytes."),
];
/// Constraints between fields, which generators turn into unions or reject.
const OMITTED_KEYWORDS: [&str; 5] = ["if", "then", "else", "not", "propertyNames"];
/// What a problem has only for administrators.
const OMITTED_PROBLEM_FIELDS: [&str; 3] = ["approval", "errors", "last_used_at"];

pub(crate) fn document(routes: &[Route]) -> Value {
    let single =
        |body: Option<BodySchema>| body.map(|body| BodySchema { batch: Batch::No, ..body });
    let routes: Vec<_> = routes.iter().filter(|route| OPERATIONS.contains(&route.name)).collect();
    let single_routes: Vec<_> = routes
        .iter()
        .map(|route| Route {
            request: single(route.request),
            response: single(route.response),
            has_dry_run: false,
            summary: route.summary.trim_end_matches(", or a batch of them"),
            ..(*route).clone()
        })
        .collect();
    let mut document = super::document(single_routes.iter());
    document["info"]["title"] = "Strongroom for applications".into();
    let mut tags = BTreeSet::new();
    for operation in members(&mut document["paths"]).flat_map(members) {
        tags.insert(operation["tags"][0].to_string());
        remove(&mut operation["responses"], &["304"]);
        for response in members(&mut operation["responses"]) {
            remove(response, &["links"]);
        }
        if let Value::Array(parameters) = &mut operation["parameters"] {
            parameters
                .retain(|parameter| parameter["in"] == "path" || parameter["name"] == "version");
        }
        remove_examples(operation);
    }
    if let Value::Array(all) = &mut document["tags"] {
        all.retain(|tag| tags.contains(&tag["name"].to_string()));
    }
    let mut all = document["components"]["schemas"].take();
    let originals = all.clone();
    members(&mut all).for_each(|schema| simplify(schema, &originals));
    remove(&mut all["Problem"]["properties"], &OMITTED_PROBLEM_FIELDS);
    for (name, field, description) in SECRET_FIELDS {
        all[name]["description"] = description.into();
        if let Some(required) = all[name]["required"].as_array_mut() {
            required.push(field.into());
        } else {
            all[name]["required"] = json!([field]);
        }
    }
    for route in routes.iter().filter(|route| route.has_batches()) {
        add_batch_operations(route, &mut document["paths"], &mut all);
    }
    let mut used = BTreeSet::new();
    add_references(&document["paths"], &all, &mut used);
    document["components"]["schemas"] =
        used.into_iter().map(|name| (name.clone(), all[name].take())).collect();
    document.sort_all_objects();
    document
}

/// Copies a route's operations to its paths for batches, and adds the schemas of their bodies.
fn add_batch_operations(route: &Route, paths: &mut Value, all: &mut Value) {
    let (Some(request), Some(response)) = (route.request, route.response) else { return };
    let item = (request.name)();
    let output = (response.name)();
    let batch = format!("{item}Batch");
    let result = format!("{output}Result");
    let results = format!("{output}Results");
    let mut properties = all[&output]["properties"].clone();
    properties["problem"] = schema_ref("Problem");
    all[&result] = json!({
        "description": format!("One item's result: either `problem`, or the fields of `{output}`."),
        "type": "object",
        "properties": properties,
    });
    all[&batch] = batch_schema(&item);
    all[&results] = results_schema(&result);
    for path in route.namespaced().into_iter().chain([route.path.to_owned()]) {
        let mut operation = paths[&path]["post"].clone();
        let name = format!("{}_batch", route.name);
        operation["operationId"] =
            text(&operation["operationId"]).replacen(route.name, &name, 1).into();
        operation["summary"] =
            format!("Call `{}` for up to {} items", route.name, wire::BATCH_MAX).into();
        operation["requestBody"]["content"]["application/json"]["schema"] = schema_ref(&batch);
        operation["responses"]["200"]["content"]["application/json"]["schema"] =
            schema_ref(&results);
        paths[path + BATCH_SUFFIX] = json!({"post": operation});
    }
}

/// Makes a schema one plain type.
fn simplify(schema: &mut Value, all: &Value) {
    remove(schema, &OMITTED_KEYWORDS);
    // Generators give a reference to a reference no type at all.
    if let Some(Value::Object(target)) = referenced(schema).map(|name| &all[name]) {
        remove(schema, &["$ref"]);
        for (keyword, value) in target.iter().filter(|(keyword, _)| *keyword != "description") {
            schema[keyword] = value.clone();
        }
    }
    // Generators decode bytes and times, and a pattern does not apply to the decoded value.
    if schema.get("format").is_some() {
        remove(schema, &["pattern"]);
    }
    if let Some(Value::Array(parts)) =
        schema.as_object_mut().and_then(|fields| fields.remove("allOf"))
    {
        let mut required = Vec::new();
        for part in &parts {
            let part = referenced(part).map_or(part, |name| &all[name]);
            required.extend(part["required"].as_array().into_iter().flatten().cloned());
            for (field, value) in part["properties"].as_object().into_iter().flatten() {
                schema["properties"][field] = value.clone();
            }
        }
        schema["type"] = "object".into();
        schema["required"] = required.into();
    }
    let Some(properties) = schema.get_mut("properties") else { return };
    remove(properties, &OMITTED_FIELDS);
    for property in members(properties) {
        remove(property, &OMITTED_KEYWORDS);
        if property.get("type").is_some() || property.get("oneOf").is_some() {
            remove_null(property);
        }
    }
}

/// An example could have a field that this document leaves out.
fn remove_examples(value: &mut Value) {
    remove(value, &["example"]);
    members(value).for_each(remove_examples);
}

fn add_references(value: &Value, all: &Value, used: &mut BTreeSet<String>) {
    if let Some(name) = referenced(value)
        && used.insert(name.to_owned())
    {
        add_references(&all[name], all, used);
    }
    let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
    for inner in fields.chain(value.as_array().into_iter().flatten()) {
        add_references(inner, all, used);
    }
}

fn referenced(schema: &Value) -> Option<&str> {
    text(&schema["$ref"]).strip_prefix("#/components/schemas/")
}

fn members(object: &mut Value) -> impl Iterator<Item = &mut Value> {
    object.as_object_mut().into_iter().flat_map(|fields| fields.values_mut())
}

fn remove(object: &mut Value, names: &[&str]) {
    if let Value::Object(fields) = object {
        fields.retain(|name, _| !names.contains(&name.as_str()));
    }
}

#[test]
fn every_body_of_an_application_has_one_plain_type() {
    let document = document(&crate::routes::table().routes);
    let text = document.to_string();
    for keyword in ["oneOf", "anyOf", "allOf", "\"null\"", "dry_run", "recipient"] {
        assert!(!text.contains(keyword), "{keyword}");
    }
    for name in OPERATIONS {
        assert!(text.contains(&format!(r#""operationId":"{name}""#)), "{name}");
    }
    let schemas = &document["components"]["schemas"];
    for (name, field, _) in SECRET_FIELDS {
        assert!(schemas[name]["required"].as_array().unwrap().contains(&field.into()), "{name}");
        assert!(schemas[name]["properties"][field].is_object(), "{name}");
    }
    for path in ["/v1/decrypt/batch", "/v1/namespaces/{ns}/keys/{name}/decrypt/batch"] {
        let body = &document["paths"][path]["post"]["requestBody"]["content"]["application/json"];
        assert_eq!(referenced(&body["schema"]), Some("DecryptBatch"), "{path}");
    }
    for field in ["plaintext", "problem"] {
        assert!(schemas["PlaintextResult"]["properties"][field].is_object(), "{field}");
    }
    assert!(schemas.as_object().unwrap().values().all(|schema| schema["type"].is_string()));
}
