//! Names for bodies that are one of several: one item or a batch, an answer or that of a dry run.
//!
//! Generators make a type of each name; without one they make up their own.

use serde_json::{Value, json};

use super::json::refer;
use crate::routes::route::{Batch, BodySchema, Route};

const PROBLEM: &str = "Problem";
const DRY_RUN: &str = "DryRun";

/// The schemas that a route needs besides those of its types.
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
                "anyOf": [refer(&one), refer(&batch)],
            }),
        ));
        schemas.push((
            batch,
            json!({
                "description": "A batch of items. The answer has their results in the same order.",
                "type": "object",
                "required": ["batch"],
                "properties": {"batch": list(&refer(&one), 1)},
                "additionalProperties": false,
            }),
        ));
    }
    let Some(shape) = &route.answer else { return schemas };
    let one = (shape.name)();
    let mut forms = vec![refer(&one)];
    if shape.batch == Batch::Results {
        let (results, result) = (format!("{one}Results"), format!("{one}Result"));
        forms.push(refer(&results));
        schemas.push((
            results,
            json!({
                "description": "The results of a batch, in its order.",
                "type": "object",
                "required": ["results"],
                "properties": {"results": list(&refer(&result), 0)},
            }),
        ));
        schemas.push((result, json!({
            "description": "The result of one item of a batch, or the problem that it failed with.",
            "anyOf": [refer(&one), refer("FailedItem")],
        })));
        schemas.push((
            "FailedItem".into(),
            json!({
                "description": "An item of a batch that failed. The others may have been served.",
                "type": "object",
                "required": ["problem"],
                "properties": {"problem": refer(PROBLEM)},
            }),
        ));
    }
    if may_be_dry(route) {
        forms.insert(0, refer(DRY_RUN));
    }
    if forms.len() > 1 {
        schemas.push((
            answer(route, shape),
            json!({
                "description": "What was asked for, or the answer to a dry run.",
                "anyOf": forms,
            }),
        ));
    }
    schemas
}

/// The name of what a request has to be.
pub(super) fn request(shape: &BodySchema) -> String {
    let one = (shape.name)();
    match shape.batch {
        Batch::Items => format!("{one}Input"),
        Batch::No | Batch::Results => one,
    }
}

/// The name of what an answer is.
pub(super) fn answer(route: &Route, shape: &BodySchema) -> String {
    let one = (shape.name)();
    if shape.batch == Batch::Results || may_be_dry(route) { format!("{one}Answer") } else { one }
}

/// Whether a dry run is answered with the same status as a real one.
fn may_be_dry(route: &Route) -> bool {
    route.takes_dry_run() && route.status == axum::http::StatusCode::OK
}

fn list(item: &Value, least: usize) -> Value {
    json!({"type": "array", "items": item, "minItems": least, "maxItems": wire::BATCH_MAX})
}
