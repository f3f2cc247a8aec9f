//! Tracks which request attributes a policy's conditions read.

use std::ops::BitOr;

/// A bit set of the request inputs that policy conditions read: context attributes and the
/// principal.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct AttributeSet(u32);

impl AttributeSet {
    /// Set if a Cedar policy's conditions read the `principal` variable.
    pub const PRINCIPAL: Self = Self(1);
    pub const METHOD: Self = Self(1 << 1);
    pub const MFA: Self = Self(1 << 2);
    pub const SOURCE: Self = Self(1 << 3);
    pub const NOW: Self = Self(1 << 4);
    pub const FORWARDED: Self = Self(1 << 5);
    /// Set if a Cedar policy reads the request's additional authenticated data, as `context.aad`,
    /// `context.aad_pairs` or `context.aad_sha256`.
    pub const AAD: Self = Self(1 << 6);
    pub const VERSION: Self = Self(1 << 7);
    pub const SEALED: Self = Self(1 << 8);
    pub const ALGORITHM: Self = Self(1 << 9);
    pub const PURPOSE: Self = Self(1 << 10);
    pub const EXPORT: Self = Self(1 << 11);
    pub const ROLES: Self = Self(1 << 12);
    pub const AWS: Self = Self(1 << 16);
    pub const KEY: Self = Self(1 << 17);

    // Cedar policies can read a request's AAD as text, as name-value pairs or as a hash. Each form
    // has its own flag, so that only the forms that are read get computed.
    pub(crate) const AAD_TEXT: Self = Self(1 << 13);
    pub(crate) const AAD_PAIRS: Self = Self(1 << 14);
    pub(crate) const AAD_SHA256: Self = Self(1 << 15);
    pub(crate) const WHOLE_CONTEXT: Self = Self(!Self::PRINCIPAL.0);

    const NAMES: [(Self, &'static str); 14] = [
        (Self::METHOD, "method"),
        (Self::MFA, "mfa"),
        (Self::SOURCE, "source"),
        (Self::NOW, "now"),
        (Self::FORWARDED, "forwarded"),
        (Self::AAD, "aad"),
        (Self::VERSION, "version"),
        (Self::SEALED, "sealed"),
        (Self::ALGORITHM, "algorithm"),
        (Self::PURPOSE, "purpose"),
        (Self::EXPORT, "export"),
        (Self::ROLES, "roles"),
        (Self::AWS, "aws"),
        (Self::KEY, "key"),
    ];

    /// Whether this set includes every attribute in `other`.
    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    #[must_use]
    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the names of the context attributes in this set.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        Self::NAMES.into_iter().filter(move |(item, _)| self.contains(*item)).map(|(_, name)| name)
    }

    /// Returns the bit flags that stand for the Cedar attribute `context.<name>`. The result is
    /// empty if the attribute is unknown or has the same value for every request.
    pub(crate) fn from_name(name: &str) -> Self {
        match name {
            "aad" => Self::AAD | Self::AAD_TEXT,
            "aad_pairs" => Self::AAD | Self::AAD_PAIRS,
            "aad_sha256" => Self::AAD | Self::AAD_SHA256,
            _ => Self::NAMES.iter().find(|item| item.1 == name).map_or(Self(0), |item| item.0),
        }
    }

    pub(crate) fn public(self) -> Self {
        self.without(Self::AAD_TEXT | Self::AAD_PAIRS | Self::AAD_SHA256)
    }
}

impl BitOr for AttributeSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}
