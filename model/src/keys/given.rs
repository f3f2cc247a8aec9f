//! A serde adapter for `Option<Option<T>>`.
//!
//! `MessagePack` encodes `None` and `Some(None)` identically, so the outer `Option` is encoded as a
//! two-variant enum. In postcard, that enum has the same bytes as an `Option`, so stored commands
//! are unaffected.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Deserialize, Serialize)]
enum OuterOption<T> {
    No,
    Yes(T),
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
pub(super) fn serialize<T, S>(value: &Option<T>, serializer: S) -> Result<S::Ok, S::Error>
where
    T: Serialize,
    S: Serializer,
{
    value.as_ref().map_or(OuterOption::No, OuterOption::Yes).serialize(serializer)
}

pub(super) fn deserialize<'de, T, D>(deserializer: D) -> Result<Option<T>, D::Error>
where
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    Ok(match OuterOption::deserialize(deserializer)? {
        OuterOption::No => None,
        OuterOption::Yes(value) => Some(value),
    })
}

#[cfg(test)]
mod tests {
    use trust::{decode, encode};

    use super::*;

    #[derive(Debug, Deserialize, PartialEq, Serialize)]
    #[expect(clippy::option_option, reason = "the adapter under test exists for nested options")]
    struct Field(#[serde(with = "super")] Option<Option<u32>>);

    #[test]
    fn stored_bytes_are_those_of_an_option() {
        for value in [None, Some(None), Some(Some(300))] {
            let bytes = encode(&Field(value));
            assert_eq!(bytes, encode(&value));
            assert_eq!(decode::<Field>(&bytes).unwrap(), Field(value));
        }
    }
}
