//! The HPKE base mode key schedule (RFC 9180, 5.1) with HKDF-SHA256 and AES-256-GCM, for one
//! message without AAD.
//!
//! It is implemented here because the `hpke` crate lacks ML-KEM-512 and does not use AWS-LC for the
//! other sizes.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::cipher::detached::TAG_LEN;
use crate::{CryptoError, CryptographicFailure, SecretBytes};

const VERSION: &[u8] = b"HPKE-v1";
const MODE_BASE: u8 = 0;
const KDF_ID: [u8; 2] = [0, 1];
const AEAD_ID: [u8; 2] = [0, 2];

/// Encrypts one message under the KEM's shared secret and returns `ciphertext | tag 16`.
pub(super) fn seal(
    kem: u16,
    shared: &SecretBytes,
    info: &[u8],
    plaintext: &[u8],
) -> Result<Vec<u8>, CryptoError> {
    let (key, nonce) = schedule(kem, shared, info);
    let mut sealed = Vec::with_capacity(plaintext.len() + TAG_LEN);
    sealed.extend_from_slice(plaintext);
    key.seal_in_place_append_tag(nonce, Aad::empty(), &mut sealed)
        .map_err(|_| CryptoError::Library("seal"))?;
    Ok(sealed)
}

pub(super) fn open(
    kem: u16,
    shared: &SecretBytes,
    info: &[u8],
    sealed: &[u8],
) -> Result<SecretBytes, CryptographicFailure> {
    let (ciphertext, tag) = sealed.split_last_chunk::<TAG_LEN>().ok_or(CryptographicFailure)?;
    let (key, nonce) = schedule(kem, shared, info);
    SecretBytes::fill(ciphertext.len(), |plaintext| {
        key.open_separate_gather(nonce, Aad::empty(), ciphertext, tag, plaintext)
            .map_err(|_| CryptographicFailure)
    })
}

fn schedule(kem: u16, shared: &SecretBytes, info: &[u8]) -> (LessSafeKey, Nonce) {
    let suite = [b"HPKE".as_slice(), &kem.to_be_bytes(), &KDF_ID, &AEAD_ID].concat();
    let extract = |salt: &[u8], label: &[u8], input: &[u8]| {
        Hkdf::<Sha256>::extract(Some(salt), &[VERSION, &suite, label, input].concat())
    };
    let (psk_id_hash, _) = extract(b"", b"psk_id_hash", b"");
    let (info_hash, _) = extract(b"", b"info_hash", info);
    let (_, secret) = shared.expose(|shared| extract(shared, b"secret", b""));
    let expand = |label: &[u8], output: &mut [u8]| {
        let length = u16::try_from(output.len()).expect("a key or a nonce").to_be_bytes();
        let info: [&[u8]; 7] =
            [&length, VERSION, &suite, label, &[MODE_BASE], &psk_id_hash, &info_hash];
        secret.expand_multi_info(&info, output).expect("one block of HKDF is enough");
    };
    let mut key = Zeroizing::new([0; 32]);
    let mut nonce = [0; 12];
    expand(b"key", &mut *key);
    expand(b"base_nonce", &mut nonce);
    let key = UnboundKey::new(&AES_256_GCM, &*key).expect("the key has 32 bytes");
    (LessSafeKey::new(key), Nonce::assume_unique_for_key(nonce))
}

#[cfg(test)]
mod tests {
    use hpke::kem::X25519HkdfSha256;
    use hpke::{Deserializable, Kem, Serializable};

    use super::*;
    use crate::key::tests::{bytes, unhex};
    use crate::seal::Recipient;

    /// The RFC 9180 test vector for HPKE base mode with X25519 (KEM 0x20), HKDF-SHA256 (KDF 1) and
    /// AES-256-GCM (AEAD 2).
    #[test]
    fn matches_the_rfc_9180_vector() {
        let shared = unhex("3101c54c3a4f87439eaac080699ed9bbcc726ffe44e860c0424ccb7e3e2ead7b");
        let (key, nonce) = schedule(0x20, &bytes(&shared), b"Ode on a Grecian Urn");
        let mut message = b"Beauty is truth, truth beauty".to_vec();
        key.seal_in_place_append_tag(nonce, Aad::from(b"Count-0"), &mut message).unwrap();
        let expected = "e5d84cd531cfb583096e7cfa9641bd3079cf3a91cda813c52deb5f512be99319\
            80a41de125a925cdad859d5b7a";
        assert_eq!(hex::encode(message), expected);
    }

    #[test]
    fn interoperates_with_the_hpke_crate() {
        let recipient = Recipient::generate().unwrap();
        let public = Deserializable::from_bytes(&recipient.public()).unwrap();
        let (shared, encapsulated) = X25519HkdfSha256::encap(&public, None).unwrap();
        let sealed = seal(X25519HkdfSha256::KEM_ID, &bytes(&shared.0), b"info", b"secret").unwrap();
        let opened = recipient.open(b"info", &[&encapsulated.to_bytes()[..], &sealed].concat());
        opened.unwrap().expose(|bytes| assert_eq!(bytes, b"secret"));
    }
}
