//! Fuzz targets for JWTs, client certificates and identity provider responses.
//!
//! Mutation invalidates signatures, so each credential is verified twice: unchanged and re-signed.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use aws_lc_rs::signature::Ed25519KeyPair;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use identity::{Identity, Jwt};
use model_types::issuer::{
    CertificateRules, GroupPatterns, JwtAlgorithm, JwtKey, JwtOptions, JwtRules, SubjectSource,
};
use model_types::limits::{GROUPS_MAX, SUBJECT_NAME_MAX};
use model_types::text::is_plain_line;
use model_types::{Span, Time};

const NOW: Time = Time(1_800_000_000_000);
const ISSUER: &str = "https://id.example";

static KEYS: LazyLock<Vec<JwtKey>> = LazyLock::new(|| {
    identity::read_keys(include_bytes!("../seeds/jwks/good-keys"), &algorithms()).expect("a seed")
});
/// The key that signs fuzzed JWTs and certificates again, so that they pass signature checks. The
/// verifiers trust it through [`KEYS`] and the first of [`ROOTS`].
static SIGNER: LazyLock<Ed25519KeyPair> = LazyLock::new(|| {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("any 32 bytes are a key")
});
const ROOTS: [&[u8]; 2] = [
    include_bytes!("../seeds/client-chain/root-ed25519"),
    include_bytes!("../seeds/client-chain/root-p256"),
];

fn algorithms() -> BTreeSet<JwtAlgorithm> {
    JwtAlgorithm::ALL.iter().copied().collect()
}

fn audiences() -> BTreeSet<String> {
    ["kms".into()].into()
}

fn patterns() -> GroupPatterns {
    [("*a*i*".into(), "matched".into())].into()
}

fn assert_valid_identity(identity: &Identity) {
    assert!((identity.valid_from..identity.valid_until).contains(&NOW));
    assert!(identity.groups.len() <= GROUPS_MAX && identity.groups.is_sorted_by(|a, b| a < b));
    for name in identity.groups.iter().chain([&identity.subject]) {
        assert!((1..=SUBJECT_NAME_MAX).contains(&name.len()) && is_plain_line(name));
    }
}

/// Verifies the input as a complete JWT, and as the claims of a correctly signed JWT.
pub(crate) fn jwt(bytes: &[u8]) -> bool {
    let rules = JwtRules {
        url: ISSUER.into(),
        audiences: audiences(),
        algorithms: algorithms(),
        max_age: Span::from_hours(1),
        subject_claim: "sub".into(),
        groups_claim: Some("/realm/groups".into()),
        mfa_amr: ["otp".into()].into(),
        mfa_acr: ["gold".into()].into(),
    };
    let malleated = |text: &[u8]| Jwt::parse(text).ok()?.malleated();
    let verify = |text: &[u8]| {
        Jwt::parse(text)?.verify(&rules, &JwtOptions::default(), &KEYS, &patterns(), NOW)
    };
    let original = verify(bytes);
    if let Some(other) = malleated(bytes) {
        assert_eq!((&verify(&other), malleated(&other).as_deref()), (&original, Some(bytes)));
    }

    let signed = [br#"{"alg":"EdDSA"}"#, bytes].map(|it| URL_SAFE_NO_PAD.encode(it)).join(".");
    let re_signed = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(SIGNER.sign(signed.as_bytes())));
    let accepted =
        [original, verify(re_signed.as_bytes())].into_iter().flatten().inspect(|(it, _)| {
            assert_valid_identity(it);
            identity::service_account(it.clone()).iter().for_each(assert_valid_identity);
        });
    accepted.count() > 0
}

/// Parses the input as a JWKS, an OIDC discovery document and a Kubernetes `TokenReview` response.
pub(crate) fn jwks(bytes: &[u8]) -> bool {
    let keys = identity::read_keys(bytes, &algorithms()).unwrap_or_default();
    for key in &keys {
        assert_eq!(identity::read_key(&identity::write_key(key), &algorithms()).as_ref(), Ok(key));
    }
    !keys.is_empty()
        | identity::jwks_uri(bytes, ISSUER).is_ok()
        | identity::parse_review_response(bytes, &audiences(), &patterns(), NOW)
            .inspect(assert_valid_identity)
            .is_ok()
}

/// Verifies the fuzz input as a client certificate chain in concatenated DER, once for each
/// certificate field that can be configured as the client's identity.
pub(crate) fn client_chain(bytes: &[u8]) -> bool {
    let original = split_certificates(bytes);
    let _ = identity::check_root(&original[0]);
    let malleated = identity::malleated_certificate(&original[0]);
    let with_leaf = |leaf| [&[leaf], &original[1..]].concat();
    let malleated = malleated.map(with_leaf);
    let re_signed = re_sign(&original[0]).map(with_leaf);

    let sources = SubjectSource::ALL.iter().map(|source| (*source, None));
    let accepted =
        sources.chain([(SubjectSource::Uri, Some("prod.example".into()))]).filter(|it| {
            let (subject_from, trust_domain) = it.clone();
            let rules =
                CertificateRules { roots: ROOTS.map(Vec::from).into(), subject_from, trust_domain };
            let verify = |chain: &[Vec<u8>]| {
                identity::verify_chain(chain, &rules, &patterns(), NOW)
                    .ok()
                    .inspect(assert_valid_identity)
            };
            let identity = verify(&original);
            if let (Some(malleated), Some(_)) = (&malleated, &identity) {
                assert_eq!(verify(malleated), identity);
            }
            identity.is_some() | re_signed.as_deref().and_then(verify).is_some()
        });
    accepted.count() > 0
}

/// Splits concatenated DER certificates by their two-byte length fields. The remainder becomes the
/// last certificate, so the result is never empty.
fn split_certificates(mut bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut chain = Vec::new();
    while let [_, 0x82, high, low, ..] = *bytes
        && let length = 4 + usize::from(u16::from_be_bytes([high, low]))
        && let Some((first, rest @ [_, ..])) = bytes.split_at_checked(length)
    {
        chain.push(first.to_vec());
        bytes = rest;
    }
    chain.push(bytes.to_vec());
    chain
}

/// Re-signs an Ed25519 certificate, assuming this layout: a 4-byte header, the signed part, 10
/// bytes of framing and a 64-byte signature.
fn re_sign(leaf: &[u8]) -> Option<Vec<u8>> {
    let (before, _) = leaf.split_last_chunk::<64>()?;
    let (signed, _) = before.get(4..)?.split_last_chunk::<10>()?;
    Some([before, SIGNER.sign(signed).as_ref()].concat())
}
