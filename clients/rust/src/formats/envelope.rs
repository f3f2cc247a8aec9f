//! The format of messages that fit in memory.
//!
//! ```text
//! u16 BE length of the wrapped data key | key | random nonce 12 | AES-256-GCM ciphertext | tag 16
//! ```

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use super::{DataKey, FormatError, TAG_BYTES, random};

const LENGTH_BYTES: usize = 2;
/// The largest plaintext of an envelope. The Python client cannot decrypt a larger one.
pub const PLAINTEXT_MAX: usize = (1 << 31) - 1 - TAG_BYTES;

/// The parts of an envelope, which are not authenticated yet.
#[derive(Clone, Copy, Debug)]
pub struct Envelope<'a> {
    wrapped_key: &'a [u8],
    nonce: &'a [u8; NONCE_LEN],
    ciphertext: &'a [u8],
    tag: &'a [u8; TAG_BYTES],
}

impl<'a> Envelope<'a> {
    pub fn parse(bytes: &'a [u8]) -> Result<Self, FormatError> {
        let split = || {
            let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
            let (wrapped_key, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
            let (nonce, rest) = rest.split_first_chunk()?;
            let (ciphertext, tag) = rest.split_last_chunk()?;
            let is_valid = !wrapped_key.is_empty() && ciphertext.len() <= PLAINTEXT_MAX;
            is_valid.then_some(Self { wrapped_key, nonce, ciphertext, tag })
        };
        split().ok_or(FormatError::NotAnEnvelope)
    }

    /// Returns the data key, encrypted under a key that the cluster holds.
    pub fn wrapped_key(&self) -> &'a [u8] {
        self.wrapped_key
    }

    /// Encodes the envelope with another encrypted copy of the same data key.
    pub fn rewrapped(&self, wrapped_key: &[u8]) -> Result<Vec<u8>, FormatError> {
        Ok([&length_of(wrapped_key)?, wrapped_key, self.nonce, self.ciphertext, self.tag].concat())
    }
}

/// A data key that is prepared for many envelopes.
#[derive(Debug)]
pub struct EnvelopeCipher(LessSafeKey);

impl EnvelopeCipher {
    pub fn new(data_key: &DataKey) -> Self {
        let key = UnboundKey::new(&AES_256_GCM, &data_key.0).expect("a data key has 32 bytes");
        Self(LessSafeKey::new(key))
    }

    /// Returns a whole envelope. `wrapped_key` must be the encrypted form of this data key.
    pub fn encrypt(
        &self,
        wrapped_key: &[u8],
        plaintext: &[u8],
        local_aad: &[u8],
    ) -> Result<Vec<u8>, FormatError> {
        if plaintext.len() > PLAINTEXT_MAX {
            return Err(FormatError::EnvelopeTooLong);
        }
        let nonce = random::<NONCE_LEN>()?;
        let start = LENGTH_BYTES + wrapped_key.len() + NONCE_LEN;
        let mut envelope = Vec::with_capacity(start + plaintext.len() + TAG_BYTES);
        for part in [&length_of(wrapped_key)?, wrapped_key, &nonce, plaintext] {
            envelope.extend_from_slice(part);
        }
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self
            .0
            .seal_in_place_separate_tag(nonce, Aad::from(local_aad), &mut envelope[start..])
            .expect("an envelope is below the limit of AES-GCM");
        envelope.extend_from_slice(tag.as_ref());
        Ok(envelope)
    }

    pub fn decrypt(
        &self,
        envelope: &Envelope<'_>,
        local_aad: &[u8],
    ) -> Result<Vec<u8>, FormatError> {
        let Envelope { nonce, ciphertext, tag, .. } = *envelope;
        let mut plaintext = vec![0; ciphertext.len()];
        let nonce = Nonce::assume_unique_for_key(*nonce);
        self.0
            .open_separate_gather(nonce, Aad::from(local_aad), ciphertext, tag, &mut plaintext)
            .map_err(|_| FormatError::ModifiedEnvelope)?;
        Ok(plaintext)
    }
}

fn length_of(wrapped_key: &[u8]) -> Result<[u8; LENGTH_BYTES], FormatError> {
    let length = u16::try_from(wrapped_key.len()).map_err(|_| FormatError::WrappedKeyTooLong)?;
    Ok(length.to_be_bytes())
}
