//! Finds the callers' texts in changes to keys.

use model_types::Label;

use super::{Attribute, CreateKey, KeyPatch, LifecycleStep, SetTags};
use crate::machine::details::{SensitiveFields, field};

fn label<'a>(name: &Label, value: &'a Label) -> (String, &'a str) {
    (format!("label {}", name.as_str()), value.as_str())
}

impl CreateKey {
    pub(super) fn sensitive_fields(&self) -> SensitiveFields<'_> {
        let mut fields = field("description", &self.description);
        fields.extend(self.labels.iter().map(|(name, value)| label(name, value)));
        fields
    }
}

impl KeyPatch {
    pub(super) fn sensitive_fields(&self) -> SensitiveFields<'_> {
        let mut fields = field("description", self.description.as_deref().unwrap_or_default());
        let labels = self.labels.iter();
        fields.extend(labels.filter_map(|(name, value)| Some(label(name, value.as_ref()?))));
        fields
    }
}

impl LifecycleStep {
    pub(super) fn sensitive_fields(&self) -> SensitiveFields<'_> {
        if let Self::Compromise { reason, .. } = self {
            field("reason", reason)
        } else {
            Vec::new()
        }
    }
}

impl SetTags {
    pub(super) fn sensitive_fields(&self) -> SensitiveFields<'_> {
        self.set.iter().map(|(name, value)| (format!("tag {name}"), value.as_str())).collect()
    }
}

impl Attribute {
    pub(super) fn sensitive_fields(attributes: &[Self]) -> SensitiveFields<'_> {
        let texts = attributes.iter().filter_map(|attribute| {
            Some((format!("attribute {}", attribute.name), attribute.value.text()?))
        });
        texts.collect()
    }
}
