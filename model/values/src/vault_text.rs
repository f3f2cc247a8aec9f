//! The text form that Vault gives ciphertexts, signatures and HMACs: `vault:v<version>:<base64>`.

use serde::Deserializer;
use serde::de::{Error, Visitor};

use crate::Bytes64;

/// A value in Vault's text form, split into its parts.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct VaultText<'a> {
    pub version: u32,
    pub base64: &'a str,
}

/// Why a text is not a [`VaultText`], in Vault's words.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum VaultTextError {
    #[error("no prefix")]
    Prefix,
    #[error("wrong number of fields")]
    Fields,
    #[error("version number could not be decoded")]
    Version,
}

impl<'a> VaultText<'a> {
    pub const PREFIX: &'static str = "vault:v";

    pub fn parse(text: &'a str) -> Result<Self, VaultTextError> {
        let rest = text.strip_prefix(Self::PREFIX).ok_or(VaultTextError::Prefix)?;
        let (version, base64) = rest.split_once(':').ok_or(VaultTextError::Fields)?;
        let version: u32 = version.parse().map_err(|_| VaultTextError::Version)?;
        // The first releases of Vault counted versions from 0.
        Ok(Self { version: version.max(1), base64 })
    }

    /// Returns the version and the bytes of a ciphertext in this form.
    pub fn decode(text: &[u8]) -> Option<(u32, Vec<u8>)> {
        let text = text.starts_with(Self::PREFIX.as_bytes()).then(|| str::from_utf8(text))?.ok()?;
        let VaultText { version, base64 } = VaultText::parse(text.trim_ascii_end()).ok()?;
        Some((version, Bytes64::parse(base64).ok()?.0))
    }
}

impl Bytes64 {
    /// Parses a ciphertext, which is base64 or a [`VaultText`]. The latter is kept as text.
    pub fn parse_ciphertext(text: &str) -> Result<Self, crate::NotBase64> {
        match VaultText::decode(text.as_bytes()) {
            Some(_) => Ok(Self(text.into())),
            None => Self::parse(text),
        }
    }

    /// Deserializes a ciphertext, which is base64 or a [`VaultText`]. The latter is kept as text.
    pub fn deserialize_ciphertext<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Self, D::Error> {
        deserializer.deserialize_str(CiphertextVisitor)
    }
}

struct CiphertextVisitor;

impl Visitor<'_> for CiphertextVisitor {
    type Value = Bytes64;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("standard base64 with padding")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Bytes64, E> {
        if VaultText::decode(text.as_bytes()).is_some() {
            return Ok(Bytes64(text.into()));
        }
        serde::Deserialize::deserialize(serde::de::value::StrDeserializer::new(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_are_found_or_the_missing_one_is_named() {
        let parts = |version, base64| Ok(VaultText { version, base64 });
        for (text, expected) in [
            ("vault:v12:YQ==", parts(12, "YQ==")),
            ("vault:v0:", parts(1, "")),
            ("YQ==", Err(VaultTextError::Prefix)),
            ("vault:v1", Err(VaultTextError::Fields)),
            ("vault:v-1:YQ==", Err(VaultTextError::Version)),
            ("vault:v4294967296:YQ==", Err(VaultTextError::Version)),
        ] {
            assert_eq!(VaultText::parse(text), expected, "{text}");
        }
        assert_eq!(VaultText::decode(b"vault:v2:YQ==\r\n"), Some((2, b"a".to_vec())));
        assert_eq!(VaultText::decode(b"vault:v2:YQ"), None);
    }
}
