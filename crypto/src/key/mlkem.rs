//! ML-KEM (FIPS 203).
//!
//! `aws-lc-rs` cannot derive a key from a seed, so the `ml-kem` crate expands the seed. AWS-LC
//! performs encapsulation and decapsulation.

use aws_lc_rs::kem::{self, DecapsulationKey, EncapsulationKey};
use ml_kem::{DecapsulationKey512, DecapsulationKey768, DecapsulationKey1024};
use ml_kem::{KeyExport, KeyInit};
use model_types::Algorithm;
use zeroize::Zeroize;

use super::{lookup, secret};
use crate::SecretBytes;

/// Expands a seed into its decapsulation and encapsulation keys.
type Expand = fn(&[u8]) -> Option<(SecretBytes, Vec<u8>)>;

const PARAMETERS: [(Algorithm, (&kem::Algorithm, Expand)); 3] = [
    (Algorithm::MlKem512, (&kem::ML_KEM_512, expand::<DecapsulationKey512>)),
    (Algorithm::MlKem768, (&kem::ML_KEM_768, expand::<DecapsulationKey768>)),
    (Algorithm::MlKem1024, (&kem::ML_KEM_1024, expand::<DecapsulationKey1024>)),
];

pub(super) struct MlKemKey {
    key: DecapsulationKey,
    public: Vec<u8>,
}

impl MlKemKey {
    pub(super) fn new(algorithm: Algorithm, seed: &[u8]) -> Option<Self> {
        let (parameters, expand) = lookup(&PARAMETERS, &algorithm)?;
        let (private, public) = expand(seed)?;
        let key = private.expose(|private| DecapsulationKey::new(parameters, private)).ok()?;
        Some(Self { key, public })
    }

    pub(super) fn public(&self) -> &[u8] {
        &self.public
    }

    pub(super) fn decapsulate(&self, ciphertext: &[u8]) -> Option<SecretBytes> {
        Some(secret(self.key.decapsulate(ciphertext.into()).ok()?.as_ref()))
    }
}

pub(super) fn encapsulate(algorithm: Algorithm, public: &[u8]) -> Option<(SecretBytes, Vec<u8>)> {
    let (parameters, _) = lookup(&PARAMETERS, &algorithm)?;
    let (ciphertext, shared) =
        EncapsulationKey::new(parameters, public).ok()?.encapsulate().ok()?;
    Some((secret(shared.as_ref()), ciphertext.as_ref().to_vec()))
}

/// Expands a seed into the FIPS 203 decapsulation key encoding.
pub(super) fn expanded(algorithm: Algorithm, seed: &[u8]) -> Option<SecretBytes> {
    let (_, expand) = lookup(&PARAMETERS, &algorithm)?;
    expand(seed).map(|(private, _)| private)
}

#[expect(deprecated, reason = "AWS-LC and some export formats need the expanded encoding")]
fn expand<K>(seed: &[u8]) -> Option<(SecretBytes, Vec<u8>)>
where
    K: KeyInit + ml_kem::kem::Decapsulator + ml_kem::ExpandedKeyEncoding,
{
    let key = K::new_from_slice(seed).ok()?;
    let mut encoded = key.to_expanded_bytes();
    let private = secret(&encoded);
    encoded.as_mut_slice().zeroize();
    Some((private, key.encapsulation_key().to_bytes().to_vec()))
}
