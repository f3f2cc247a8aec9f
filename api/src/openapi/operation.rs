//! One operation of the document, from its line in the table of routes.

use axum::http::Method;
use gateway::RequestKind;
use model_types::{Action, Right, TokenRole};
use serde_json::{Map, Value, json};

use super::json::refer;
use super::schemas::Schemas;
use super::{bodies, limits, links};
use crate::parse::headers::MERGE_PATCH;
use crate::routes::route::{Parameter, Route};

const JSON: &str = "application/json";

/// They answer with the same body, and status 503, when the node can not do what they are asked about.
const MAY_SAY_NO: [Action; 3] = [Action::Ready, Action::Settled, Action::Health];

/// At its own path, or at the one that begins with a namespace, whose parameter is then named.
pub(super) fn of(route: &Route, schemas: &Schemas, namespace: Option<&str>) -> Value {
    let id = if namespace.is_some() {
        format!("{}_in_namespace", route.name)
    } else {
        route.name.to_owned()
    };
    let mut parameters = Vec::new();
    let segments = route.path.split('/').filter_map(|part| part.strip_prefix('{'));
    for name in namespace.into_iter().chain(segments.map(|name| name.trim_end_matches('}'))) {
        parameters.push(in_path(route.path, name));
    }
    parameters.extend(route.parameters().map(|parameter| in_query(route.path, parameter)));
    parameters.extend(headers(route).iter().map(|(name, describe)| {
        json!({
            "name": name, "in": "header", "description": describe,
            "schema": limits::of_parameter(route.path, name),
        })
    }));
    let mut operation = json!({
        "operationId": id,
        "summary": route.summary,
        "description": described(route),
        "tags": [tag(route.path)],
        "parameters": parameters,
        "responses": responses(route, schemas, namespace.is_none()),
    });
    if let Some(shape) = &route.request {
        let media_type = if route.method == Method::PATCH { MERGE_PATCH } else { JSON };
        let schema = refer(&bodies::request(shape));
        let example = schemas.example(&schema);
        operation["requestBody"] = json!({
            "required": route.request_required,
            "content": {media_type: {"schema": schema, "example": example}},
        });
    }
    if !route.action.is_public() {
        // Any of them is enough. OpenAPI 3.1 has the roles of a bearer token here.
        let mut roles: Vec<_> = roles(route).map(|role| json!({"bearer": [role]})).collect();
        if roles.is_empty() {
            roles.push(json!({"bearer": []}));
        }
        operation["security"] = roles.into();
    }
    operation
}

/// Who may, and what a schema can not say of the whole request.
fn described(route: &Route) -> String {
    let roles: Vec<String> = roles(route).map(|role| format!("`{role}`")).collect();
    let is_of_cluster = route.action.right().is_some_and(Right::is_of_cluster)
        || route.path.starts_with("/v1/cluster/");
    let there = if is_of_cluster { " at the cluster" } else { "" };
    let who = match (route.action.right(), &roles[..]) {
        (None, _) if route.action.is_public() => "Needs no token.".to_owned(),
        (None, _) => "Needs a credential, and no role.".to_owned(),
        (Some(right), []) => format!("Needs a policy that permits `{right}`: no role has it."),
        (Some(right), [role]) => {
            format!("Needs the role {role}{there}, or a policy that permits `{right}`.")
        }
        (Some(right), roles) => {
            format!(
                "Needs one of the roles {}{there}, or a policy that permits `{right}`.",
                roles.join(", ")
            )
        }
    };
    let mut lines = vec![who];
    if route.request.is_some() {
        lines.push(format!("The body has at most {} MiB.", route.body_max >> 20));
    }
    lines.join(" ")
}

fn roles(route: &Route) -> impl Iterator<Item = TokenRole> {
    route.action.right().into_iter().flat_map(Right::roles)
}

fn tag(path: &str) -> &'static str {
    match path.split('/').nth(2) {
        Some("sys" | "openapi.json") => "system",
        _ if path.contains("/bindings") || path.contains("/policies") => "access",
        Some("cluster" | "tokens" | "audit") => "cluster",
        Some(
            "auth" | "principals" | "credentials" | "issuers" | "machines" | "explain" | "who-can"
            | "namespaces",
        ) => "access",
        _ => "keys",
    }
}

fn headers(route: &Route) -> &'static [(&'static str, &'static str)] {
    const ONCE: (&str, &str) = (
        "Idempotency-Key",
        "The same request under the same key happens once, also when it is repeated. At most 255 \
         characters.",
    );
    const SAME: (&str, &str) =
        ("If-Match", "The `ETag` that the resource must still have. Not every kind has one.");
    match route.kind {
        // Its answer is a secret, which is not kept, and nothing has a revision.
        _ if route.action == Action::Login => &[],
        _ if route.method == Method::PUT => {
            &[ONCE, SAME, ("If-None-Match", "`*` creates the resource, and replaces none.")]
        }
        RequestKind::Read if route.has_revision() => &[(
            "If-None-Match",
            "The `ETag` of the answer that the caller has. While it is the same, the answer is 304.",
        )],
        RequestKind::Change | RequestKind::Once => &[ONCE, SAME],
        RequestKind::Public | RequestKind::Local | RequestKind::Read | RequestKind::Use => &[],
    }
}

fn in_path(path: &str, name: &str) -> Value {
    let (describe, example) = match name {
        "name" => ("The name of the key", json!("payments")),
        "ns" => ("The namespace", json!("default")),
        "policy" => ("The id of the policy", json!("billing-decrypts")),
        "issuer" => ("The name of the issuer", json!("corp")),
        "machine" => ("The name of the machine", json!("billing")),
        "leaf" => ("The index of the record", json!(1)),
        "tile" => ("The path of the tile", json!("0/000.p/1")),
        "version" => ("The number of the version", json!(1)),
        _ => ("The id, as lists have it", Value::Null),
    };
    let schema = limits::of_parameter(path, name);
    let mut parameter = json!({
        "name": name, "in": "path", "required": true, "description": describe, "schema": schema,
    });
    if !example.is_null() {
        parameter["example"] = example;
    }
    parameter
}

fn in_query(path: &str, parameter: &Parameter) -> Value {
    let schema = match parameter.words {
        ["true", "false"] => json!({"type": "boolean"}),
        [] if parameter.name == "algorithm" => refer("Algorithm"),
        [] => limits::of_parameter(path, parameter.name),
        words => json!({"type": "string", "enum": words}),
    };
    json!({
        "name": parameter.name, "in": "query", "description": parameter.describe, "schema": schema,
    })
}

fn responses(route: &Route, schemas: &Schemas, has_links: bool) -> Value {
    let content = |name: &str| {
        let schema = refer(name);
        let example = schemas.example(&schema);
        json!({JSON: {"schema": schema, "example": example}})
    };
    let mut done = json!({"description": "Done"});
    if let Some(shape) = &route.answer {
        done["content"] = content(&bodies::answer(route, shape));
    } else if route.stream == Some(wire::JSON_LINES) {
        // Generators of clients refuse this media type.
        done["description"] = json!("`application/jsonl`: one `AuditEntry` a line");
    } else if let Some(media_type) = route.stream {
        let binary = json!({"type": "string", "format": "binary"});
        let schema = if media_type == JSON { json!({"type": "object"}) } else { binary };
        done["content"] = json!({media_type: {"schema": schema}});
    }
    if has_links && let Some(links) = links::of(route) {
        done["links"] = links;
    }
    let mut responses = Map::new();
    if MAY_SAY_NO.contains(&route.action) {
        let mut no = done.clone();
        no["description"] = json!("Not now");
        responses.insert("503".into(), no);
    }
    if route.method == Method::PUT {
        let mut created = done.clone();
        created["description"] = json!("Created");
        responses.insert("201".into(), created);
    }
    responses.insert(route.status.as_str().to_owned(), done);
    if route.takes_dry_run() && route.status != axum::http::StatusCode::OK {
        let dry = json!({"description": "A dry run would succeed", "content": content("DryRun")});
        responses.insert("2XX".into(), dry);
    }
    if route.kind == RequestKind::Read && route.has_revision() {
        responses.insert("304".into(), json!({"description": "The caller has the answer already"}));
    }
    let problem = refer("Problem");
    let example = schemas.example(&problem);
    responses.insert(
        "default".into(),
        json!({
            "description": "What went wrong (RFC 9457)",
            "content": {wire::PROBLEM_JSON: {"schema": problem, "example": example}},
        }),
    );
    responses.into()
}
