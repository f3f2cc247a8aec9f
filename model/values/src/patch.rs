//! One field of a JSON merge patch (RFC 7396).

use serde::de::{Deserialize, Deserializer};
use serde::{Serialize, Serializer};

/// One field of a merge patch: absent, `null`, or a value.
///
/// Use with `#[serde(default, skip_serializing_if = "Patch::is_keep")]`.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub enum Patch<T> {
    /// Absent: the field keeps its value.
    #[default]
    Keep,
    /// `null`: the field is reset to its default.
    Clear,
    /// The field is set to this value.
    Set(T),
}

impl<T> Patch<T> {
    pub fn is_keep(&self) -> bool {
        matches!(self, Self::Keep)
    }

    /// Returns the new value, if the patch sets one.
    pub fn value(&self) -> Option<&T> {
        if let Self::Set(value) = self { Some(value) } else { None }
    }

    /// Applies the patch to a field whose current value is `old`.
    pub fn over(&self, old: Option<T>) -> Option<T>
    where
        T: Clone,
    {
        if self.is_keep() { old } else { self.value().cloned() }
    }
}

/// `Some` sets the field, and `None` leaves it unchanged.
impl<T> From<Option<T>> for Patch<T> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Keep, Self::Set)
    }
}

impl<T: Serialize> Serialize for Patch<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Keep | Self::Clear => serializer.serialize_none(),
            Self::Set(value) => serializer.serialize_some(value),
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Patch<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(deserializer)?.map_or(Self::Clear, Self::Set))
    }
}
