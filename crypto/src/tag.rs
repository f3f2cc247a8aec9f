//! Tags that stand for callers' texts in the audit log: HMAC-SHA-256, cut to 128 bits.

use aws_lc_rs::hmac;

use crate::SecretBytes;

#[derive(Debug)]
pub struct TagKey(hmac::Key);

impl TagKey {
    pub fn new(key: &SecretBytes) -> Self {
        Self(key.expose(|key| hmac::Key::new(hmac::HMAC_SHA256, key)))
    }

    pub fn tag(&self, text: &[u8]) -> [u8; 16] {
        hmac::sign(&self.0, text).as_ref().as_chunks().0[0]
    }
}
