//! Encrypts a key from a backup to the cluster that recovers it.
//!
//! The plaintext is [`Contents`] in the state's record encoding, followed by each version's material.

use crypto::seal::Recipient;
use crypto::{CryptoError, SecretBytes};
use model::SavedKey;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

const INFO: &[u8] = b"strongroom key recovery v1";

/// The material of one version, as it was wrapped.
#[derive(Debug)]
pub struct SavedMaterial {
    pub secret: SecretBytes,
    /// Empty unless the version has a public key.
    pub public: Vec<u8>,
}

#[derive(Deserialize, Serialize)]
struct Contents {
    key: SavedKey,
    /// The length of each version's secret, and its public key.
    material: Vec<(usize, Vec<u8>)>,
}

pub fn seal_saved_key(
    recipient: &[u8],
    key: SavedKey,
    material: &[SavedMaterial],
) -> Result<Vec<u8>, CryptoError> {
    let described = material.iter().map(|one| (one.secret.len(), one.public.clone())).collect();
    let head = trust::encode(&Contents { key, material: described });
    // A reallocation would leave copies of the material in freed memory.
    let length = head.len() + material.iter().map(|one| one.secret.len()).sum::<usize>();
    let mut plaintext = Zeroizing::new(Vec::with_capacity(length));
    plaintext.extend(head);
    for one in material {
        one.secret.expose(|bytes| plaintext.extend_from_slice(bytes));
    }
    crypto::seal::seal(recipient, INFO, &plaintext)
}

/// Returns `None` if `sealed` is damaged or for another recipient.
pub fn open_saved_key(
    recipient: &Recipient,
    sealed: &[u8],
) -> Option<(SavedKey, Vec<SavedMaterial>)> {
    recipient.open(INFO, sealed).ok()?.expose(|plaintext| {
        let (contents, mut rest): (Contents, _) = trust::decode_first(plaintext).ok()?;
        let mut material = Vec::new();
        for (length, public) in contents.material {
            let secret = Zeroizing::new(rest.split_off(..length)?.to_vec());
            material.push(SavedMaterial { secret: SecretBytes::from_zeroizing(secret), public });
        }
        let is_whole = rest.is_empty() && material.len() == contents.key.versions.len();
        is_whole.then_some((contents.key, material))
    })
}
