//! X-Wing (draft-connolly-cfrg-xwing-kem): ML-KEM-768 and X25519, combined with SHA3-256.
//!
//! Low-order X25519 points are rejected in public keys and ciphertexts. An honest party never
//! produces one.

use model_types::{Algorithm, HashAlgorithm};
use shake::{ExtendableOutput, Shake256, Update, XofReader};
use zeroize::Zeroizing;

use super::{agreement, mlkem};
use crate::SecretBytes;
use crate::digest::Hasher;

const SEED_LEN: usize = 32;
const LATTICE_SEED_LEN: usize = 64;
/// The length of the X25519 point at the end of every X-Wing public key and ciphertext.
const POINT_LEN: usize = 32;
const LABEL: &[u8] = br"\.//^\";

pub(super) struct XWingKey {
    lattice: mlkem::MlKemKey,
    curve: agreement::AgreementKey,
    public: Vec<u8>,
}

impl XWingKey {
    pub(super) fn new(seed: &[u8]) -> Option<Self> {
        let mut shake = Shake256::default();
        shake.update(Some(seed).filter(|seed| seed.len() == SEED_LEN)?);
        let mut seeds = Zeroizing::new([0; LATTICE_SEED_LEN + POINT_LEN]);
        shake.finalize_xof().read(&mut *seeds);
        let lattice = mlkem::MlKemKey::new(Algorithm::MlKem768, &seeds[..LATTICE_SEED_LEN])?;
        let curve = agreement::AgreementKey::new(Algorithm::X25519, &seeds[LATTICE_SEED_LEN..])?;
        Some(Self { public: [lattice.public(), curve.public()].concat(), lattice, curve })
    }

    pub(super) fn public(&self) -> &[u8] {
        &self.public
    }

    pub(super) fn decapsulate(&self, ciphertext: &[u8]) -> Option<SecretBytes> {
        let (ciphertext, ephemeral) = ciphertext.split_last_chunk::<POINT_LEN>()?;
        let secrets = [self.lattice.decapsulate(ciphertext)?, self.curve.agree(ephemeral)?];
        Some(combine(&secrets, ephemeral, self.curve.public()))
    }
}

pub(super) fn encapsulate(public: &[u8]) -> Option<(SecretBytes, Vec<u8>)> {
    let (lattice, point) = public.split_last_chunk::<POINT_LEN>()?;
    let (shared, ciphertext) = mlkem::encapsulate(Algorithm::MlKem768, lattice)?;
    let ephemeral = agreement::AgreementKey::ephemeral_x25519()?;
    let shared = combine(&[shared, ephemeral.agree(point)?], ephemeral.public(), point);
    Some((shared, [&ciphertext, ephemeral.public()].concat()))
}

/// The X-Wing combiner. `secrets` holds the ML-KEM secret, then the X25519 secret.
fn combine(secrets: &[SecretBytes; 2], ephemeral: &[u8], recipient: &[u8]) -> SecretBytes {
    let mut hasher = Hasher::new(HashAlgorithm::Sha3_256);
    for secret in secrets {
        secret.expose(|secret| hasher.update(secret));
    }
    for part in [ephemeral, recipient, LABEL] {
        hasher.update(part);
    }
    SecretBytes::from_zeroizing(hasher.finish().into())
}
