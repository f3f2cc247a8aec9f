//! Named schemas for bodies with alternatives: one item or a batch, a result or a dry-run result.
//!
//! Client generators create a type for each name, and would otherwise invent their own names.

use serde_json::{Value, json};

use super::json::schema_ref;
use crate::routes::route::{Batch, BodySchema, Route};

const PROBLEM: &str = "Problem";
const DRY_RUN: &str = "DryRun";

/// The batch and dry-run wrapper schemas that a route needs.
pub(super) fn named(route: &Route) -> Vec<(String, Value)> {
    let mut schemas = Vec::new();
    if let Some(shape) = &route.request
        && shape.batch == Batch::Items
    {
        let one = (shape.name)();
        let batch = format!("{one}Batch");
        schemas.push((
            request(shape),
            json!({
                "description": "One item, or a batch of them.",
                "anyOf": [schema_ref(&one), schema_ref(&batch)],
            }),
        ));
        schemas.push((
            batch,
            json!({
                "description": "A batch of items. The response has their results in the same order.",
                "type": "object",
                "required": ["batch"],
                "properties": {"batch": list(&schema_ref(&one), 1)},
                "additionalProperties": false,
            }),
        ));
    }
    let Some(shape) = &route.response else { return schemas };
    let one = (shape.name)();
    let mut forms = vec![schema_ref(&one)];
    if shape.batch == Batch::Results {
        let (results, result) = (format!("{one}Results"), format!("{one}Result"));
        forms.push(schema_ref(&results));
        schemas.push((
            results,
            json!({
                "description": "The results of a batch, in the order of its items.",
                "type": "object",
                "required": ["results"],
                "properties": {"results": list(&schema_ref(&result), 0)},
            }),
        ));
        schemas.push((result, json!({
            "description": "The result of one item of a batch, or the problem that it failed with.",
            "anyOf": [schema_ref(&one), schema_ref("FailedItem")],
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
        forms.insert(0, schema_ref(DRY_RUN));
    }
    if forms.len() > 1 {
        schemas.push((
            response(route, shape),
            json!({
                "description": "The result of the operation, or of a dry run.",
                "anyOf": forms,
            }),
        ));
    }
    schemas
}

/// The schema name of a request body.
pub(super) fn request(shape: &BodySchema) -> String {
    let one = (shape.name)();
    match shape.batch {
        Batch::Items => format!("{one}Input"),
        Batch::No | Batch::Results => one,
    }
}

/// The schema name of a response body.
pub(super) fn response(route: &Route, shape: &BodySchema) -> String {
    let one = (shape.name)();
    if shape.batch == Batch::Results || shares_status_with_dry_run(route) {
        format!("{one}Answer")
    } else {
        one
    }
}

/// Whether the route's dry-run response has the same HTTP status as its real response.
fn shares_status_with_dry_run(route: &Route) -> bool {
    route.takes_dry_run() && route.status == axum::http::StatusCode::OK
}

fn list(item: &Value, min_value: usize) -> Value {
    json!({"type": "array", "items": item, "minItems": min_value, "maxItems": wire::BATCH_MAX})
}
