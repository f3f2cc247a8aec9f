//! HMAC-SHA-256 for the audit log. Full-length MACs sign webhook deliveries. MACs truncated to 128
//! bits (tags) replace caller-supplied text in audit records.

use aws_lc_rs::hmac;

use crate::SecretBytes;

/// An HMAC-SHA-256 key for the audit log.
#[derive(Debug)]
pub struct TagKey(hmac::Key);

impl TagKey {
    pub fn new(key: &SecretBytes) -> Self {
        Self(key.expose(|key| hmac::Key::new(hmac::HMAC_SHA256, key)))
    }

    pub fn mac(&self, bytes: &[u8]) -> [u8; 32] {
        hmac::sign(&self.0, bytes).as_ref().as_chunks().0[0]
    }

    /// Returns the HMAC of `text`, truncated to 128 bits.
    pub fn tag(&self, text: &[u8]) -> [u8; 16] {
        self.mac(text).as_chunks().0[0]
    }
}
