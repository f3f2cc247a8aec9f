//! Validated name types for keys, nodes, namespaces and other resources.
//!
//! Deserialization skips validation, so that a stricter rule cannot make stored records unreadable.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

const KEY_NAME_MAX: usize = 128;
const NODE_NAME_MAX: usize = 63;

/// Defines a string newtype that dereferences to `str`. Each type adds its own validating
/// constructor. A request clones its names many times, which `SmolStr` does without allocating.
macro_rules! name {
    ($(#[$meta:meta])* $name:ident) => {
        $(#[$meta])*
        #[derive(Clone, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
        #[serde(transparent)]
        pub struct $name(SmolStr);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl Deref for $name {
            type Target = str;

            fn deref(&self) -> &str {
                &self.0
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> Self {
                name.0.into()
            }
        }

        impl PartialEq<str> for $name {
            fn eq(&self, other: &str) -> bool {
                self.0 == other
            }
        }

        impl PartialEq<&str> for $name {
            fn eq(&self, other: &&str) -> bool {
                self.0 == *other
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

name!(
    /// The case-sensitive name of a key: `[A-Za-z0-9][A-Za-z0-9._-]{0,127}`.
    KeyName
);

/// Why a string is not a valid key name.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum KeyNameError {
    #[error("a name must not be empty")]
    Empty,
    #[error("a name must have at most {KEY_NAME_MAX} characters, got {0}")]
    TooLong(usize),
    #[error("a name must start with a letter or a digit")]
    Start,
    #[error("a name may contain only letters (a-z, A-Z), digits, '.', '_' and '-'")]
    Character,
}

impl KeyName {
    /// A name to authorize a request with when its key does not exist, or when it names none.
    pub fn placeholder() -> Self {
        Self::new("0".repeat(Self::MAX)).expect("digits are a valid key name")
    }

    /// The longest name, in bytes.
    pub const MAX: usize = KEY_NAME_MAX;
    /// A regular expression that matches valid key names.
    pub const PATTERN: &'static str = "^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$";

    pub fn new(text: impl Into<String>) -> Result<Self, KeyNameError> {
        let text = text.into();
        Self::check(&text)?;
        Ok(Self(text.into()))
    }

    /// Validates a key name without allocating.
    pub fn check(text: &str) -> Result<(), KeyNameError> {
        let Some(first) = text.as_bytes().first() else { return Err(KeyNameError::Empty) };
        if text.len() > Self::MAX {
            return Err(KeyNameError::TooLong(text.len()));
        }
        if !first.is_ascii_alphanumeric() {
            return Err(KeyNameError::Start);
        }
        let is_valid =
            |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
        if !text.bytes().all(is_valid) {
            return Err(KeyNameError::Character);
        }
        Ok(())
    }

    /// The first version of the replicated state's format that allows this name. Uppercase letters
    /// require format 4.
    pub fn since_format(&self) -> u16 {
        if self.0.bytes().any(|byte| byte.is_ascii_uppercase()) { 4 } else { 1 }
    }
}

name!(
    /// The name of a node or of a zone: 1 to 63 letters, digits, `-`, `_` and `.`.
    NodeName
);

/// The string is not a valid node or zone name.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("must be 1 to {NODE_NAME_MAX} letters, digits, `-`, `_` or `.`")]
pub struct NodeNameError;

impl NodeName {
    /// The longest name, in bytes.
    pub const MAX: usize = NODE_NAME_MAX;
    /// A regular expression that matches valid node and zone names.
    pub const PATTERN: &'static str = "^[A-Za-z0-9._-]{1,63}$";

    pub fn new(text: impl Into<String>) -> Result<Self, NodeNameError> {
        let text = text.into();
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        let is_valid = (1..=Self::MAX).contains(&text.len()) && text.chars().all(plain);
        if is_valid { Ok(Self(text.into())) } else { Err(NodeNameError) }
    }
}

name!(
    /// The name of an issuer, a policy or a machine: `[a-z0-9][a-z0-9-]{0,62}`.
    Name
);

/// The string is not a valid name for an issuer, policy, machine or namespace.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("must be 1 to {} lowercase letters, digits and `-`, and not begin with `-`", Name::MAX)]
pub struct NameError;

impl Name {
    /// The longest name, in bytes.
    pub const MAX: usize = 63;
    /// A regular expression that matches valid names.
    pub const PATTERN: &'static str = "^[a-z0-9][a-z0-9-]{0,62}$";

    pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
        let text = text.into();
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        let is_valid = (1..=Self::MAX).contains(&text.len()) && text.bytes().all(plain);
        if is_valid && !text.starts_with('-') { Ok(Self(text.into())) } else { Err(NameError) }
    }
}

name!(
    /// The name of a namespace, with the same syntax as a [`Name`]. `default` always exists, and
    /// `_system` holds the cluster's internal keys.
    Namespace
);

impl Namespace {
    pub const DEFAULT: &'static str = "default";
    pub const SYSTEM: &'static str = "_system";

    /// Validates a namespace name from a caller. The internal `_system` namespace is rejected.
    pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
        Name::new(text).map(|name| Self(name.0))
    }

    pub fn system() -> Self {
        Self(Self::SYSTEM.into())
    }

    /// Parses a stored namespace name, which may be `_system`.
    pub fn from_stored(text: &str) -> Option<Self> {
        if text == Self::SYSTEM { Some(Self::system()) } else { Self::new(text).ok() }
    }
}

impl Default for Namespace {
    fn default() -> Self {
        Self(Self::DEFAULT.into())
    }
}

/// The ids of the policies that translate an AWS key policy start with this.
pub const AWS_POLICY_PREFIX: &str = "aws-key-policy-";

/// Whether `name` has the form of an alias. AWS reserves those that start with `aws/`.
pub fn is_alias_name(name: &str) -> bool {
    (1..=crate::limits::ALIAS_NAME_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/_-".contains(&byte))
        && !name.starts_with("aws/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_names_are_validated() {
        let longest = "a".repeat(128);
        let longer = "a".repeat(129);
        for (text, expected) in [
            ("a", Ok(())),
            ("0", Ok(())),
            ("payments.card-pan_v2", Ok(())),
            ("9-", Ok(())),
            (&longest, Ok(())),
            (&longer, Err(KeyNameError::TooLong(129))),
            ("", Err(KeyNameError::Empty)),
            ("-a", Err(KeyNameError::Start)),
            (".a", Err(KeyNameError::Start)),
            ("A", Ok(())),
            ("Payments.Card-PAN_v2", Ok(())),
            ("ä", Err(KeyNameError::Start)),
            ("a/b", Err(KeyNameError::Character)),
            ("a b", Err(KeyNameError::Character)),
            ("a\0", Err(KeyNameError::Character)),
            ("aé", Err(KeyNameError::Character)),
        ] {
            assert_eq!(KeyName::new(text).map(drop), expected, "{text:?}");
        }
    }

    #[test]
    fn nodes_and_zones_have_letters_of_both_cases() {
        let longest = "N".repeat(63);
        for good in ["n1", "2", "EU-west_1.a", "-", &longest] {
            assert!(NodeName::new(good).is_ok(), "{good}");
        }
        for bad in ["", "a b", "a/b", "a\0", "ä", &"n".repeat(64)] {
            assert!(NodeName::new(bad).is_err(), "{bad:?}");
        }
    }
}
