//! The ciphertexts of AWS's External Key Store (XKS) proxy API: AES-GCM, whose tag also covers
//! metadata that names the key version.

use model_types::{CipherMode, Version};
use serde::{Deserialize, Serialize};

use crate::cipher::detached::TAG_LEN;
use crate::raw_aes::Cipher;
use crate::{CryptographicFailure, SecretBytes};

/// The first byte of the metadata. The key version follows, in four big-endian bytes.
const FORMAT: u8 = 1;
/// The length of the IVs that [`encrypt`] takes.
pub const IV_BYTES: usize = 12;

/// The parts of a ciphertext, all of which AWS stores.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Ciphertext {
    pub metadata: Vec<u8>,
    pub iv: Vec<u8>,
    pub data: Vec<u8>,
    pub tag: Vec<u8>,
}

impl Ciphertext {
    /// Puts a ciphertext together from the output of AES-GCM, which ends with the tag.
    pub fn new(version: Version, iv: [u8; IV_BYTES], mut output: Vec<u8>) -> Self {
        let tag = output.split_off(output.len().saturating_sub(TAG_LEN));
        Self { metadata: metadata(version), iv: iv.into(), data: output, tag }
    }

    /// The key version that the metadata names, if it is well-formed.
    pub fn version(&self) -> Option<Version> {
        let bytes = self.metadata.strip_prefix(&[FORMAT])?.try_into().ok()?;
        Some(u32::from_be_bytes(bytes)).filter(|number| *number > 0).map(Version)
    }

    /// The ciphertext data integrity value (appendix C of the specification).
    pub fn integrity_value(&self, aad: &[u8]) -> [u8; 32] {
        crate::sha256(&[aad, &self.metadata, &self.iv, &self.data, &self.tag].concat())
    }

    /// Returns the integrity value if the ciphertext decrypts to `plaintext`. It is computed before
    /// the decryption, so that AWS notices a bit that flips at any later time.
    pub fn verified_integrity_value(
        &self,
        key: &SecretBytes,
        aad: &[u8],
        plaintext: &SecretBytes,
    ) -> Result<[u8; 32], CryptographicFailure> {
        let value = self.integrity_value(aad);
        self.decrypt(key, aad)?.ct_eq(plaintext).then_some(value).ok_or(CryptographicFailure)
    }

    pub fn decrypt(
        &self,
        key: &SecretBytes,
        aad: &[u8],
    ) -> Result<SecretBytes, CryptographicFailure> {
        if self.tag.len() != TAG_LEN {
            return Err(CryptographicFailure);
        }
        cipher(&self.iv, aad, &self.metadata)?.decrypt(key, &[&self.data[..], &self.tag].concat())
    }
}

/// Encrypts with `key`, which is the material of `version`. `iv` must be random.
pub fn encrypt(
    (key, version): (&SecretBytes, Version),
    iv: [u8; IV_BYTES],
    aad: &[u8],
    plaintext: &SecretBytes,
) -> Result<Ciphertext, CryptographicFailure> {
    let output = cipher(&iv, aad, &metadata(version))?.encrypt(key, plaintext)?;
    Ok(Ciphertext::new(version, iv, output))
}

fn metadata(version: Version) -> Vec<u8> {
    [&[FORMAT][..], &version.0.to_be_bytes()].concat()
}

/// Authenticates the AAD and the metadata, each with its length, so that a caller cannot move bytes
/// from one to the other.
fn cipher(iv: &[u8], aad: &[u8], metadata: &[u8]) -> Result<Cipher, CryptographicFailure> {
    let aad_length = u16::try_from(aad.len()).map_err(|_| CryptographicFailure)?;
    let metadata_length = u8::try_from(metadata.len()).map_err(|_| CryptographicFailure)?;
    let aad = [&aad_length.to_be_bytes()[..], aad, &[metadata_length], metadata].concat();
    Ok(Cipher { iv: iv.into(), aad, ..Cipher::new(CipherMode::Gcm) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(bytes: &[u8]) -> SecretBytes {
        SecretBytes::from_zeroizing(bytes.to_vec().into())
    }

    fn sample() -> Ciphertext {
        encrypt((&secret(&[7; 32]), Version(258)), [9; 12], b"aad", &secret(b"text")).unwrap()
    }

    #[test]
    fn a_change_to_any_part_is_detected() {
        let key = secret(&[7; 32]);
        let ciphertext = sample();
        assert_eq!(ciphertext.metadata, [1, 0, 0, 1, 2]);
        assert_eq!(ciphertext.version(), Some(Version(258)));
        assert!(ciphertext.decrypt(&key, b"aad").unwrap().ct_eq(&secret(b"text")));
        assert!(ciphertext.decrypt(&key, b"aae").is_err());
        let changes: [fn(&mut Ciphertext); 6] = [
            |it| it.metadata[4] ^= 1,
            |it| it.metadata.clear(),
            |it| it.iv[0] ^= 1,
            |it| it.data[0] ^= 1,
            |it| it.tag[15] ^= 1,
            |it| it.data.push(it.tag.remove(0)),
        ];
        for change in changes {
            let mut changed = sample();
            change(&mut changed);
            assert!(changed.decrypt(&key, b"aad").is_err(), "{changed:?}");
            assert!(changed.verified_integrity_value(&key, b"aad", &secret(b"text")).is_err());
        }
        let as_aad = [b"aad", &ciphertext.metadata[..]].concat();
        assert!(Ciphertext { metadata: Vec::new(), ..sample() }.decrypt(&key, &as_aad).is_err());
        assert!(ciphertext.verified_integrity_value(&key, b"aad", &secret(b"other")).is_err());
    }

    #[test]
    fn only_well_formed_metadata_names_a_version() {
        for metadata in [&[][..], &[1], &[1, 0, 0, 0, 0], &[2, 0, 0, 0, 1], &[1, 0, 0, 0, 1, 0]] {
            assert_eq!(Ciphertext { metadata: metadata.into(), ..sample() }.version(), None);
        }
    }
}
