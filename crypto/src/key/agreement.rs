//! X25519 (RFC 7748) and ECDH on the NIST curves (SP 800-56A).

use aws_lc_rs::agreement::{self, PrivateKey, UnparsedPublicKey};
use model_types::Algorithm;

use super::{lookup, secret};
use crate::SecretBytes;

const GROUPS: [(Algorithm, &agreement::Algorithm); 4] = [
    (Algorithm::X25519, &agreement::X25519),
    (Algorithm::EcdhP256, &agreement::ECDH_P256),
    (Algorithm::EcdhP384, &agreement::ECDH_P384),
    (Algorithm::EcdhP521, &agreement::ECDH_P521),
];

pub(super) struct AgreementKey {
    key: PrivateKey,
    public: agreement::PublicKey,
}

impl AgreementKey {
    pub(super) fn new(algorithm: Algorithm, scalar: &[u8]) -> Option<Self> {
        Self::from_private_key(
            PrivateKey::from_private_key(lookup(&GROUPS, &algorithm)?, scalar).ok()?,
        )
    }

    pub(super) fn ephemeral_x25519() -> Option<Self> {
        Self::from_private_key(PrivateKey::generate(&agreement::X25519).ok()?)
    }

    fn from_private_key(key: PrivateKey) -> Option<Self> {
        Some(Self { public: key.compute_public_key().ok()?, key })
    }

    pub(super) fn public(&self) -> &[u8] {
        self.public.as_ref()
    }

    /// Computes the shared secret. AWS-LC rejects points that are not on the curve, and an all-zero
    /// X25519 result.
    pub(super) fn agree(&self, peer: &[u8]) -> Option<SecretBytes> {
        let group = self.key.algorithm();
        // Allow only raw points. AWS-LC would also accept hybrid points and SPKI with explicit
        // curve parameters.
        let is_raw = if *group == agreement::X25519 {
            peer.len() == 32
        } else {
            matches!(peer, [2..=4, ..])
        };
        let peer = is_raw.then(|| UnparsedPublicKey::new(group, peer))?;
        agreement::agree(&self.key, peer, (), |shared| Ok(secret(shared))).ok()
    }
}
