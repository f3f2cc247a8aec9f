//! Named schemas for bodies with alternatives: one item or a batch, a result or a dry-run result.
//!
//! Client generators create a type for each name, and would otherwise invent their own names.

use serde_json::{Value, json};

use super::json::schema_ref;
use crate::routes::route::{Batch, BodySchema, Route};

const PROBLEM: &str = "Problem";
const DRY_RUN: &str = "DryRun";

/// Returns the extra named schemas that a route needs for its batch bodies and dry-run responses.
pub(super) fn wrapper_schemas(route: &Route) -> Vec<(String, Value)> {
    let mut schemas = Vec::new();
    if let Some(body_schema) = &route.request
        && body_schema.batch == Batch::Items
    {
        let item_name = (body_schema.name)();
        let batch = format!("{item_name}Batch");
        schemas.push((
            request(body_schema),
            json!({
                "description": "One item, or a batch of them.",
                "anyOf": [schema_ref(&item_name), schema_ref(&batch)],
            }),
        ));
        schemas.push((batch, batch_schema(&item_name)));
    }
    let Some(body_schema) = &route.response else { return schemas };
    let item_name = (body_schema.name)();
    let mut alternatives = vec![schema_ref(&item_name)];
    if body_schema.batch == Batch::Results {
        let results = format!("{item_name}Results");
        let result = format!("{item_name}Result");
        alternatives.push(schema_ref(&results));
        schemas.push((results, results_schema(&result)));
        schemas.push((result, json!({
            "description": "The result of one item of a batch, or the problem that it failed with.",
            "anyOf": [schema_ref(&item_name), schema_ref("FailedItem")],
        })));
        schemas.push((
            "FailedItem".into(),
            json!({
                "description": "A batch item that failed. The other items may have succeeded.",
                "type": "object",
                "required": ["problem"],
                "properties": {"problem": schema_ref(PROBLEM)},
            }),
        ));
    }
    if shares_status_with_dry_run(route) {
        alternatives.insert(0, schema_ref(DRY_RUN));
    }
    if alternatives.len() > 1 {
        schemas.push((
            response(route, body_schema),
            json!({
                "description": "The result of the operation, or of a dry run.",
                "anyOf": alternatives,
            }),
        ));
    }
    schemas
}

/// The schema of a request with a batch of the named schema.
pub(super) fn batch_schema(item_name: &str) -> Value {
    json!({
        "description": "A batch of items. The response has their results in the same order.",
        "type": "object",
        "required": ["batch"],
        "properties": {"batch": list(&schema_ref(item_name), 1)},
        "additionalProperties": false,
    })
}

/// The schema of the response to a batch, whose results have the named schema.
pub(super) fn results_schema(result_name: &str) -> Value {
    json!({
        "description": "The results of a batch, in the order of its items.",
        "type": "object",
        "required": ["results"],
        "properties": {"results": list(&schema_ref(result_name), 0)},
    })
}

/// The schema name of a request body.
pub(super) fn request(body_schema: &BodySchema) -> String {
    let item_name = (body_schema.name)();
    match body_schema.batch {
        Batch::Items => format!("{item_name}Input"),
        Batch::No | Batch::Results => item_name,
    }
}

/// The schema name of a response body.
pub(super) fn response(route: &Route, body_schema: &BodySchema) -> String {
    let item_name = (body_schema.name)();
    if body_schema.batch == Batch::Results || shares_status_with_dry_run(route) {
        format!("{item_name}Answer")
    } else {
        item_name
    }
}

/// Whether the route's dry-run response has the same HTTP status as its real response.
fn shares_status_with_dry_run(route: &Route) -> bool {
    route.takes_dry_run() && route.status == axum::http::StatusCode::OK
}

fn list(item: &Value, min_value: usize) -> Value {
    json!({"type": "array", "items": item, "minItems": min_value, "maxItems": wire::BATCH_MAX})
}
