//! Tests that the OpenAPI document matches the router and the API types, and suits client
//! generators.

use std::collections::{BTreeMap, BTreeSet};

use wire::Code;

use super::json::text;
use super::*;

/// The method and path of every operation in the public API.
const CONTRACT: &str = "
    GET /v1/sys/live  GET /v1/sys/ready  GET /v1/sys/settled  GET /v1/sys/health
    GET /v1/cluster  POST /v1/cluster/join-tokens  GET /v1/cluster/joins
    GET /v1/cluster/join-tokens  DELETE /v1/cluster/join-tokens/{id}
    POST /v1/cluster/join-tokens/{id}/grant
    GET /v1/cluster/exposures/{id}  GET /v1/cluster/operators  POST /v1/cluster/operators
    GET /v1/cluster/ca  POST /v1/cluster/rotate-ca  DELETE /v1/cluster/former-ca
    POST /v1/cluster/joins/{id}/approve  DELETE /v1/cluster/nodes/{id}
    POST /v1/cluster/transfer-leader  POST /v1/cluster/nodes/{id}/cordon
    POST /v1/cluster/nodes/{id}/promote  POST /v1/cluster/nodes/{id}/demote
    POST /v1/cluster/nodes/{id}/uncordon  POST /v1/cluster/rotate-kek
    GET /v1/cluster/recovery-kits  POST /v1/cluster/recovery-kits
    DELETE /v1/cluster/recovery-kits/{id}
    POST /v1/cluster/backup  GET /v1/cluster/tombstones  POST /v1/cluster/drills  GET /v1/cluster/findings
    POST /v1/cluster/backup/now
    POST /v1/cluster/snapshot  GET /v1/cluster/settings  PATCH /v1/cluster/settings
    GET /v1/audit  GET /v1/audit/entries  GET /v1/audit/entries/{leaf}
    GET /v1/audit/entries/{leaf}/proof  GET /v1/audit/tail  GET /v1/audit/checkpoint
    GET /v1/audit/key-users  GET /v1/profiles
    GET /v1/audit/tile/{tile}  GET /v1/audit/consistency  GET /v1/audit/signers
    POST /v1/audit/tag  GET /v1/cluster/nodes/{id}/tokens  POST /v1/audit/prune
    POST /v1/audit/sinks  GET /v1/audit/sinks  GET /v1/audit/sinks/{id}  PATCH /v1/audit/sinks/{id}
    DELETE /v1/audit/sinks/{id}  GET /v1/audit/witnesses  PATCH /v1/audit/witnesses
    POST /v1/tokens  GET /v1/tokens  DELETE /v1/tokens/{id}
    POST /v1/keys  GET /v1/keys  GET /v1/keys/{name}  PATCH /v1/keys/{name}
    GET /v1/keys/{name}/versions  POST /v1/keys/{name}/rotate  POST /v1/keys/{name}/disable
    POST /v1/keys/{name}/enable  POST /v1/keys/{name}/schedule-destruction
    POST /v1/keys/{name}/cancel-destruction  POST /v1/keys/{name}/release-name  POST /v1/keys/{name}/restore-name
    POST /v1/keys/{name}/versions/{version}/disable
    POST /v1/keys/{name}/versions/{version}/enable
    POST /v1/keys/{name}/versions/{version}/schedule-destruction
    POST /v1/keys/{name}/versions/{version}/cancel-destruction
    POST /v1/keys/{name}/encrypt  POST /v1/keys/{name}/decrypt  POST /v1/decrypt
    POST /v1/keys/{name}/reencrypt  POST /v1/keys/{name}/data-key  POST /v1/random
    POST /v1/keys/{name}/activate  POST /v1/keys/{name}/suspend  POST /v1/keys/{name}/deactivate
    POST /v1/keys/{name}/compromise  POST /v1/keys/{name}/primary  POST /v1/keys/{name}/accept-exposure
    POST /v1/keys/{name}/versions/{version}/activate  POST /v1/keys/{name}/versions/{version}/suspend
    POST /v1/keys/{name}/versions/{version}/deactivate
    POST /v1/keys/{name}/versions/{version}/compromise
    POST /v1/keys/{name}/data-key-pair  POST /v1/keys/{name}/sign  POST /v1/keys/{name}/verify
    POST /v1/keys/{name}/mac  POST /v1/keys/{name}/verify-mac  POST /v1/hash
    POST /v1/keys/{name}/agree  POST /v1/keys/{name}/encapsulate  POST /v1/keys/{name}/decapsulate
    POST /v1/keys/{name}/derive  GET /v1/keys/{name}/public-key  GET /v1/jwks
    POST /v1/keys/{name}/csr  POST /v1/keys/{name}/certificates  GET /v1/keys/{name}/certificates
    POST /v1/keys/{name}/wrap  POST /v1/keys/{name}/unwrap  POST /v1/keys/{name}/import-parameters
    POST /v1/keys/{name}/migrate  POST /v1/keys/{name}/link  POST /v1/keys/{name}/link-version
    POST /v1/keys/{name}/import  POST /v1/keys/{name}/export  POST /v1/keys/{name}/backup
    GET /v1/keys/{name}/recovery  POST /v1/keys/{name}/recover
    POST /v1/keys/restore  GET /v1/backup-recipient
    POST /v1/auth/login  POST /v1/auth/logout  GET /v1/auth/self  GET /v1/auth/issuers
    POST /v1/principals/remaining-access
    POST /v1/tokens/{id}/renew  POST /v1/principals/revoke  POST /v1/credentials/refuse
    GET /v1/credentials/suspended  POST /v1/credentials/resume  GET /v1/cluster/tombstones/access
    PUT /v1/issuers/{issuer}  GET /v1/issuers/{issuer}  DELETE /v1/issuers/{issuer}
    GET /v1/issuers  POST /v1/issuers/{issuer}/refresh  POST /v1/issuers/{issuer}/check
    POST /v1/machines  GET /v1/machines  GET /v1/machines/{machine}  DELETE /v1/machines/{machine}
    POST /v1/machines/{machine}/secrets  DELETE /v1/machines/{machine}/secrets/{id}
    POST /v1/bindings  GET /v1/bindings  DELETE /v1/bindings/{id}
    POST /v1/cluster/bindings  GET /v1/cluster/bindings  DELETE /v1/cluster/bindings/{id}
    PUT /v1/policies/{policy}  GET /v1/policies/{policy}  DELETE /v1/policies/{policy}
    GET /v1/policies  POST /v1/policies/test  GET /v1/policies/schema
    PUT /v1/cluster/policies/{policy}  GET /v1/cluster/policies/{policy}
    DELETE /v1/cluster/policies/{policy}  GET /v1/cluster/policies  POST /v1/cluster/policies/test
    PUT /v1/keys/{name}/policies/{policy}  GET /v1/keys/{name}/policies/{policy}
    DELETE /v1/keys/{name}/policies/{policy}  GET /v1/keys/{name}/policies
    POST /v1/explain  POST /v1/who-can  POST /v1/who-could  GET /v1/permissions  POST /v1/principals/names  GET /v1/cluster/node-names
    GET /v1/inventory  GET /v1/cluster/statistics  POST /v1/audit/activity  POST /v1/auth/links
    GET /v1/approval-rules  PUT /v1/approval-rules/{rule}  GET /v1/approval-rules/{rule}
    DELETE /v1/approval-rules/{rule}  GET /v1/cluster/approval-rules  PUT /v1/cluster/approval-rules/{rule}
    GET /v1/cluster/approval-rules/{rule}  DELETE /v1/cluster/approval-rules/{rule}
    POST /v1/cluster/operators/names  POST /v1/audit/report  POST /v1/audit/erasure  POST /v1/cluster/purge
    GET /v1/approvals  GET /v1/approvals/{id}  POST /v1/approvals/{id}/approve
    POST /v1/approvals/{id}/reject  POST /v1/approvals/{id}/cancel  POST /v1/approvals/{id}/execute
    POST /v1/client-certificates  GET /v1/client-certificates  DELETE /v1/client-certificates/{id}
    POST /v1/access-keys  GET /v1/access-keys  DELETE /v1/access-keys/{id}  POST /v1/keys/{name}/tags
    PUT /v1/aliases/{alias}  GET /v1/aliases  GET /v1/aliases/{alias}  DELETE /v1/aliases/{alias}
    POST /v1/keys/{name}/grants  GET /v1/keys/{name}/grants  GET /v1/keys/{name}/grants/{id}
    DELETE /v1/keys/{name}/grants/{id}  POST /v1/keys/{name}/grants/{id}/retire  GET /v1/grants
    GET /v1/keys/{name}/attributes  PUT /v1/keys/{name}/attributes
    POST /v1/keys/{name}/raw-encrypt  POST /v1/keys/{name}/raw-decrypt
    POST /v1/cas  GET /v1/cas  GET /v1/cas/{ca}  POST /v1/cas/{ca}/csr  POST /v1/cas/{ca}/rollover
    GET /v1/cas/{ca}/certificate  PUT /v1/cas/{ca}/certificate  GET /v1/cas/{ca}/crl  POST /v1/cas/{ca}/revoke
    GET /v1/cas/{ca}/versions/{version}/certificate  GET /v1/cas/{ca}/versions/{version}/crl
    GET /v1/cas/{ca}/profiles  PUT /v1/cas/{ca}/profiles/{profile}  GET /v1/cas/{ca}/profiles/{profile}
    DELETE /v1/cas/{ca}/profiles/{profile}  POST /v1/cas/{ca}/profiles/{profile}/sign
    POST /v1/cas/{ca}/profiles/{profile}/acme-bindings  GET /v1/cas/{ca}/profiles/{profile}/acme-bindings
    DELETE /v1/cas/{ca}/profiles/{profile}/acme-bindings/{acme_binding}
    POST /v1/cas/{ca}/sign-intermediate  POST /v1/keys/{name}/sign-jwt  GET /v1/openid-jwks
    GET /v1/openid-keys  PUT /v1/openid-keys/{id}  DELETE /v1/openid-keys/{id}
    GET /.well-known/openid-configuration  GET /v1/namespaces/{ns}/.well-known/openid-configuration
    POST /v1/namespaces  GET /v1/namespaces  GET /v1/namespaces/{ns}  PATCH /v1/namespaces/{ns}
    DELETE /v1/namespaces/{ns}  POST /v1/namespaces/{ns}/freeze  POST /v1/namespaces/{ns}/thaw";

/// The path prefixes that also exist under `/v1/namespaces/{ns}`. `SHARED` lists the exceptions.
const NAMESPACED: &str = "keys decrypt random hash jwks backup-recipient audit/entries audit/tail
    audit/key-users profiles
    audit/activity tokens machines client-certificates bindings policies explain who-can who-could permissions approval-rules
    access-keys aliases grants cas openid-jwks openid-keys";
const SHARED: [&str; 2] = ["GET /v1/audit/entries/{leaf}/proof", "GET /v1/policies/schema"];

fn parsed() -> Value {
    document(crate::routes::table().routes.iter())
}

fn operations(document: &Value) -> BTreeSet<String> {
    let paths = document["paths"].as_object().unwrap();
    let each = paths.iter().flat_map(|(path, item)| {
        let methods = item.as_object().unwrap().keys();
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    each.collect()
}

#[test]
fn the_document_lists_exactly_the_public_operations() {
    let document = parsed();
    assert_eq!(document["openapi"], "3.1.0");
    let values: Vec<&str> = CONTRACT.split_whitespace().collect();
    let mut expected: BTreeSet<String> = values.chunks(2).map(|call| call.join(" ")).collect();
    let begins =
        |call: &str| NAMESPACED.split_whitespace().any(|it| call.contains(&format!("/v1/{it}")));
    let namespaced =
        expected.iter().filter(|call| begins(call) && !SHARED.contains(&call.as_str()));
    expected.extend(
        namespaced.map(|call| call.replace("/v1/", "/v1/namespaces/{ns}/")).collect::<Vec<_>>(),
    );
    assert_eq!(operations(&document), expected);
}

#[test]
fn every_route_is_documented() {
    let document = parsed();
    let operations = operations(&document);
    for route in crate::routes::table().routes {
        let call = format!("{} {}", route.method, route.path);
        assert!(operations.contains(&call), "{call}");
    }
}

#[test]
fn references_resolve_and_operation_ids_are_unique() {
    let document = parsed();
    let mut references = Vec::new();
    let mut ids = Vec::new();
    walk(&document, &mut references, &mut ids);
    assert!(references.len() > 50);
    for reference in references {
        let pointer = reference.strip_prefix('#').unwrap();
        assert!(document.pointer(pointer).is_some(), "{reference} does not resolve");
    }
    let unique: BTreeSet<&String> = ids.iter().collect();
    assert_eq!(unique.len(), ids.len());
}

#[test]
fn the_body_of_every_request_is_fuzzed() {
    let document = parsed();
    let fuzzed = include_str!("../../../chaos-tests/fuzz/src/requests.rs");
    let mut references = Vec::new();
    for item in document["paths"].as_object().unwrap().values() {
        for operation in item.as_object().unwrap().values() {
            walk(&operation["requestBody"], &mut references, &mut Vec::new());
        }
    }
    assert!(references.len() > 40);
    for reference in references {
        let name = reference.rsplit('/').next().unwrap().trim_end_matches("Input");
        let forms = [format!("::{name}>"), format!("<wire::{name},")];
        assert!(
            forms.iter().any(|form| fuzzed.contains(form)),
            "{name} is not in chaos-tests/fuzz/src/requests.rs"
        );
    }
}

fn walk(value: &Value, references: &mut Vec<String>, ids: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                match (name.as_str(), value.as_str()) {
                    ("$ref", Some(reference)) => references.push(reference.to_owned()),
                    ("operationId", Some(id)) => ids.push(id.to_owned()),
                    // Skip OpenAPI links: the `operationId` in a link refers to an operation
                    // instead of defining one.
                    ("links", _) => {}
                    _ => walk(value, references, ids),
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                walk(item, references, ids);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Visits every JSON object in the document, with its path.
fn visit(value: &Value, path: &str, visitor: &mut impl FnMut(&str, &Map<String, Value>)) {
    if let Value::Object(fields) = value {
        visitor(path, fields);
        fields.iter().for_each(|(name, value)| visit(value, &format!("{path}/{name}"), visitor));
    }
    for (at, value) in value.as_array().into_iter().flatten().enumerate() {
        visit(value, &format!("{path}/{at}"), visitor);
    }
}

#[test]
fn enums_list_the_api_values() {
    let document = parsed();
    let values = |name: &str| {
        let values = document["components"]["schemas"][name]["enum"].as_array().unwrap();
        values.iter().map(|value| text(value).to_owned()).collect::<Vec<_>>()
    };
    let all = |values: &[&str]| values.iter().map(|value| (*value).to_owned()).collect::<Vec<_>>();
    assert_eq!(values("TokenRole"), all(&["officer", "user", "auditor", "operator", "admin"]));
    assert_eq!(
        values("KeyState"),
        all(&[
            "enabled",
            "disabled",
            "destruction_scheduled",
            "destroyed",
            "pending_import",
            "pre_active",
            "suspended",
            "deactivated",
            "compromised"
        ])
    );
    assert_eq!(values("Code"), Code::ALL.iter().map(ToString::to_string).collect::<Vec<_>>());
    let algorithms =
        model_types::Algorithm::ALL.iter().map(ToString::to_string).collect::<Vec<_>>();
    assert_eq!(values("Algorithm"), algorithms);
}

/// Schemas must have explicit names. Client generators would otherwise invent type names, which
/// change between releases.
#[test]
fn every_body_has_a_name_and_an_example() {
    let mut bodies = 0;
    visit(&parsed(), "", &mut |path, fields| {
        let Some(Value::Object(content)) = fields.get("content") else { return };
        for (media_type, body) in content.iter().filter(|(of, _)| of.ends_with("json")) {
            if path.contains("openapi.json") && media_type == "application/json" {
                continue;
            }
            bodies += 1;
            assert!(body["schema"]["$ref"].is_string(), "{path}: a {media_type} without a name");
            assert!(!body["example"].is_null(), "{path}: a {media_type} without an example");
        }
    });
    assert!(bodies > 150, "{bodies}");
}

#[test]
fn request_fields_declare_their_limits() {
    let document = parsed();
    let mut texts = 0;
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        if schema["additionalProperties"] != false {
            continue;
        }
        for (field, value) in schema["properties"].as_object().into_iter().flatten() {
            let is_text = value["type"] == "string" || value["type"][0] == "string";
            let is_pattern = name == "CreateJoinToken" && field == "name_pattern";
            if is_text && !is_pattern {
                texts += 1;
                let limited =
                    ["pattern", "maxLength", "enum"].iter().any(|limit| value.get(limit).is_some());
                assert!(limited, "{name}.{field} declares no limit");
            }
        }
    }
    assert!(texts >= 6, "{texts}");
    let schemas = &document["components"]["schemas"];
    let batch = &schemas["EncryptBatch"]["properties"]["batch"];
    assert_eq!((&batch["minItems"], &batch["maxItems"]), (&json!(1), &json!(1_000)));
    let bits = &schemas["DataKeyRequest"]["properties"]["bits"];
    assert_eq!((&bits["minimum"], &bits["maximum"]), (&json!(128), &json!(512)));
    assert_eq!(schemas["Encrypt"]["properties"]["plaintext"]["maxLength"], 87_384);
}

/// Descriptions come from doc comments, but API users read them, so they must contain no Rust
/// syntax.
#[test]
fn descriptions_contain_no_rust_syntax() {
    let mut texts = 0;
    visit(&parsed(), "", &mut |path, fields| {
        let Some(Value::String(text)) = fields.get("description") else { return };
        texts += 1;
        // Allow `::` in Cedar entity references such as `Service::"a"`.
        let text = text.replace("::\"", "\"");
        for trace in ["[`", "::", "serde", "Clone", "/// ", "`POST ", "`GET ", "`PATCH "] {
            assert!(!text.contains(trace), "{path}: {trace:?} in {text:?}");
        }
    });
    assert!(texts > 300, "{texts}");
}

#[test]
fn every_operation_documents_its_permissions() {
    let document = parsed();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let published = ["/crl", "/certificate", "/openid-jwks", "/openid-configuration"];
            let is_for_verifiers =
                method == "get" && published.iter().any(|end| path.ends_with(end));
            let named = operation["security"].as_array().is_some_and(|roles| !roles.is_empty());
            let public =
                ["/v1/jwks", "/v1/namespaces/{ns}/jwks", "/v1/auth/login", "/v1/auth/issuers"];
            assert_eq!(
                named,
                !path.starts_with("/v1/sys")
                    && !is_for_verifiers
                    && !public.contains(&path.as_str()),
                "{path}"
            );
            assert!(text(&operation["description"]).starts_with("Needs "), "{path}");
        }
    }
    let roles = &document["paths"]["/v1/random"]["post"]["security"];
    assert_eq!(*roles, json!([{"bearer": ["officer"]}, {"bearer": ["user"]}]));
    let export = &document["paths"]["/v1/keys/{name}/export"]["post"];
    assert_eq!(export["security"], json!([{"bearer": []}]));
    assert!(text(&export["description"]).contains("a policy that permits `export_key`"));
}

#[test]
fn every_operation_has_a_known_tag_and_the_parameters_of_its_path() {
    let document = parsed();
    let tags: Vec<_> =
        document["tags"].as_array().unwrap().iter().map(|tag| &tag["name"]).collect();
    for (path, item) in document["paths"].as_object().unwrap() {
        let named: Vec<_> = path.split(['{', '}']).skip(1).step_by(2).collect();
        for operation in item.as_object().unwrap().values() {
            assert!(tags.contains(&&operation["tags"][0]), "{path}");
            let parameters = operation["parameters"].as_array().unwrap();
            let own: Vec<_> = parameters.iter().filter(|it| it["in"] == "path").collect();
            assert_eq!(own.iter().map(|it| text(&it["name"])).collect::<Vec<_>>(), named, "{path}");
            for parameter in own.iter().filter(|it| it["name"] != "tile") {
                let schema = &parameter["schema"];
                assert!(
                    schema["pattern"].is_string() || schema["maximum"].is_number(),
                    "{parameter}"
                );
            }
        }
    }
}

/// The document must be deterministic, because it is compared between nodes and between releases.
#[test]
fn the_members_of_every_object_are_sorted() {
    visit(&parsed(), "", &mut |path, fields| assert!(fields.keys().is_sorted(), "{path}"));
}

#[test]
fn access_examples_deserialize() {
    fn read<T: serde::de::DeserializeOwned>(content: &Value) {
        let example = &content.as_object().unwrap().values().next().unwrap()["example"];
        T::deserialize(example).unwrap_or_else(|error| panic!("{example}: {error}"));
    }
    fn both<A: serde::de::DeserializeOwned, B: serde::de::DeserializeOwned>(operation: &Value) {
        read::<A>(&operation["requestBody"]["content"]);
        let responses = &operation["responses"];
        read::<B>(&responses.get("201").unwrap_or(&responses["200"])["content"]);
    }
    let paths = &parsed()["paths"];
    both::<wire::Login, wire::Session>(&paths["/v1/auth/login"]["post"]);
    both::<wire::PutIssuer, wire::Issuer>(&paths["/v1/issuers/{issuer}"]["put"]);
    both::<wire::CreateMachine, wire::Machine>(&paths["/v1/machines"]["post"]);
    both::<wire::CreateBinding, wire::Binding>(&paths["/v1/bindings"]["post"]);
    both::<wire::PutPolicy, wire::Policy>(&paths["/v1/policies/{policy}"]["put"]);
    both::<wire::TestPolicy, wire::PolicyTest>(&paths["/v1/policies/test"]["post"]);
    both::<wire::Explain, wire::Explanation>(&paths["/v1/explain"]["post"]);
    both::<wire::WhoCan, wire::Permitted>(&paths["/v1/who-can"]["post"]);
    both::<wire::CreateNamespace, wire::Namespace>(&paths["/v1/namespaces"]["post"]);
    both::<wire::UpdateNamespace, wire::Namespace>(&paths["/v1/namespaces/{ns}"]["patch"]);
}

#[test]
fn query_parameters_that_are_times_have_that_format() {
    let mut times = 0;
    visit(&parsed()["paths"], "", &mut |place, fields| {
        if fields.get("in").is_some_and(|location| location == "query") {
            let is_time = text(&fields["description"]).ends_with(" time");
            assert_eq!(fields["schema"]["format"] == "date-time", is_time, "{place}: {fields:?}");
            times += usize::from(is_time);
        }
    });
    assert!(times > 0);
}

#[test]
fn links_lead_to_operations_and_their_parameters() {
    let document = parsed();
    let mut operations = BTreeMap::new();
    let mut links = Vec::new();
    visit(&document["paths"], "", &mut |_, fields| {
        if let (Some(Value::String(id)), Some(Value::Array(parameters))) =
            (fields.get("operationId"), fields.get("parameters"))
        {
            let in_path = parameters.iter().filter(|one| one["in"] == "path");
            let names: BTreeSet<_> = in_path.map(|one| text(&one["name"]).to_owned()).collect();
            operations.insert(id.clone(), names);
        }
        let known = fields.get("links").and_then(Value::as_object);
        links.extend(known.into_iter().flat_map(|links| links.values().cloned()));
    });
    assert!(links.len() > 10);
    for link in links {
        let given = link["parameters"].as_object().unwrap().keys().cloned().collect();
        assert_eq!(operations[text(&link["operationId"])], given, "{link}");
    }
}
