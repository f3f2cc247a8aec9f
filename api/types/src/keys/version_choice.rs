//! The `version` of the operations whose input does not show which version it belongs to.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Selects the primary version in [`Agree`](crate::Agree), [`Decapsulate`](crate::Decapsulate),
/// [`Derive`](crate::Derive) and [`RawDecrypt`](crate::RawDecrypt). It is sent as `"primary"`.
pub const PRIMARY_VERSION: u32 = 0;

const PRIMARY: &str = "primary";
const RULE: &str = "a version must be `primary`, or a number from 1 to 4294967295";

/// Parses a version number, or `primary` as [`PRIMARY_VERSION`].
pub fn parse_version(text: &str) -> Result<u32, &'static str> {
    if text == PRIMARY {
        return Ok(PRIMARY_VERSION);
    }
    text.parse().ok().filter(|number| *number != PRIMARY_VERSION).ok_or(RULE)
}

#[expect(
    clippy::ref_option,
    clippy::trivially_copy_pass_by_ref,
    reason = "serde needs this signature"
)]
pub(crate) fn serialize<S: Serializer>(version: &Option<u32>, to: S) -> Result<S::Ok, S::Error> {
    if *version == Some(PRIMARY_VERSION) {
        to.serialize_str(PRIMARY)
    } else {
        version.serialize(to)
    }
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    let given = Option::<serde_json::Value>::deserialize(from)?;
    let text = given.map(|value| if value == PRIMARY { PRIMARY.into() } else { value.to_string() });
    text.as_deref().map(parse_version).transpose().map_err(D::Error::custom)
}

/// A `oneOf` would make the generated Go and Java clients need further libraries, and would change
/// the type of the field in existing programs.
#[cfg(feature = "openapi")]
pub(crate) fn schema() -> utoipa::openapi::schema::ObjectBuilder {
    use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, SchemaFormat, SchemaType, Type};
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::Integer, Type::Null]))
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int32)))
        .description(Some(
            "The key version to use. The string `primary` is accepted too. It is required once the key \
             has had several versions, except in the authenticated modes of `raw-decrypt`, which try each.",
        ))
}
