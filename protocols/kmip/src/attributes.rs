//! The attributes that this server knows: their names, types and versions, and who may set them.

pub(crate) mod computed;
pub(crate) mod encoding;
pub(crate) mod indexes;
pub(crate) mod stored;

use ttlv::tag::{self, Tag};
use ttlv::{Item, Value};

use crate::failure::{Failure, Reason};
use crate::version::{V1_0, V1_1, V1_2, V1_3, V1_4, V2_0, V2_1, Version};

/// One value of an attribute. A custom attribute has the tag `ATTRIBUTE`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Attribute {
    /// The name in KMIP 1, such as `Object Group` or `x-site`.
    pub(crate) name: String,
    pub(crate) item: Item,
}

/// Who may set an attribute, and where its value is kept.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Access {
    /// Only the server sets it.
    Server,
    /// The client sets it when it creates the object.
    Creation,
    /// The client can change it, and the cluster enforces it.
    Enforced,
    /// The client can change it, and the cluster only stores it.
    Single,
    /// Like `Single`, but it can have several values.
    Multiple,
}

pub(crate) struct Definition {
    pub(crate) tag: Tag,
    /// The number of the value's TTLV type.
    kind: u8,
    pub(crate) access: Access,
    /// The first and the last version that have the attribute.
    versions: (Version, Version),
    /// The versions in which Get Attributes returns it only by name. In those, PyKMIP rejects any
    /// response that contains it.
    by_name_only: Option<(Version, Version)>,
}

const STRUCTURE: u8 = 1;
const INTEGER: u8 = 2;
const ENUMERATION: u8 = 5;
const BOOLEAN: u8 = 6;
const TEXT: u8 = 7;
const BYTES: u8 = 8;
const DATE: u8 = 9;
const INTERVAL: u8 = 10;

macro_rules! definitions {
    ($($tag:ident, $kind:ident, $access:ident, $first:ident..$last:ident $(, $from:ident..$to:ident)?;)+) => {
        const DEFINITIONS: &[Definition] = &[$(Definition {
            tag: tag::$tag,
            kind: $kind,
            access: Access::$access,
            versions: ($first, $last),
            by_name_only: definitions!(@optional $(($from, $to))?),
        }),+];
    };
    (@optional) => { None };
    (@optional $range:expr) => { Some($range) };
}

#[rustfmt::skip]
definitions! {
    //                                 type         access    versions    only by name
    UNIQUE_IDENTIFIER,                 TEXT,        Server,   V1_0..V2_1;
    OBJECT_TYPE,                       ENUMERATION, Server,   V1_0..V2_1;
    STATE,                             ENUMERATION, Server,   V1_0..V2_1;
    INITIAL_DATE,                      DATE,        Server,   V1_0..V2_1;
    LAST_CHANGE_DATE,                  DATE,        Server,   V1_0..V2_1;
    DESTROY_DATE,                      DATE,        Server,   V1_0..V2_1;
    COMPROMISE_DATE,                   DATE,        Server,   V1_0..V2_1;
    COMPROMISE_OCCURRENCE_DATE,        DATE,        Server,   V1_0..V2_1;
    REVOCATION_REASON,                 STRUCTURE,   Server,   V1_0..V2_1, V1_0..V2_0;
    ALWAYS_SENSITIVE,                  BOOLEAN,     Server,   V1_4..V2_1, V2_0..V2_0;
    NEVER_EXTRACTABLE,                 BOOLEAN,     Server,   V1_4..V2_1, V2_0..V2_0;
    DIGEST,                            STRUCTURE,   Server,   V1_0..V2_1, V2_0..V2_0;
    LEASE_TIME,                        INTERVAL,    Server,   V1_0..V2_1, V2_0..V2_0;
    RANDOM_NUMBER_GENERATOR,           STRUCTURE,   Server,   V1_3..V2_1, V1_3..V2_0;
    SHORT_UNIQUE_IDENTIFIER,           BYTES,       Server,   V2_0..V2_1, V2_0..V2_0;
    PROTECTION_STORAGE_MASK,           INTEGER,     Server,   V2_0..V2_1, V2_0..V2_0;
    CRYPTOGRAPHIC_ALGORITHM,           ENUMERATION, Creation, V1_0..V2_1;
    CRYPTOGRAPHIC_LENGTH,              INTEGER,     Creation, V1_0..V2_1;
    CRYPTOGRAPHIC_DOMAIN_PARAMETERS,   STRUCTURE,   Creation, V1_0..V2_1, V1_0..V2_0;
    CRYPTOGRAPHIC_USAGE_MASK,          INTEGER,     Creation, V1_0..V2_1;
    CERTIFICATE_TYPE,                  ENUMERATION, Creation, V1_0..V2_1, V2_0..V2_0;
    USAGE_LIMITS,                      STRUCTURE,   Creation, V1_0..V2_1, V1_0..V2_0;
    FRESH,                             BOOLEAN,     Creation, V1_1..V2_1;
    KEY_FORMAT_TYPE,                   ENUMERATION, Creation, V2_0..V2_1, V2_0..V2_0;
    ACTIVATION_DATE,                   DATE,        Enforced, V1_0..V2_1;
    DEACTIVATION_DATE,                 DATE,        Enforced, V1_0..V2_1;
    PROCESS_START_DATE,                DATE,        Enforced, V1_0..V2_1;
    PROTECT_STOP_DATE,                 DATE,        Enforced, V1_0..V2_1;
    SENSITIVE,                         BOOLEAN,     Enforced, V1_4..V2_1;
    EXTRACTABLE,                       BOOLEAN,     Enforced, V1_4..V2_1, V2_0..V2_0;
    CONTACT_INFORMATION,               TEXT,        Single,   V1_0..V2_1;
    OPERATION_POLICY_NAME,             TEXT,        Single,   V1_0..V1_4;
    ORIGINAL_CREATION_DATE,            DATE,        Single,   V1_2..V2_1, V2_0..V2_0;
    COMMENT,                           TEXT,        Single,   V1_4..V2_1;
    DESCRIPTION,                       TEXT,        Single,   V1_4..V2_1;
    NAME,                              STRUCTURE,   Multiple, V1_0..V2_1;
    LINK,                              STRUCTURE,   Multiple, V1_0..V2_1;
    OBJECT_GROUP,                      TEXT,        Multiple, V1_0..V2_1;
    APPLICATION_SPECIFIC_INFORMATION,  STRUCTURE,   Multiple, V1_0..V2_1;
    CRYPTOGRAPHIC_PARAMETERS,          STRUCTURE,   Multiple, V1_0..V2_1;
    DIGITAL_SIGNATURE_ALGORITHM,       ENUMERATION, Multiple, V1_1..V2_1;
    ALTERNATIVE_NAME,                  STRUCTURE,   Multiple, V1_2..V2_1;
}

/// The prefix of a client's custom attributes.
pub(crate) const CUSTOM_PREFIX: &str = "x-";

/// The definitions with their names in KMIP 1, which are those of their tags.
static NAMED: std::sync::LazyLock<Vec<(String, &Definition)>> = std::sync::LazyLock::new(|| {
    DEFINITIONS.iter().map(|definition| (definition.tag.to_string(), definition)).collect()
});

pub(crate) fn definition_named(name: &str) -> Option<&'static Definition> {
    NAMED.iter().find(|(known, _)| known == name).map(|(_, definition)| *definition)
}

/// The name of the standard attribute with this tag.
pub(crate) fn name_of(tag: Tag) -> Option<&'static str> {
    NAMED.iter().find(|(_, definition)| definition.tag == tag).map(|(name, _)| name.as_str())
}

/// Who may set the attribute with this name. Fails if it is not known.
pub(crate) fn access(name: &str) -> Result<Access, Failure> {
    match definition_named(name) {
        Some(definition) => Ok(definition.access),
        None if name.starts_with(CUSTOM_PREFIX) => Ok(Access::Multiple),
        None => Err(unsupported(name)),
    }
}

fn unsupported(name: &str) -> Failure {
    let name: String = name.chars().take(64).collect();
    Reason::UnsupportedAttribute.because(format!(
        "the attribute {name:?} is not supported; custom attributes must begin with x-"
    ))
}

impl Attribute {
    /// Checks that the attribute is known and that its value has the right type.
    pub(crate) fn new(name: &str, value: Value) -> Result<Self, Failure> {
        let tag = match definition_named(name) {
            Some(definition) if definition.kind == value.kind() => definition.tag,
            Some(_) => {
                return Err(
                    Reason::InvalidField.because(format!("the value of {name} has the wrong type"))
                );
            }
            None if name.starts_with(CUSTOM_PREFIX) => tag::ATTRIBUTE,
            None => return Err(unsupported(name)),
        };
        Ok(Self { name: name.into(), item: tag.with(value) })
    }

    pub(crate) fn standard(item: Item) -> Self {
        Self { name: name_of(item.tag).expect("the tag is that of an attribute").into(), item }
    }

    pub(crate) fn access(&self) -> Access {
        self.definition().map_or(Access::Multiple, |definition| definition.access)
    }

    pub(crate) fn exists_in(&self, version: Version) -> bool {
        self.definition().is_none_or(|definition| {
            (definition.versions.0..=definition.versions.1).contains(&version)
        })
    }

    pub(crate) fn is_returned_only_by_name(&self, version: Version) -> bool {
        self.definition()
            .and_then(|definition| definition.by_name_only)
            .is_some_and(|(first, last)| (first..=last).contains(&version))
    }

    fn definition(&self) -> Option<&'static Definition> {
        DEFINITIONS.iter().find(|definition| definition.tag == self.item.tag)
    }
}
