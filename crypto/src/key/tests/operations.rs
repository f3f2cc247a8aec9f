//! Tests that each algorithm supports exactly the operations that `Algorithm` declares for it.

use model_types::{Algorithm, Encoding, Family, Scheme};

use super::{bytes, key, keys, plain};
use crate::digest::hash;
use crate::key::{DAMAGED, Key, SigningInput};
use crate::{CryptoError, SecretBytes};

const MESSAGE: SigningInput<'_> = SigningInput::Message(b"message");

#[test]
fn every_scheme_and_encoding_verifies_its_own_signature_and_no_other() {
    let mut combinations = 0;
    for (algorithm, key) in keys() {
        for &scheme in algorithm.signing_schemes() {
            for &encoding in algorithm.encodings() {
                let case = format!("{algorithm} {scheme} {encoding}");
                let public = key.public().unwrap();
                let verify = |scheme, input: SigningInput<'_>, signature: &[u8]| {
                    public.verify(scheme, input, b"", encoding, signature)
                };
                let signature = key.sign(scheme, MESSAGE, b"", encoding).unwrap();
                for &other in Scheme::ALL {
                    assert_eq!(
                        verify(other, MESSAGE, &signature),
                        other == scheme,
                        "{case} {other}"
                    );
                }
                assert!(!verify(scheme, SigningInput::Message(b"massage"), &signature), "{case}");
                for bad in [&[][..], &signature[1..], &[&signature[..], &[0]].concat()] {
                    assert!(!verify(scheme, MESSAGE, bad), "{case}");
                }
                if let Some(digest) = scheme.digest().map(|function| hash(function, b"message")) {
                    assert!(verify(scheme, SigningInput::Digest(&digest), &signature), "{case}");
                    let signature = key.sign(scheme, SigningInput::Digest(&digest), b"", encoding);
                    assert!(verify(scheme, MESSAGE, &signature.unwrap()), "{case}");
                }
                combinations += 1;
            }
        }
    }
    assert_eq!(combinations, 3 * 6 * 2 + 4 * 3 * 3 + 2 * 2 + 3 * 2);
}

#[test]
fn a_context_is_signed_or_refused_and_never_ignored() {
    for (algorithm, key) in keys() {
        for &scheme in algorithm.signing_schemes() {
            let sign = |context: &[u8]| key.sign(scheme, MESSAGE, context, Encoding::Raw);
            let verify = |context: &[u8], signature: &[u8]| {
                key.public().unwrap().verify(scheme, MESSAGE, context, Encoding::Raw, signature)
            };
            assert!(!verify(b"context", &sign(b"").unwrap()));
            assert!(matches!(sign(&[7; 256]), Err(CryptoError::Unsupported { .. })));
            let signature = sign(&[7; 255]);
            assert_eq!(signature.is_ok(), matches!(scheme, Scheme::MlDsa | Scheme::Ed25519Ph));
            if let Ok(signature) = signature {
                assert!(verify(&[7; 255], &signature));
                assert!(!verify(&[7; 254], &signature) && !verify(b"", &signature));
            }
        }
    }
}

#[test]
fn a_digest_of_another_length_is_refused() {
    for (algorithm, key) in keys() {
        for &scheme in algorithm.signing_schemes() {
            let signature = key.sign(scheme, SigningInput::Digest(&[1; 20]), b"", Encoding::Raw);
            assert!(matches!(signature, Err(CryptoError::Unsupported { .. })), "{scheme}");
        }
    }
}

#[test]
fn key_supports_only_the_operations_of_its_family() {
    let material = bytes(&[7; 32]);
    for (algorithm, key) in keys() {
        let family = algorithm.family();
        assert_eq!(format!("{key:?}"), "Key(..)");
        assert_eq!(key.public().is_ok(), algorithm.has_public_key());
        assert_eq!(key.derive(b"", 32).is_ok(), !algorithm.has_public_key());
        let mac = key.mac(b"message");
        assert_eq!(mac.is_ok(), family == Family::Hmac);
        assert_eq!(key.verify_mac(b"message", &mac.unwrap_or_default()), family == Family::Hmac);
        for &scheme in Scheme::ALL {
            let signature = key.sign(scheme, MESSAGE, b"", Encoding::Raw);
            assert_eq!(signature.is_ok(), algorithm.signing_schemes().contains(&scheme));
            let wrapped = key.wrap(scheme, b"", &material);
            assert_eq!(wrapped.is_ok(), algorithm.wrapping_schemes().contains(&scheme));
        }
        let Ok(public) = key.public() else { continue };
        assert_eq!(key.agree(public.raw()).is_ok(), family == Family::Ecdh);
        assert_eq!(public.encapsulate().is_ok(), family == Family::Kem);
        for &scheme in Scheme::ALL {
            let ciphertext = public.encrypt_oaep(scheme, b"");
            assert_eq!(ciphertext.is_ok(), algorithm.encryption_schemes().contains(&scheme));
        }
    }
}

#[test]
fn a_damaged_stored_key_is_an_error() {
    for (algorithm, key) in keys().filter(|(algorithm, _)| algorithm.has_public_key()) {
        let damaged = Key::new(algorithm, bytes(&plain(key.stored())[1..]));
        assert_eq!(damaged.public(), Err(DAMAGED), "{algorithm}");
    }
}

#[test]
fn oaep_error_reports_the_exact_size_limit() {
    for (algorithm, key) in keys() {
        for (&scheme, digest) in algorithm.encryption_schemes().iter().zip([32, 20, 48, 64]) {
            let public = key.public().unwrap();
            let max = usize::from(algorithm.material().bytes) - 2 * digest - 2;
            for plaintext in [vec![], vec![7; max]] {
                let ciphertext = public.encrypt_oaep(scheme, &plaintext).unwrap();
                assert_eq!(plain(&key.decrypt_oaep(scheme, &ciphertext).unwrap()), plaintext);
            }
            let expected = CryptoError::TooLong { what: "the plaintext", got: max + 1, max };
            assert_eq!(public.encrypt_oaep(scheme, &vec![7; max + 1]), Err(expected));
        }
    }
}

#[test]
fn wrapping_round_trips_and_detects_tampering() {
    let mut combinations = 0;
    for (algorithm, key) in keys() {
        for &scheme in algorithm.wrapping_schemes() {
            for length in [1, 8, 9, 32, 190, 2400] {
                let material = SecretBytes::random(length).unwrap();
                let wrapped = key.wrap(scheme, b"info", &material);
                if matches!(scheme, Scheme::RsaOaepSha256 | Scheme::RsaOaepSha1) && length == 2400 {
                    assert!(matches!(wrapped, Err(CryptoError::TooLong { got: 2400, .. })));
                    continue;
                }
                let mut wrapped = wrapped.unwrap();
                assert!(key.unwrap(scheme, b"info", &wrapped).unwrap().ct_eq(&material));
                assert_eq!(
                    key.unwrap(scheme, b"", &wrapped).is_err(),
                    scheme == Scheme::HpkeX25519
                );
                for cut in [0, 7, 8, wrapped.len() - 8, wrapped.len() - 1] {
                    assert!(key.unwrap(scheme, b"info", &wrapped[..cut]).is_err());
                }
                *wrapped.last_mut().unwrap() ^= 1;
                assert!(key.unwrap(scheme, b"info", &wrapped).is_err());
            }
            combinations += 1;
        }
    }
    assert_eq!(combinations, 2 + 3 * 4 + 1);
    let nothing = key(Algorithm::Aes256Kwp).wrap(Scheme::AesKwp, b"", &bytes(b""));
    assert!(matches!(nothing, Err(CryptoError::Malformed(_))));
}

#[test]
fn two_parties_agree_and_only_on_the_same_curve() {
    for (algorithm, ours) in keys().filter(|(algorithm, _)| algorithm.family() == Family::Ecdh) {
        let theirs = Key::generate(algorithm).unwrap();
        let shared = ours.agree(theirs.public().unwrap().raw()).unwrap();
        assert!(shared.ct_eq(&theirs.agree(&ours.public().unwrap().spki()).unwrap()));
        assert_eq!(shared.len(), usize::from(algorithm.material().bytes));
        for other in [Algorithm::Ed25519, Algorithm::EcdsaSecp256k1, Algorithm::Rsa2048] {
            assert!(ours.agree(&key(other).public().unwrap().spki()).is_err());
        }
        for bad in [&[][..], &[0], &[0; 32]] {
            assert!(ours.agree(bad).is_err());
        }
    }
}

#[test]
fn only_the_whole_ciphertext_decapsulates_to_the_secret() {
    for (algorithm, key) in keys().filter(|(algorithm, _)| algorithm.family() == Family::Kem) {
        let (shared, mut ciphertext) = key.public().unwrap().encapsulate().unwrap();
        assert_eq!(shared.len(), 32);
        assert!(key.decapsulate(&ciphertext).unwrap().ct_eq(&shared), "{algorithm}");
        for bad in [&[][..], &ciphertext[1..], &[&ciphertext[..], &[0]].concat()] {
            assert!(key.decapsulate(bad).is_err(), "{algorithm}");
        }
        ciphertext[0] ^= 1;
        assert!(!key.decapsulate(&ciphertext).unwrap().ct_eq(&shared), "{algorithm}");
    }
}

#[test]
fn a_derived_key_has_at_most_8160_bytes() {
    let key = key(Algorithm::HmacSha256);
    assert_eq!(key.derive(&vec![7; 65_536], 8160).unwrap().len(), 8160);
    let expected = CryptoError::TooLong { what: "the derived key", got: 8161, max: 8160 };
    assert_eq!(key.derive(b"", 8161).unwrap_err(), expected);
}
