//! Labels: name-value pairs that callers attach to keys and namespaces.

use serde::{Deserialize, Serialize};

use crate::limits::{LABEL_MAX, LABELS_MAX};
use crate::text::is_plain_line;

/// The name or the value of a label. A name has at least one character.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(transparent)]
pub struct Label(String);

/// Why a set of labels is invalid.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum LabelError {
    #[error("`labels` has {0} entries, at most {LABELS_MAX} are allowed")]
    TooMany(usize),
    #[error(
        "each name and value in `labels` must have at most {LABEL_MAX} bytes without control \
         or invisible characters, and no name may be empty"
    )]
    Text,
}

impl Label {
    /// Validates a label name, which must not be empty.
    pub fn name(text: impl Into<String>) -> Result<Self, LabelError> {
        Self::value(text)
            .and_then(|name| if name.0.is_empty() { Err(LabelError::Text) } else { Ok(name) })
    }

    /// Validates a label value, which may be empty.
    pub fn value(text: impl Into<String>) -> Result<Self, LabelError> {
        let text = text.into();
        let is_valid = text.len() <= LABEL_MAX && is_plain_line(&text);
        if is_valid { Ok(Self(text)) } else { Err(LabelError::Text) }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Checks that the number of labels is within the limit.
    pub fn check_count(labels: usize) -> Result<(), LabelError> {
        if labels <= LABELS_MAX { Ok(()) } else { Err(LabelError::TooMany(labels)) }
    }
}

impl From<Label> for String {
    fn from(label: Label) -> Self {
        label.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_is_a_short_line_of_text() {
        let longest = "x".repeat(63);
        for (text, name, value) in [
            ("team", true, true),
            ("", false, true),
            (&longest, true, true),
            (&"x".repeat(64), false, false),
            ("a\nb", false, false),
            ("\u{202e}a", false, false),
            ("größe", true, true),
        ] {
            assert_eq!(Label::name(text).is_ok(), name, "{text:?}");
            assert_eq!(Label::value(text).is_ok(), value, "{text:?}");
        }
        assert!(Label::check_count(16).is_ok());
        assert_eq!(Label::check_count(17), Err(LabelError::TooMany(17)));
    }
}
