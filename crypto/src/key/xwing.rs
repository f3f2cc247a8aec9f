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

const SEED: usize = 32;
const LATTICE_SEED: usize = 64;
/// The length of the X25519 point at the end of every X-Wing public key and ciphertext.
const POINT: usize = 32;
const LABEL: &[u8] = br"\.//^\";

pub(super) struct Private {
    lattice: mlkem::Private,
    curve: agreement::Private,
    public: Vec<u8>,
}

impl Private {
    pub(super) fn new(seed: &[u8]) -> Option<Self> {
        let mut shake = Shake256::default();
        shake.update(Some(seed).filter(|seed| seed.len() == SEED)?);
        let mut seeds = Zeroizing::new([0; LATTICE_SEED + POINT]);
        shake.finalize_xof().read(&mut *seeds);
        let lattice = mlkem::Private::new(Algorithm::MlKem768, &seeds[..LATTICE_SEED])?;
        let curve = agreement::Private::new(Algorithm::X25519, &seeds[LATTICE_SEED..])?;
        Some(Self { public: [lattice.public(), curve.public()].concat(), lattice, curve })
    }

    pub(super) fn public(&self) -> &[u8] {
        &self.public
    }

    pub(super) fn decapsulate(&self, ciphertext: &[u8]) -> Option<SecretBytes> {
        let (ciphertext, ephemeral) = ciphertext.split_last_chunk::<POINT>()?;
        let secrets = [self.lattice.decapsulate(ciphertext)?, self.curve.agree(ephemeral)?];
        Some(combine(&secrets, ephemeral, self.curve.public()))
    }
}

pub(super) fn encapsulate(public: &[u8]) -> Option<(SecretBytes, Vec<u8>)> {
    let (lattice, point) = public.split_last_chunk::<POINT>()?;
    let (shared, ciphertext) = mlkem::encapsulate(Algorithm::MlKem768, lattice)?;
    let ephemeral = agreement::Private::ephemeral_x25519()?;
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
