//! Encryption with a detached tag, for any cipher that implements the `aead` crate's traits.

use aes_gcm::aead::{AeadCore, AeadInOut, KeyInit, Nonce, Tag};

use crate::{CryptographicFailure, SecretBytes};

pub(crate) const TAG_LEN: usize = 16;

pub(crate) fn seal<C: AeadInOut + KeyInit>(
    key: &[u8],
    nonce: &[u8],
    aad: &[u8],
    bytes: &mut [u8],
) -> Result<[u8; TAG_LEN], CryptographicFailure> {
    let cipher = C::new_from_slice(key).map_err(|_| CryptographicFailure)?;
    let tag = cipher
        .encrypt_inout_detached(nonce_of::<C>(nonce)?, aad, bytes.into())
        .map_err(|_| CryptographicFailure)?;
    tag.as_slice().try_into().map_err(|_| CryptographicFailure)
}

pub(crate) fn open<C: AeadInOut + KeyInit>(
    key: &[u8],
    nonce: &[u8],
    aad: &[u8],
    bytes: &[u8],
    tag: &[u8],
) -> Result<SecretBytes, CryptographicFailure> {
    let cipher = C::new_from_slice(key).map_err(|_| CryptographicFailure)?;
    let nonce = nonce_of::<C>(nonce)?;
    let tag: &Tag<C> = tag.try_into().map_err(|_| CryptographicFailure)?;
    SecretBytes::fill(bytes.len(), |plaintext| {
        plaintext.copy_from_slice(bytes);
        cipher
            .decrypt_inout_detached(nonce, aad, plaintext.into(), tag)
            .map_err(|_| CryptographicFailure)
    })
}

fn nonce_of<C: AeadCore>(nonce: &[u8]) -> Result<&Nonce<C>, CryptographicFailure> {
    nonce.try_into().map_err(|_| CryptographicFailure)
}
