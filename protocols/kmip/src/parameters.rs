//! Translates Cryptographic Parameters to cipher modes and schemes.

use crypto::key::OaepOptions;
use crypto::raw_aes::Cipher;
use model_types::{Algorithm, CipherMode, Family, HashFunction, Padding, SaltLength, Scheme};
use ttlv::Item;
use ttlv::enums::{algorithm, hash, mode, padding, signature};
use ttlv::tag;

use crate::algorithms;
use crate::failure::{Failure, Reason};
use crate::fields::Fields;

const MODES: [(u32, CipherMode); 6] = [
    (mode::CBC, CipherMode::Cbc),
    (mode::CTR, CipherMode::Ctr),
    (mode::GCM, CipherMode::Gcm),
    (mode::ECB, CipherMode::Ecb),
    (mode::KEY_WRAP, CipherMode::Kw),
    (mode::KEY_WRAP_PADDING, CipherMode::Kwp),
];

/// For each hash: its HMAC, and its schemes for OAEP, PSS, PKCS#1 v1.5 and ECDSA.
#[rustfmt::skip]
const HASHES: [(u32, Option<Algorithm>, [Option<Scheme>; 4]); 5] = [
    (hash::SHA1, None, [Some(Scheme::RsaOaepSha1), None, None, None]),
    (hash::SHA224, Some(Algorithm::HmacSha224), [None; 4]),
    (hash::SHA256, Some(Algorithm::HmacSha256),
        [Some(Scheme::RsaOaepSha256), Some(Scheme::RsaPssSha256), Some(Scheme::RsaPkcs1Sha256), Some(Scheme::EcdsaSha256)]),
    (hash::SHA384, Some(Algorithm::HmacSha384),
        [Some(Scheme::RsaOaepSha384), Some(Scheme::RsaPssSha384), Some(Scheme::RsaPkcs1Sha384), Some(Scheme::EcdsaSha384)]),
    (hash::SHA512, Some(Algorithm::HmacSha512),
        [Some(Scheme::RsaOaepSha512), Some(Scheme::RsaPssSha512), Some(Scheme::RsaPkcs1Sha512), Some(Scheme::EcdsaSha512)]),
];

/// The columns of the schemes in [`HASHES`].
#[derive(Clone, Copy, PartialEq)]
enum SchemeKind {
    Oaep,
    Pss,
    Pkcs1,
    Ecdsa,
}

fn unsupported(message: &str) -> Failure {
    Reason::UnsupportedParameters.because(message)
}

/// The cipher for a raw AES key, without its IV and additional data.
pub(crate) fn cipher(parameters: &Item) -> Result<Cipher, Failure> {
    if parameters
        .optional(tag::CRYPTOGRAPHIC_ALGORITHM)?
        .is_some_and(|number: u32| number != algorithm::AES)
    {
        return Err(Reason::BadParameters
            .because("the Cryptographic Algorithm must be AES, like the key's"));
    }
    let number = parameters.optional::<u32>(tag::BLOCK_CIPHER_MODE)?;
    let number = number.ok_or_else(|| {
        Reason::BadParameters.because("Cryptographic Parameters must contain Block Cipher Mode")
    })?;
    let (_, mode) = MODES.into_iter().find(|row| row.0 == number).ok_or_else(|| {
        unsupported(
            "the Block Cipher Mode must be CBC, CTR, GCM, ECB, NISTKeyWrap or AESKeyWrapPadding",
        )
    })?;
    let padding = match parameters.optional(tag::PADDING_METHOD)? {
        Some(padding::PKCS5) => Padding::Pkcs7,
        Some(padding::NONE) | None => Padding::None,
        Some(_) => return Err(unsupported("the Padding Method must be PKCS5 or None")),
    };
    let default = Cipher::new(mode);
    Ok(Cipher {
        padding,
        tag_bytes: parameters.optional(tag::TAG_LENGTH)?.unwrap_or(default.tag_bytes),
        ..default
    })
}

/// The parameters for encryption with an RSA key.
pub(crate) fn oaep_options(parameters: &Item) -> Result<OaepOptions, Failure> {
    if parameters.optional(tag::PADDING_METHOD)? != Some(padding::OAEP) {
        return Err(unsupported("RSA encryption must use the Padding Method OAEP"));
    }
    let function = |number| {
        let message = "OAEP must use SHA-1, SHA-224, SHA-256, SHA-384 or SHA-512";
        function_of(number).ok_or_else(|| unsupported(message))
    };
    // SHA-1 is the default of PKCS#1.
    let hash = parameters.optional(tag::HASHING_ALGORITHM)?.unwrap_or(hash::SHA1);
    let mask_hash = parameters.optional(tag::MASK_GENERATOR_HASHING_ALGORITHM)?.unwrap_or(hash);
    let label = parameters.bytes_or_empty(tag::P_SOURCE)?;
    Ok(OaepOptions { hash: function(hash)?, mask_hash: function(mask_hash)?, label })
}

/// The native API's scheme with these parameters, if it has one.
pub(crate) fn encryption_scheme(options: &OaepOptions) -> Option<Scheme> {
    let row = HASHES.iter().find(|row| function_of(row.0) == Some(options.hash))?;
    let is_plain = options.mask_hash == options.hash && options.label.is_empty();
    row.2[SchemeKind::Oaep as usize].filter(|_| is_plain)
}

/// The scheme for a signature, or `None` for the key's default.
pub(crate) fn signature_scheme(
    parameters: &Item,
    key: Algorithm,
) -> Result<Option<Scheme>, Failure> {
    let (named_hash, named_kind) = match parameters.optional(tag::DIGITAL_SIGNATURE_ALGORITHM)? {
        None => (None, None),
        Some(signature::RSA_PSS) => (None, Some(SchemeKind::Pss)),
        Some(signature::SHA256_RSA | signature::ECDSA_SHA256) => (Some(hash::SHA256), None),
        Some(signature::SHA384_RSA | signature::ECDSA_SHA384) => (Some(hash::SHA384), None),
        Some(signature::SHA512_RSA | signature::ECDSA_SHA512) => (Some(hash::SHA512), None),
        Some(_) => {
            return Err(unsupported(
                "the Digital Signature Algorithm must use SHA-256, SHA-384 or SHA-512",
            ));
        }
    };
    let hash = named_hash.or(parameters.optional(tag::HASHING_ALGORITHM)?);
    let kind = match (key.family(), parameters.optional(tag::PADDING_METHOD)?) {
        (Family::Rsa, Some(padding::PSS)) => SchemeKind::Pss,
        (Family::Rsa, Some(padding::PKCS1_V15) | None) => named_kind.unwrap_or(SchemeKind::Pkcs1),
        (Family::Rsa, Some(_)) => {
            return Err(unsupported("the Padding Method must be PSS or PKCS1 v1.5"));
        }
        (Family::Ecdsa, _) if hash.is_some() => SchemeKind::Ecdsa,
        _ => return Ok(None),
    };
    scheme(parameters, hash.unwrap_or(hash::SHA256), kind).map(Some)
}

/// The Salt Length of a PSS signature, if the parameters have one.
pub(crate) fn salt_length(parameters: &Item) -> Result<Option<SaltLength>, Failure> {
    let parse = |bytes: usize| {
        bytes
            .try_into()
            .map(SaltLength::Bytes)
            .map_err(|_| unsupported("the Salt Length is too large"))
    };
    parameters.optional(tag::SALT_LENGTH)?.map(parse).transpose()
}

/// The function for the operation Hash.
pub(crate) fn hash_function(parameters: &Item) -> Result<HashFunction, Failure> {
    let function = function_of(parameters.required(tag::HASHING_ALGORITHM)?);
    function.filter(|function| *function != HashFunction::Sha1).ok_or_else(|| {
        unsupported("the Hashing Algorithm must be SHA-224, SHA-256, SHA-384 or SHA-512")
    })
}

fn function_of(number: u32) -> Option<HashFunction> {
    match number {
        hash::SHA1 => Some(HashFunction::Sha1),
        hash::SHA224 => Some(HashFunction::Sha224),
        hash::SHA256 => Some(HashFunction::Sha256),
        hash::SHA384 => Some(HashFunction::Sha384),
        hash::SHA512 => Some(HashFunction::Sha512),
        _ => None,
    }
}

fn scheme(parameters: &Item, hash: u32, kind: SchemeKind) -> Result<Scheme, Failure> {
    if parameters
        .optional(tag::MASK_GENERATOR_HASHING_ALGORITHM)?
        .is_some_and(|mask_hash: u32| mask_hash != hash)
    {
        return Err(unsupported(
            "the Mask Generator Hashing Algorithm must be the Hashing Algorithm",
        ));
    }
    let scheme = HASHES.iter().find(|row| row.0 == hash).and_then(|row| row.2[kind as usize]);
    scheme.ok_or_else(|| unsupported("the Hashing Algorithm must be SHA-256, SHA-384 or SHA-512"))
}

/// The HMAC algorithm that the parameters name, if they name one.
pub(crate) fn mac_algorithm(parameters: &Item) -> Result<Option<Algorithm>, Failure> {
    let found = match (
        parameters.optional(tag::CRYPTOGRAPHIC_ALGORITHM)?,
        parameters.optional::<u32>(tag::HASHING_ALGORITHM)?,
    ) {
        (Some(number), _) => algorithms::symmetric(number, None),
        (None, Some(hash)) => HASHES.iter().find(|row| row.0 == hash).and_then(|row| row.1),
        (None, None) => return Ok(None),
    };
    found.map(Some).ok_or_else(|| {
        unsupported("the MAC must be HMAC with SHA-224, SHA-256, SHA-384 or SHA-512")
    })
}
