//! JSON helpers for building the OpenAPI document.

use serde_json::{Value, json};

pub(super) fn schema_ref(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
