//! The kinds of links between keys, and the usage masks of KMIP objects.

use std::ops::BitOr;

use serde::{Deserialize, Serialize};

use crate::{KeyUse, words};

words! {
    /// What the linked key is to the key that has the link.
    LinkKind {
        Certificate = "certificate",
        PublicKey = "public_key",
        PrivateKey = "private_key",
        DerivationBase = "derivation_base",
        DerivedKey = "derived_key",
        Replacement = "replacement",
        Replaced = "replaced",
        Parent = "parent",
        Child = "child",
        Previous = "previous",
        Next = "next",
        Pkcs12Certificate = "pkcs12_certificate",
        Pkcs12Password = "pkcs12_password",
        WrappingKey = "wrapping_key",
    }
}

/// The operations that a KMIP object allows, with the bits of KMIP's Cryptographic Usage Mask.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct UsageMask(pub u32);

impl UsageMask {
    pub const SIGN: Self = Self(0x1);
    pub const VERIFY: Self = Self(0x2);
    pub const ENCRYPT: Self = Self(0x4);
    pub const DECRYPT: Self = Self(0x8);
    pub const WRAP: Self = Self(0x10);
    pub const UNWRAP: Self = Self(0x20);
    pub const MAC: Self = Self(0x80);
    pub const VERIFY_MAC: Self = Self(0x100);
    pub const DERIVE: Self = Self(0x200);
    pub const AGREE: Self = Self(0x800);
    pub const UNRESTRICTED: Self = Self(0x20_0000);

    /// Whether this mask allows every operation in `other`.
    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0 || self.0 & Self::UNRESTRICTED.0 != 0
    }

    pub const fn allows(self, key_use: KeyUse) -> bool {
        self.contains(match key_use {
            KeyUse::Encrypt | KeyUse::MakeDataKey | KeyUse::RawEncrypt => Self::ENCRYPT,
            KeyUse::Decrypt | KeyUse::RawDecrypt => Self::DECRYPT,
            KeyUse::Sign | KeyUse::IssueCertificate | KeyUse::SignRevocationList => Self::SIGN,
            KeyUse::Verify => Self::VERIFY,
            KeyUse::Mac | KeyUse::RawMac | KeyUse::TransitMac => Self::MAC,
            KeyUse::VerifyMac | KeyUse::RawVerifyMac | KeyUse::TransitVerifyMac => Self::VERIFY_MAC,
            KeyUse::Agree | KeyUse::Encapsulate | KeyUse::Decapsulate => Self::AGREE,
            KeyUse::Derive | KeyUse::RawDerive => Self::DERIVE,
            KeyUse::Wrap | KeyUse::RawWrap => Self::WRAP,
            KeyUse::Unwrap | KeyUse::RawUnwrap => Self::UNWRAP,
            // The key's `export` setting decides, not the mask.
            KeyUse::Export => Self(0),
        })
    }
}

impl BitOr for UsageMask {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}
