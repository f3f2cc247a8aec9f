//! What policies see of the name and the labels of a new key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Label;

/// The key that a request would create, which policies read as `context.key`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NewKeyContext {
    pub name: String,
    /// Its labels, each as `name=value`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<String>,
}

impl NewKeyContext {
    pub fn new(name: &str, labels: &BTreeMap<Label, Label>) -> Self {
        let labels =
            labels.iter().map(|(name, value)| [name.as_str(), value.as_str()].join("=")).collect();
        Self { name: name.to_owned(), labels }
    }
}
