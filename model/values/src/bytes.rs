//! Two byte string types that serialize to JSON as standard base64. One is for public data. The
//! other is for secrets, and zeroizes its memory when dropped.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::{Deserialize, Deserializer, Error, Visitor};
use serde::{Serialize, Serializer};
use zeroize::Zeroizing;

// Use this type only for public data, such as ciphertexts, AAD and signatures.
/// Bytes in standard base64 (RFC 4648, section 4), with padding.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(value_type = String, format = Byte))]
pub struct Bytes64(pub Vec<u8>);

/// Secret bytes in standard base64 (RFC 4648, section 4), with padding. Do not write them to a log.
// The bytes are zeroized on drop. `Clone`, `PartialEq` and `Deref` are deliberately missing, and
// `Debug` hides the content. `Serialize` is needed to return plaintexts to callers.
#[derive(Default)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(value_type = String, format = Byte))]
pub struct SecretBase64(Zeroizing<Vec<u8>>);

/// The text is not standard base64.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("not standard base64 with padding")]
pub struct NotBase64;

impl Bytes64 {
    pub fn parse(text: &str) -> Result<Self, NotBase64> {
        STANDARD.decode(text).map(Self).map_err(|_| NotBase64)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<Vec<u8>> for Bytes64 {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl AsRef<[u8]> for Bytes64 {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for Bytes64 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&STANDARD.encode(&self.0))
    }
}

impl SecretBase64 {
    /// Decodes base64 directly into a buffer that is zeroized on drop, even if the text is invalid.
    pub fn parse(text: &str) -> Result<Self, NotBase64> {
        // Reserve the full size, because reallocation would leave copies of the secret in memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(text.len() / 4 * 3 + 3));
        STANDARD.decode_vec(text, &mut bytes).map_err(|_| NotBase64)?;
        Ok(Self(bytes))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The only way to read the bytes. Search for `expose` to find every reader.
    pub fn expose<T>(&self, read: impl FnOnce(&[u8]) -> T) -> T {
        read(&self.0)
    }

    /// Returns the inner buffer, which is still zeroized on drop.
    pub fn into_zeroizing(self) -> Zeroizing<Vec<u8>> {
        self.0
    }

    /// Encodes the secret as a base64 string that is zeroized on drop.
    pub fn to_base64(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new(String::with_capacity(self.0.len().div_ceil(3) * 4));
        STANDARD.encode_string(&*self.0, &mut text);
        text
    }
}

impl From<Zeroizing<Vec<u8>>> for SecretBase64 {
    fn from(bytes: Zeroizing<Vec<u8>>) -> Self {
        Self(bytes)
    }
}

impl From<Vec<u8>> for SecretBase64 {
    fn from(bytes: Vec<u8>) -> Self {
        Self(Zeroizing::new(bytes))
    }
}

impl fmt::Debug for SecretBase64 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretBase64(..)")
    }
}

impl Serialize for Bytes64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl Serialize for SecretBase64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_base64())
    }
}

impl<'de> Deserialize<'de> for Bytes64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Base64Visitor(Self::parse))
    }
}

impl<'de> Deserialize<'de> for SecretBase64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Base64Visitor(Self::parse))
    }
}

/// Decodes a base64 string without copying it. Errors never include the input, which may be secret.
struct Base64Visitor<T>(fn(&str) -> Result<T, NotBase64>);

impl<T> Visitor<'_> for Base64Visitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a base64 string")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.0)(text).map_err(E::custom)
    }

    fn visit_string<E: Error>(self, text: String) -> Result<T, E> {
        self.visit_str(&Zeroizing::new(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_redacted_and_round_trip() {
        let secret: SecretBase64 = serde_json::from_str("\"aGVsbG8=\"").unwrap();
        assert_eq!(format!("{secret:?}"), "SecretBase64(..)");
        secret.expose(|bytes| assert_eq!(bytes, b"hello"));
        assert_eq!(serde_json::to_string(&secret).unwrap(), "\"aGVsbG8=\"");
    }

    #[test]
    fn invalid_base64_is_rejected_and_not_echoed() {
        for wrong in ["aGVsbG8", "aGVsbG8_", "aGVs bG8=", "aGVsbG9=", "%%%%"] {
            let error = serde_json::from_str::<SecretBase64>(&format!("\"{wrong}\"")).unwrap_err();
            assert!(!error.to_string().contains(wrong), "{error}");
            assert!(serde_json::from_str::<Bytes64>(&format!("\"{wrong}\"")).is_err(), "{wrong}");
        }
        assert!(serde_json::from_str::<Bytes64>("5").is_err());
        assert_eq!(serde_json::from_str::<Bytes64>("\"\"").unwrap(), Bytes64::default());
    }
}
