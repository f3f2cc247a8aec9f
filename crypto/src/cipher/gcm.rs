//! One-shot AES-256-GCM in the format `iv 12 | ciphertext | tag 16`. An HSM that generates its own
//! IVs may use a 16-byte IV instead.

use aes_gcm::aead::consts::U16;
use aes_gcm::aead::{AeadInOut, KeyInit};
use aes_gcm::aes::Aes256;
use aes_gcm::{Aes256Gcm, AesGcm};

use crate::{CryptoError, CryptographicFailure, SecretBytes, cipher::detached};

const KEY_LEN: usize = 32;
const IV_LEN: usize = 12;
const TAG_LEN: usize = 16;
/// The IV lengths that HSMs use.
pub(crate) const HSM_IV_LENGTHS: [usize; 2] = [IV_LEN, 16];

/// AES-256-GCM with a 16-byte IV.
pub type Aes256Gcm16 = AesGcm<Aes256, U16>;

/// An AES-GCM ciphertext and its IV, as produced by an HSM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GcmCiphertext {
    /// The IV, which is 12 or 16 bytes long.
    pub iv: Vec<u8>,
    /// The ciphertext, followed by its 16-byte tag.
    pub ciphertext: Vec<u8>,
}

impl GcmCiphertext {
    /// Parses `iv | ciphertext | tag 16`, using the known plaintext length to infer the IV length.
    pub fn from_bytes(plaintext: usize, bytes: &[u8]) -> Option<Self> {
        let iv = bytes
            .len()
            .checked_sub(plaintext + TAG_LEN)
            .filter(|iv| HSM_IV_LENGTHS.contains(iv))?;
        let (iv, ciphertext) = bytes.split_at(iv);
        Some(Self { iv: iv.to_vec(), ciphertext: ciphertext.to_vec() })
    }

    /// Serializes the value as `iv | ciphertext | tag 16`.
    pub fn to_bytes(&self) -> Vec<u8> {
        [&self.iv[..], &self.ciphertext].concat()
    }
}

/// Encrypts with AES-256-GCM and a random IV.
pub(crate) fn seal(
    key: &SecretBytes,
    aad: &[u8],
    plaintext: &SecretBytes,
) -> Result<Vec<u8>, CryptoError> {
    if key.len() != KEY_LEN {
        return Err(CryptoError::KeyLength { expected: KEY_LEN, got: key.len() });
    }
    let mut iv = [0; IV_LEN];
    crate::random(&mut iv)?;
    let mut sealed = Vec::with_capacity(IV_LEN + plaintext.len() + TAG_LEN);
    sealed.extend_from_slice(&iv);
    plaintext.expose(|plaintext| sealed.extend_from_slice(plaintext));
    let tag = key
        .expose(|key| detached::seal::<Aes256Gcm>(key, &iv, aad, &mut sealed[IV_LEN..]))
        .expect("lengths were checked above and are the only reason to fail");
    sealed.extend_from_slice(&tag);
    Ok(sealed)
}

/// Decrypts a ciphertext produced by an HSM, with either IV length.
pub(crate) fn open_sealed(
    key: &SecretBytes,
    aad: &[u8],
    sealed: &GcmCiphertext,
) -> Result<SecretBytes, CryptographicFailure> {
    let GcmCiphertext { iv, ciphertext } = sealed;
    let open = if iv.len() == IV_LEN { open_under::<Aes256Gcm> } else { open_under::<Aes256Gcm16> };
    open(key, iv, aad, ciphertext)
}

/// Decrypts the output of [`seal`].
pub(crate) fn open(
    key: &SecretBytes,
    aad: &[u8],
    sealed: &[u8],
) -> Result<SecretBytes, CryptographicFailure> {
    let (iv, ciphertext) = sealed.split_at_checked(IV_LEN).ok_or(CryptographicFailure)?;
    open_under::<Aes256Gcm>(key, iv, aad, ciphertext)
}

/// Decrypts `ciphertext`, whose last 16 bytes are the tag, with the cipher `C`.
fn open_under<C: AeadInOut + KeyInit>(
    key: &SecretBytes,
    iv: &[u8],
    aad: &[u8],
    ciphertext: &[u8],
) -> Result<SecretBytes, CryptographicFailure> {
    let length = ciphertext.len().checked_sub(TAG_LEN).ok_or(CryptographicFailure)?;
    let (ciphertext, tag) = ciphertext.split_at(length);
    key.expose(|key| detached::open::<C>(key, iv, aad, ciphertext, tag))
}
