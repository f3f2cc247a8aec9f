//! AWS's names for kinds of keys and for algorithms.

use model::Key;
use model_types::aws_specs::{SPECS, USAGES};
pub(crate) use model_types::aws_specs::{SYMMETRIC, spec_name, usage_name};
use model_types::{Algorithm as A, Family, Purpose, Scheme};
use serde_json::{Map, Value};

use crate::error::{AwsError, Code};
use crate::input::one_of;

/// `None` is the symmetric algorithm.
pub(crate) const ENCRYPTION: [(&str, Option<Scheme>); 3] = [
    (SYMMETRIC, None),
    ("RSAES_OAEP_SHA_1", Some(Scheme::RsaOaepSha1)),
    ("RSAES_OAEP_SHA_256", Some(Scheme::RsaOaepSha256)),
];

/// cosign signs with a key's first algorithm and verifies as PKCS#1 v1.5, so that comes first.
pub(crate) const SIGNING: [(&str, Scheme); 11] = [
    ("RSASSA_PKCS1_V1_5_SHA_256", Scheme::RsaPkcs1Sha256),
    ("RSASSA_PKCS1_V1_5_SHA_384", Scheme::RsaPkcs1Sha384),
    ("RSASSA_PKCS1_V1_5_SHA_512", Scheme::RsaPkcs1Sha512),
    ("RSASSA_PSS_SHA_256", Scheme::RsaPssSha256),
    ("RSASSA_PSS_SHA_384", Scheme::RsaPssSha384),
    ("RSASSA_PSS_SHA_512", Scheme::RsaPssSha512),
    ("ECDSA_SHA_256", Scheme::EcdsaSha256),
    ("ECDSA_SHA_384", Scheme::EcdsaSha384),
    ("ECDSA_SHA_512", Scheme::EcdsaSha512),
    ("ED25519_SHA_512", Scheme::Ed25519),
    ("ML_DSA_SHAKE_256", Scheme::MlDsa),
];

pub(crate) const MACS: [(&str, A); 4] = [
    ("HMAC_SHA_224", A::HmacSha224),
    ("HMAC_SHA_256", A::HmacSha256),
    ("HMAC_SHA_384", A::HmacSha384),
    ("HMAC_SHA_512", A::HmacSha512),
];

/// The algorithm and the purpose of a key with this spec and usage.
pub(crate) fn parse(spec: &str, usage: Option<&str>) -> Result<(A, Purpose), AwsError> {
    let (algorithm, for_agreement) = parse_spec("KeySpec", spec)?;
    let purpose = one_of("KeyUsage", usage.unwrap_or(USAGES[0].0), &USAGES)?;
    let is_rsa = algorithm.family() == Family::Rsa;
    match (purpose, for_agreement) {
        _ if usage.is_none() && spec != SYMMETRIC => Err(Code::Validation
            .invalid(format!("You must specify a KeyUsage value for the KeySpec {spec}."))),
        (Purpose::KeyAgreement, Some(algorithm)) => Ok((algorithm, purpose)),
        (Purpose::EncryptDecrypt | Purpose::SignVerify, _) if is_rsa => Ok((algorithm, purpose)),
        _ if purpose == algorithm.purpose() => Ok((algorithm, purpose)),
        _ => Err(Code::Validation.invalid(format!(
            "KeyUsage {} is not compatible with KeySpec {spec}.",
            usage_name(purpose)
        ))),
    }
}

pub(crate) fn parse_spec(member: &str, spec: &str) -> Result<(A, Option<A>), AwsError> {
    if spec == "SM2" {
        return Err(Code::UnsupportedOperation.invalid("SM2 keys are not supported."));
    }
    one_of(member, spec, &SPECS)
}

/// Whether the key is of the only kind that AWS rotates and makes data keys with.
pub(crate) fn is_symmetric(key: &Key) -> bool {
    key.purpose == Purpose::EncryptDecrypt && !key.algorithm.has_public_key() && key.is_in_aws()
}

/// AWS ties each curve to one hash function.
pub(crate) fn signs_with(algorithm: A, scheme: Scheme) -> bool {
    let schemes = algorithm.signing_schemes();
    if algorithm.family() == Family::Ecdsa {
        schemes.first() == Some(&scheme)
    } else {
        schemes.contains(&scheme)
    }
}

/// The members that describe a key's kind, in `KeyMetadata` and in `GetPublicKey`'s response.
pub(crate) fn describe(algorithm: A, purpose: Purpose) -> Map<String, Value> {
    let (member, names): (_, Vec<_>) = match purpose {
        Purpose::SignVerify | Purpose::SignAndEncrypt => (
            "SigningAlgorithms",
            SIGNING
                .iter()
                .filter(|entry| signs_with(algorithm, entry.1))
                .map(|entry| entry.0)
                .collect(),
        ),
        Purpose::Mac => (
            "MacAlgorithms",
            MACS.iter().filter(|entry| entry.1 == algorithm).map(|entry| entry.0).collect(),
        ),
        Purpose::KeyAgreement => ("KeyAgreementAlgorithms", vec!["ECDH"]),
        Purpose::Encapsulate => ("EncapsulationAlgorithms", vec!["ML_KEM"]),
        Purpose::EncryptDecrypt
        | Purpose::Wrap
        | Purpose::Derive
        | Purpose::Raw
        | Purpose::Opaque
        | Purpose::CertificateAuthority
        | Purpose::PublicOnly => (
            "EncryptionAlgorithms",
            ENCRYPTION
                .iter()
                .filter(|entry| entry.1.is_some() == algorithm.has_public_key())
                .map(|entry| entry.0)
                .collect(),
        ),
    };
    let spec = spec_name(algorithm);
    let usage = usage_name(purpose);
    [
        ("KeySpec", spec.into()),
        ("CustomerMasterKeySpec", spec.into()),
        ("KeyUsage", usage.into()),
        (member, names.into()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into_iter()
    .collect()
}
