//! JSON documents that may contain secrets.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use serde_json::Value;
use zeroize::{Zeroize, Zeroizing};

use super::error::Cause;

/// A document whose strings are wiped when it is dropped. Fields are named by JSON pointers.
pub(super) struct SecretJson(pub(super) Value);

impl SecretJson {
    /// Invalid JSON becomes a document without fields.
    pub(super) fn parse(bytes: &[u8]) -> Self {
        Self(serde_json::from_slice(bytes).unwrap_or_default())
    }

    pub(super) fn text(&self, pointer: &'static str) -> Result<&str, Cause> {
        let text = self.0.pointer(pointer).and_then(Value::as_str);
        text.filter(|text| !text.is_empty()).ok_or(Cause::InvalidResponse(pointer))
    }

    /// Decodes base64 in either alphabet, with or without padding.
    pub(super) fn bytes(&self, pointer: &'static str) -> Result<Zeroizing<Vec<u8>>, Cause> {
        let text = self.text(pointer)?.trim_end_matches('=');
        let engine = if text.contains(['-', '_']) { URL_SAFE_NO_PAD } else { STANDARD_NO_PAD };
        let mut bytes = Zeroizing::new(Vec::new());
        engine.decode_vec(text, &mut bytes).map_err(|_| Cause::InvalidResponse(pointer))?;
        Ok(bytes)
    }

    /// The code and the message of an error response of AWS, Google, Azure, OAuth or Vault.
    pub(super) fn error_message(&self) -> Zeroizing<String> {
        let pointers = [
            "/__type",
            "/message",
            "/Message",
            "/error/status",
            "/error/code",
            "/error/message",
            "/error",
            "/error_description",
            "/errors/0",
        ];
        let parts: Vec<_> = pointers.iter().filter_map(|pointer| self.text(pointer).ok()).collect();
        Zeroizing::new(if parts.is_empty() { "no reason given".into() } else { parts.join(": ") })
    }
}

impl Drop for SecretJson {
    fn drop(&mut self) {
        wipe(&mut self.0);
    }
}

fn wipe(value: &mut Value) {
    match value {
        Value::String(text) => text.zeroize(),
        Value::Array(items) => items.iter_mut().for_each(wipe),
        Value::Object(fields) => fields.values_mut().for_each(wipe),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
