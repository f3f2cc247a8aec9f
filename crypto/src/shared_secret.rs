//! The secret shared by nodes that form a cluster automatically (auto-bootstrap), and the keys
//! derived from it.
//!
//! A node with the secret can join and receive the KEK, so protect it like an HSM PIN. The
//! derivation of the signing keys and the join token includes an ID chosen when the cluster was
//! first created (its lineage ID), so unrelated clusters with the same secret get different keys.

use std::fmt;

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::SecretBytes;
use crate::digest::sha256_parts;
use crate::sign::OperatorKey;

/// The minimum length of the nodes' shared bootstrap secret. Public keys are derived from it, so an
/// attacker who sees one could brute-force a short secret offline.
pub const LENGTH_MIN: usize = 32;

/// The expiry time used when an advance approval for joining nodes should last until it is revoked:
/// 9999-01-01 in Unix milliseconds. RFC 3339 cannot represent later years.
pub const UNTIL_REVOKED_MS: u64 = 253_370_764_800_000;

/// The error for a shared secret shorter than [`LENGTH_MIN`].
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the shared secret has {0} characters, at least {LENGTH_MIN} are needed")]
pub struct SecretTooShort(usize);

/// The secret with which auto-bootstrap nodes authenticate each other.
pub struct SharedSecret(SecretBytes);

impl SharedSecret {
    /// Parses the contents of a secret file, ignoring surrounding whitespace.
    pub fn parse(text: &str) -> Result<Self, SecretTooShort> {
        let text = text.trim();
        if text.len() < LENGTH_MIN {
            return Err(SecretTooShort(text.len()));
        }
        Ok(Self(SecretBytes::from_zeroizing(Zeroizing::new(text.as_bytes().to_vec()))))
    }

    /// Derives the temporary operator signing key that an automatically bootstrapped cluster uses
    /// until its operators register their own keys.
    pub fn operator(&self, lineage: &[u8; 16]) -> OperatorKey {
        OperatorKey::from_seed(&self.derive("operator", lineage))
    }

    /// Derives the key that signs approvals of joining nodes when a cluster forms automatically.
    pub fn grant_key(&self, lineage: &[u8; 16]) -> OperatorKey {
        OperatorKey::from_seed(&self.grant_key_seed(lineage))
    }

    /// Derives the Ed25519 seed of the key that signs approvals of joining nodes. The token with
    /// which nodes join the cluster contains this seed.
    pub fn grant_key_seed(&self, lineage: &[u8; 16]) -> Zeroizing<[u8; 32]> {
        self.derive("admitting", lineage)
    }

    /// Derives the secret part of the auto-bootstrap join token.
    pub fn join_secret(&self, lineage: &[u8; 16]) -> Zeroizing<String> {
        Zeroizing::new(hex::encode(self.derive("join", lineage).as_slice()))
    }

    /// Computes a MAC that proves knowledge of the shared secret. `parts` should cover the message,
    /// the sender and the recipient.
    pub fn tag(&self, parts: &[&[u8]]) -> [u8; 32] {
        *self.derive("tag", &sha256_parts(parts))
    }

    fn derive(&self, label: &str, context: &[u8]) -> Zeroizing<[u8; 32]> {
        let info = [b"strongroom.installation.v1\0", label.as_bytes(), b"\0", context].concat();
        let mut key = Zeroizing::new([0; 32]);
        self.0
            .expose(|secret| Hkdf::<Sha256>::new(None, secret))
            .expand(&info, &mut *key)
            .expect("HKDF-SHA256 gives 32 bytes");
        key
    }
}

impl fmt::Debug for SharedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedSecret(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a-secret-of-thirty-two-characters";

    #[test]
    fn derived_keys_depend_on_secret_purpose_and_lineage() {
        let secret = SharedSecret::parse(&format!("  {TEXT}\r\n")).unwrap();
        let same = SharedSecret::parse(TEXT).unwrap();
        let other = SharedSecret::parse(&TEXT.replace('a', "b")).unwrap();
        let ours = [1; 16];
        let theirs = [2; 16];
        assert_eq!(secret.operator(&ours).public(), same.operator(&ours).public());
        let keys = [
            secret.operator(&ours).public(),
            secret.operator(&theirs).public(),
            secret.grant_key(&ours).public(),
            other.operator(&ours).public(),
        ];
        let distinct: std::collections::BTreeSet<_> = keys.iter().collect();
        assert_eq!(distinct.len(), keys.len());
        assert_ne!(secret.tag(&[b"ab", b"c"]), secret.tag(&[b"a", b"bc"]));
        assert_eq!(format!("{secret:?}"), "SharedSecret(..)");
    }

    #[test]
    fn a_short_secret_is_refused() {
        let error = SharedSecret::parse("hunter2\n").unwrap_err();
        assert_eq!(error.to_string(), "the shared secret has 7 characters, at least 32 are needed");
    }
}
