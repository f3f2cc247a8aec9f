//! `/v1/keys/{name}/attributes`: the attributes and links that are stored with a key.

use serde::{Deserialize, Serialize};

use crate::{Bytes64, Export, LinkKind};

/// A named value. It has either `value` or `binary`. A name can occur more than once.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Attribute {
    /// KMIP clients see the names of their standard, such as `Object Group`, and names that begin
    /// with `x-`. The values of `Name` are unique within a namespace.
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// A value that is not text, in KMIP's TTLV encoding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binary: Option<Bytes64>,
}

/// A link to another key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Link {
    pub kind: LinkKind,
    /// The id of the other key.
    pub key: String,
}

/// A key's new attributes and links, which replace all of its current ones. Together they may have
/// 128 entries and 16 KiB.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SetAttributes {
    #[serde(default)]
    pub attributes: Vec<Attribute>,
    #[serde(default)]
    pub links: Vec<Link>,
}

/// The attributes and links of a key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyAttributes {
    pub attributes: Vec<Attribute>,
    pub links: Vec<Link>,
    /// Present if a KMIP client created or registered the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kmip: Option<KmipObject>,
    /// The key's revision.
    pub revision: u64,
}

/// The properties of a KMIP object.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KmipObject {
    pub unique_identifier: String,
    /// The Cryptographic Usage Mask, which restricts the key in every protocol.
    pub usage_mask: u32,
    /// The key's `export` setting, or a stricter one that a KMIP client has set since.
    pub export: Export,
}
