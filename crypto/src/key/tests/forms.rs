//! Tests of key import, key export and public key encodings.

use model_types::{Algorithm, Encoding, Family, KeyFormat, Scheme};
use proptest::prelude::*;

use super::{Mutation, bytes, key, keys, plain};
use crate::encoding::der::{self, OCTET_STRING, element, sequence};
use crate::key::pkcs8::pkcs8;
use crate::key::{Key, PublicKey, SigningInput, ecdsa, identifier, mldsa, mlkem, spki_from_pem};

fn import(algorithm: Algorithm, material: &[u8]) -> Option<Vec<u8>> {
    Key::import(algorithm, &bytes(material)).ok().map(|key| plain(&key.into_stored()))
}

fn import_private(algorithm: Algorithm, private: &[u8]) -> Option<Vec<u8>> {
    import(algorithm, &pkcs8(algorithm, private).unwrap())
}

#[test]
fn export_and_import_round_trip() {
    let mut forms = 0;
    for (algorithm, key) in keys() {
        assert_eq!(key.export(KeyFormat::Pkcs8).is_some(), algorithm.has_public_key());
        for exported in KeyFormat::ALL.iter().filter_map(|format| key.export(*format)) {
            assert_eq!(
                import(algorithm, &plain(&exported)),
                Some(plain(key.stored())),
                "{algorithm}"
            );
            forms += 1;
        }
    }
    // Ten algorithms have no raw export format, and sixteen have no PKCS#8 format.
    assert_eq!(forms, 2 * Algorithm::ALL.len() - 10 - 16);
}

#[test]
fn pkcs8_of_another_algorithm_or_size_or_with_a_tail_is_refused() {
    for (algorithm, key) in keys().filter(|(algorithm, _)| algorithm.has_public_key()) {
        let pkcs8 = plain(&key.export(KeyFormat::Pkcs8).unwrap());
        for &other in Algorithm::ALL.iter().filter(|other| other.has_public_key()) {
            let is_same = identifier(other) == identifier(algorithm)
                && other.material().bytes == algorithm.material().bytes;
            assert_eq!(import(other, &pkcs8).is_some(), is_same, "{algorithm} as {other}");
        }
        assert_eq!(import(algorithm, &[&pkcs8[..], &[0]].concat()), None, "{algorithm}");
    }
}

#[test]
fn raw_material_has_the_length_of_its_algorithm() {
    for (algorithm, key) in keys() {
        let exact = usize::from(algorithm.material().bytes);
        for length in [0, 15, 16, exact - 1, exact, exact + 1, 1024, 1025] {
            let fits = if algorithm.family() == Family::Hmac {
                (16..=1024).contains(&length)
            } else if algorithm == Algorithm::Opaque {
                length > 0
            } else {
                length == exact && key.export(KeyFormat::Raw).is_some()
            };
            assert_eq!(import(algorithm, &vec![1; length]).is_some(), fits, "{algorithm} {length}");
        }
    }
}

#[test]
fn the_public_key_in_pkcs8_of_version_2_has_to_match() {
    for algorithm in [Algorithm::Ed25519, Algorithm::X25519] {
        let seed = plain(key(algorithm).stored());
        let with = |version: u8, public: &[u8]| {
            sequence(&[
                &der::unsigned(&[version]),
                &sequence(&[&identifier(algorithm).unwrap()]),
                &element(OCTET_STRING, &[&element(OCTET_STRING, &[&seed])]),
                &element(der::constructed(0), &[]),
                &element(der::primitive(1), &[&[0], public]),
            ])
        };
        let public = key(algorithm).public().unwrap();
        assert_eq!(import(algorithm, &with(1, public.raw())).as_ref(), Some(&seed));
        assert_eq!(import(algorithm, &with(1, &[9; 32])), None);
        assert_eq!(import(algorithm, &with(0, public.raw())), None);
        assert_eq!(import(algorithm, &with(2, public.raw())), None);
    }
}

#[test]
fn expanded_key_requires_its_matching_seed() {
    let mut algorithms = 0;
    for (algorithm, key) in keys() {
        let seed = plain(key.stored());
        let expanded = mldsa::expanded(algorithm, &seed).or(mlkem::expanded(algorithm, &seed));
        let Some(expanded) = expanded else { continue };
        let mut expanded = element(OCTET_STRING, &[&plain(&expanded)]);
        let both = |expanded: &[u8]| sequence(&[&element(OCTET_STRING, &[&seed]), expanded]);
        assert_eq!(import_private(algorithm, &both(&expanded)).as_ref(), Some(&seed));
        assert_eq!(import_private(algorithm, &expanded), None);
        *expanded.last_mut().unwrap() ^= 1;
        assert_eq!(import_private(algorithm, &both(&expanded)), None);
        algorithms += 1;
    }
    assert_eq!(algorithms, 6);
}

#[test]
fn invalid_scalar_or_mismatched_point_is_rejected() {
    for (algorithm, key) in
        keys().filter(|(algorithm, _)| ecdsa::Curve::for_algorithm(*algorithm).is_some())
    {
        let length = key.stored().len();
        let import = |scalar: &[u8], point: Option<&[u8]>| {
            import_private(algorithm, &ecdsa::sec1(scalar, point))
        };
        assert_eq!(import(&vec![0; length], None), None);
        assert_eq!(import(&vec![0xff; length], None), None);
        assert_eq!(import(&vec![1; length], Some(key.public().unwrap().raw())), None);
        assert_eq!(import(&[1], None), Some([vec![0; length - 1], vec![1]].concat()));
    }
}

#[test]
fn an_rsa_key_with_any_wrong_number_is_refused() {
    let pkcs1 = plain(key(Algorithm::Rsa2048).stored());
    // Corrupting every 100th byte of the PKCS#1 key reaches every RSA component except the short
    // public exponent, so add the exponent's offset explicitly.
    let exponent = 4 + 3 + 4 + 257 + 4;
    for at in (20..pkcs1.len()).step_by(100).chain([exponent, pkcs1.len() - 1]) {
        let mut wrong = pkcs1.clone();
        wrong[at] ^= 2;
        assert_eq!(import_private(Algorithm::Rsa2048, &wrong), None, "byte {at}");
    }
}

#[test]
fn public_key_pem_tolerates_bom_and_crlf() {
    for (algorithm, key) in keys() {
        let Ok(public) = key.public() else { continue };
        let pem = public.pem();
        let edited = format!("\u{feff} \r\n{}  \r\n", pem.replace('\n', "\r\n"));
        for text in [&pem, &edited, pem.trim_end()] {
            let spki = spki_from_pem(text).unwrap();
            assert_eq!(PublicKey::from_spki(algorithm, &spki).as_ref(), Some(&public));
        }
        for bad in ["", &pem.repeat(2), &pem.replace("PUBLIC", "PRIVATE"), &pem[..pem.len() - 3]] {
            assert_eq!(spki_from_pem(bad), None, "{bad}");
        }
    }
}

#[test]
fn a_jwk_has_the_members_of_its_key_type() {
    let expected = [
        (Algorithm::Rsa2048, "e=AQAB kty=RSA n:342"),
        (Algorithm::EcdsaP521, "crv=P-521 kty=EC x:88 y:88"),
        (Algorithm::EcdsaSecp256k1, "crv=secp256k1 kty=EC x:43 y:43"),
        (Algorithm::EcdhP384, "crv=P-384 kty=EC x:64 y:64"),
        (Algorithm::Ed25519, "crv=Ed25519 kty=OKP x:43"),
        (Algorithm::X25519, "crv=X25519 kty=OKP x:43"),
        (Algorithm::MlDsa44, "alg=ML-DSA-44 kty=AKP pub:1750"),
        (Algorithm::MlKem768, "alg=ML-KEM-768 kty=AKP pub:1579"),
    ];
    for (algorithm, expected) in expected {
        let members = key(algorithm).public().unwrap().jwk().into_iter().map(|(name, value)| {
            if value.len() < 20 {
                format!("{name}={value}")
            } else {
                format!("{name}:{}", value.len())
            }
        });
        assert_eq!(members.collect::<Vec<_>>().join(" "), expected);
    }
}

fn asymmetric() -> impl Strategy<Value = Algorithm> {
    let all = Algorithm::ALL.iter().copied().filter(|algorithm| algorithm.has_public_key());
    prop::sample::select(all.collect::<Vec<_>>())
}

proptest! {
    #[test]
    fn damaged_pkcs8_is_refused_or_is_a_key_that_works(algorithm in asymmetric(), damage in Mutation::any()) {
        let pkcs8 = damage.apply(&plain(&key(algorithm).export(KeyFormat::Pkcs8).unwrap()));
        if let Some(stored) = import(algorithm, &pkcs8) {
            prop_assert!(Key::new(algorithm, bytes(&stored)).public().is_ok());
        }
    }

    #[test]
    fn a_damaged_public_key_verifies_nothing_and_panics_nowhere(
        algorithm in asymmetric(),
        damage in Mutation::any(),
    ) {
        let key = key(algorithm);
        let signed = SigningInput::Message(b"message");
        let whole = key.public().unwrap();
        let public = PublicKey::new(algorithm, damage.apply(whole.raw()));
        if let Some(&scheme) = algorithm.signing_schemes().last() {
            let context: &[u8] = if scheme == Scheme::MlDsa { b"context" } else { b"" };
            let signature = key.sign(scheme, signed, context, Encoding::Der).unwrap();
            let damaged = damage.apply(&signature);
            prop_assert_eq!(whole.verify(scheme, signed, context, Encoding::Der, &damaged), damaged == signature);
            // Compare the public keys without their first byte, which for an EC point only selects
            // the encoding.
            let is_same = public.raw().get(1..) == whole.raw().get(1..);
            prop_assert!(is_same || !public.verify(scheme, signed, context, Encoding::Der, &signature));
        }
        prop_assert!(public.jwk().contains_key("kty"));
        let _ = (public.encapsulate(), public.encrypt_oaep(Scheme::RsaOaepSha512, b""));
        let _ = (key.agree(public.raw()), key.agree(&damage.apply(&whole.spki())));
        let _ = spki_from_pem(&String::from_utf8_lossy(&damage.apply(whole.pem().as_bytes())));
    }
}
