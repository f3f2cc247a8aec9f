//! JSON pointers (RFC 6901) that locate a value's raw bytes, so that it can be replaced without
//! reformatting the document.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde_json::value::RawValue;

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct JsonPointer {
    text: String,
    steps: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
#[error("not a JSON pointer such as /card/number; in a name, ~0 stands for ~ and ~1 for /")]
pub(crate) struct InvalidPointer;

impl JsonPointer {
    /// Returns the value as a slice of `document`, or `None` if it is missing or `null`.
    pub(super) fn find<'a>(
        &self,
        document: &'a RawValue,
    ) -> serde_json::Result<Option<&'a RawValue>> {
        let mut value = document;
        for step in &self.steps {
            let text = value.get();
            let inner = if text.starts_with('{') {
                serde_json::from_str::<BTreeMap<String, &RawValue>>(text)?.remove(step)
            } else if text.starts_with('[') {
                let index = step.parse::<usize>().ok().filter(|index| index.to_string() == *step);
                let items: Vec<&RawValue> = serde_json::from_str(text)?;
                index.and_then(|index| items.get(index).copied())
            } else {
                None
            };
            let Some(inner) = inner else { return Ok(None) };
            value = inner;
        }
        Ok(Some(value).filter(|value| value.get() != "null"))
    }
}

impl FromStr for JsonPointer {
    type Err = InvalidPointer;

    fn from_str(text: &str) -> Result<Self, InvalidPointer> {
        let mut steps = text.split('/');
        let mut escapes = text.split('~').skip(1);
        if steps.next() != Some("") || !escapes.all(|rest| rest.starts_with(['0', '1'])) {
            return Err(InvalidPointer);
        }
        let steps = steps.map(|step| step.replace("~1", "/").replace("~0", "~")).collect();
        Ok(Self { text: text.to_owned(), steps })
    }
}

impl fmt::Display for JsonPointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pointer_finds_the_text_of_its_value() {
        let text = r#"{"a": [1.50, {"b/c": "x\/", "~1": 2}], "\u0064": true, "e": null, "": 0}"#;
        let document: &RawValue = serde_json::from_str(text).unwrap();
        for (pointer, expected) in [
            ("", Some(text)),
            ("/", Some("0")),
            ("/a/0", Some("1.50")),
            ("/a/1/b~1c", Some(r#""x\/""#)),
            ("/a/1/~01", Some("2")),
            ("/d", Some("true")),
            ("/e", None),
            ("/a/00", None),
            ("/a/2", None),
            ("/d/x", None),
        ] {
            let value = pointer.parse::<JsonPointer>().unwrap().find(document).unwrap();
            assert_eq!(value.map(RawValue::get), expected, "{pointer}");
        }
        for wrong in ["card", ".card", "/a~", "/a~2"] {
            assert!(wrong.parse::<JsonPointer>().is_err(), "{wrong}");
        }
    }
}
