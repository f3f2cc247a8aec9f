//! Public-key encryption with HPKE (RFC 9180) in base mode, using HKDF-SHA256 and AES-256-GCM. The
//! KEM is DHKEM(X25519, HKDF-SHA256), or ML-KEM or X-Wing as in draft-ietf-hpke-pq.
//!
//! A sealed message is `enc | ciphertext | tag 16`. Base mode does not authenticate the sender,
//! which would need a separate signature.

mod schedule;

use hpke::aead::AesGcm256;
use hpke::kdf::HkdfSha256;
use hpke::kem::X25519HkdfSha256;
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable};
use model_types::Algorithm;
use x25519_dalek::StaticSecret;
use zeroize::Zeroizing;

use crate::key::{Key, PublicKey};
use crate::{CryptoError, CryptographicFailure, SecretBytes};

const X25519_KEY_LEN: usize = 32;
const MALFORMED: CryptoError = CryptoError::Malformed("the public key of the recipient");

/// A post-quantum KEM, whose shared secret goes directly into the HPKE key schedule.
struct PostQuantumKem {
    algorithm: Algorithm,
    /// The KEM's ID in the HPKE registry.
    id: u16,
    public_bytes: usize,
    encapsulated_bytes: usize,
}

#[rustfmt::skip]
const POST_QUANTUM: [PostQuantumKem; 4] = [
    PostQuantumKem { algorithm: Algorithm::MlKem512,  id: 0x0040, public_bytes:  800, encapsulated_bytes:  768 },
    PostQuantumKem { algorithm: Algorithm::MlKem768,  id: 0x0041, public_bytes: 1184, encapsulated_bytes: 1088 },
    PostQuantumKem { algorithm: Algorithm::MlKem1024, id: 0x0042, public_bytes: 1568, encapsulated_bytes: 1568 },
    PostQuantumKem { algorithm: Algorithm::XWing,     id: 0x647a, public_bytes: 1216, encapsulated_bytes: 1120 },
];

/// The X25519 key pair of an HPKE recipient.
pub struct Recipient {
    private: SecretBytes,
    public: [u8; 32],
}

impl Recipient {
    pub fn generate() -> Result<Self, CryptoError> {
        Self::from_private(SecretBytes::random(32)?)
    }

    /// Creates an HPKE recipient from a raw 32-byte X25519 private key.
    pub fn from_private(private: SecretBytes) -> Result<Self, CryptoError> {
        let public = private.expose(|bytes| {
            let bytes: [u8; 32] = bytes
                .try_into()
                .map_err(|_| CryptoError::KeyLength { expected: 32, got: bytes.len() })?;
            Ok::<_, CryptoError>(
                x25519_dalek::PublicKey::from(&StaticSecret::from(bytes)).to_bytes(),
            )
        })?;
        Ok(Self { private, public })
    }

    pub fn public(&self) -> [u8; 32] {
        self.public
    }

    pub fn private(&self) -> &SecretBytes {
        &self.private
    }

    /// Decrypts a message sealed to this recipient. `info` must match the sender's.
    pub fn open(&self, info: &[u8], sealed: &[u8]) -> Result<SecretBytes, CryptographicFailure> {
        open_x25519(&self.private, info, sealed)
    }
}

impl std::fmt::Debug for Recipient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recipient").field("public", &self.public).finish_non_exhaustive()
    }
}

/// Infers a recipient's algorithm from the length of its raw public key.
pub fn recipient_algorithm(length: usize) -> Option<Algorithm> {
    let kem = POST_QUANTUM.iter().find(|kem| kem.public_bytes == length);
    kem.map(|kem| kem.algorithm).or((length == X25519_KEY_LEN).then_some(Algorithm::X25519))
}

/// Encrypts to a raw public key. `info` binds the message to a context and must match on
/// decryption.
pub fn seal(recipient: &[u8], info: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, CryptoError> {
    let Some(kem) = POST_QUANTUM.iter().find(|kem| kem.public_bytes == recipient.len()) else {
        return seal_x25519(recipient, info, plaintext);
    };
    let recipient = PublicKey::new(kem.algorithm, recipient.to_vec());
    let (shared, encapsulated) = recipient.encapsulate().map_err(|_| MALFORMED)?;
    Ok([encapsulated, schedule::seal(kem.id, &shared, info, plaintext)?].concat())
}

/// Decrypts a message sealed to this key's public key. `info` must match the sender's.
pub fn open(key: &Key, info: &[u8], sealed: &[u8]) -> Result<SecretBytes, CryptographicFailure> {
    if key.algorithm() == Algorithm::X25519 {
        return open_x25519(key.stored(), info, sealed);
    }
    let kem = POST_QUANTUM.iter().find(|kem| kem.algorithm == key.algorithm());
    let kem = kem.ok_or(CryptographicFailure)?;
    let (encapsulated, ciphertext) =
        sealed.split_at_checked(kem.encapsulated_bytes).ok_or(CryptographicFailure)?;
    schedule::open(kem.id, &key.decapsulate(encapsulated)?, info, ciphertext)
}

fn seal_x25519(recipient: &[u8], info: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, CryptoError> {
    let recipient =
        <X25519HkdfSha256 as Kem>::PublicKey::from_bytes(recipient).map_err(|_| MALFORMED)?;
    let (encapsulated, ciphertext) = hpke::single_shot_seal::<
        AesGcm256,
        HkdfSha256,
        X25519HkdfSha256,
    >(&OpModeS::Base, &recipient, info, plaintext, b"")
    .map_err(|_| MALFORMED)?;
    Ok([encapsulated.to_bytes().as_slice(), &ciphertext].concat())
}

fn open_x25519(
    private: &SecretBytes,
    info: &[u8],
    sealed: &[u8],
) -> Result<SecretBytes, CryptographicFailure> {
    let (encapsulated, ciphertext) =
        sealed.split_at_checked(X25519_KEY_LEN).ok_or(CryptographicFailure)?;
    let private = private
        .expose(<X25519HkdfSha256 as Kem>::PrivateKey::from_bytes)
        .map_err(|_| CryptographicFailure)?;
    let encapsulated = <X25519HkdfSha256 as Kem>::EncappedKey::from_bytes(encapsulated)
        .map_err(|_| CryptographicFailure)?;
    hpke::single_shot_open::<AesGcm256, HkdfSha256, X25519HkdfSha256>(
        &OpModeR::Base,
        &private,
        &encapsulated,
        info,
        ciphertext,
        b"",
    )
    .map(|plaintext| SecretBytes::from_zeroizing(Zeroizing::new(plaintext)))
    .map_err(|_| CryptographicFailure)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recipient() -> Recipient {
        Recipient::generate().unwrap()
    }

    #[test]
    fn only_the_recipient_opens_and_only_with_the_same_info() {
        let ours = recipient();
        let sealed = seal(&ours.public(), b"backup", b"secret").unwrap();
        ours.open(b"backup", &sealed).unwrap().expose(|bytes| assert_eq!(bytes, b"secret"));
        assert!(ours.open(b"other", &sealed).is_err());
        assert!(recipient().open(b"backup", &sealed).is_err());
        for bit in 0..sealed.len() * 8 {
            // Flipping any bit must make decryption fail. That includes the top bit of the
            // ephemeral public key: X25519 ignores it, but HPKE hashes the key's exact bytes.
            let mut bad = sealed.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(ours.open(b"backup", &bad).is_err(), "bit {bit}");
        }
        assert!(ours.open(b"backup", &sealed[..40]).is_err());
        assert!(ours.open(b"backup", b"").is_err());
    }

    #[test]
    fn the_all_zero_public_key_is_refused() {
        assert!(seal(&[0; 32], b"", b"secret").is_err());
    }

    #[test]
    fn recipient_algorithm_is_inferred_from_key_length() {
        for algorithm in POST_QUANTUM.iter().map(|kem| kem.algorithm).chain([Algorithm::X25519]) {
            let key = Key::generate(algorithm).unwrap();
            let public = key.public().unwrap();
            assert_eq!(recipient_algorithm(public.raw().len()), Some(algorithm));
            let sealed = seal(public.raw(), b"info", b"secret").unwrap();
            open(&key, b"info", &sealed).unwrap().expose(|bytes| assert_eq!(bytes, b"secret"));
            assert!(open(&key, b"other", &sealed).is_err());
            assert!(open(&Key::generate(algorithm).unwrap(), b"info", &sealed).is_err());
            for at in (0..sealed.len()).rev().step_by(13) {
                let mut bad = sealed.clone();
                bad[at] ^= 1;
                assert!(open(&key, b"info", &bad).is_err(), "{algorithm}: byte {at}");
                assert!(open(&key, b"info", &sealed[..at]).is_err(), "{algorithm}: {at} bytes");
            }
        }
    }

    #[test]
    fn invalid_public_key_is_rejected() {
        for length in [0, 31, 33, 65, 1185] {
            assert_eq!(recipient_algorithm(length), None);
            assert_eq!(seal(&vec![9; length], b"", b"secret"), Err(MALFORMED));
        }
        for kem in POST_QUANTUM {
            // An all-`0xff` key is invalid, because every coefficient exceeds the ML-KEM modulus.
            assert_eq!(seal(&vec![0xff; kem.public_bytes], b"", b"secret"), Err(MALFORMED));
        }
    }

    #[test]
    fn opens_ciphertext_from_python_cryptography() {
        let key = Key::new(Algorithm::X25519, SecretBytes::from_zeroizing(vec![0x42; 32].into()));
        let sealed = "9a2c101cafdffe3e8d19d2487fe5bbdb8bbbe0b0ac6a4f365cd7d48da1797d1c\
            f56162a8ad9e1175fabd47502c5d7594db9ccb524035e1817f6065e5";
        let opened = open(&key, b"import", &hex::decode(sealed).unwrap()).unwrap();
        opened.expose(|bytes| assert_eq!(bytes, b"key material"));
    }
}
