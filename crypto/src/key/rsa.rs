//! RSA (RFC 8017): PSS and PKCS#1 v1.5 signatures, and OAEP. There is no PKCS#1 v1.5 encryption.

use std::sync::OnceLock;

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rsa::{
    self, KeySize, OaepAlgorithm, OaepPrivateDecryptingKey, OaepPublicEncryptingKey,
    PrivateDecryptingKey, PublicEncryptingKey,
};
use aws_lc_rs::signature::{self, KeyPair, RsaParameters, RsaSignatureEncoding, UnparsedPublicKey};
use model_types::{Algorithm, Family, Scheme};
use zeroize::Zeroizing;

use super::pkcs8::{Pkcs8, pkcs8};
use super::rsa_ffi::RsaHandle;
use super::{PublicKey, SigningInput, lookup, secret};
use crate::encoding::der::Reader;
use crate::{CryptoError, SecretBytes};

#[rustfmt::skip]
const SIGNATURES: [(Scheme, (&RsaSignatureEncoding, &RsaParameters)); 6] = [
    (Scheme::RsaPssSha256, (&signature::RSA_PSS_SHA256, &signature::RSA_PSS_2048_8192_SHA256)),
    (Scheme::RsaPssSha384, (&signature::RSA_PSS_SHA384, &signature::RSA_PSS_2048_8192_SHA384)),
    (Scheme::RsaPssSha512, (&signature::RSA_PSS_SHA512, &signature::RSA_PSS_2048_8192_SHA512)),
    (Scheme::RsaPkcs1Sha256, (&signature::RSA_PKCS1_SHA256, &signature::RSA_PKCS1_2048_8192_SHA256)),
    (Scheme::RsaPkcs1Sha384, (&signature::RSA_PKCS1_SHA384, &signature::RSA_PKCS1_2048_8192_SHA384)),
    (Scheme::RsaPkcs1Sha512, (&signature::RSA_PKCS1_SHA512, &signature::RSA_PKCS1_2048_8192_SHA512)),
];

const OAEP: [(Scheme, &OaepAlgorithm); 4] = [
    (Scheme::RsaOaepSha1, &rsa::OAEP_SHA1_MGF1SHA1),
    (Scheme::RsaOaepSha256, &rsa::OAEP_SHA256_MGF1SHA256),
    (Scheme::RsaOaepSha384, &rsa::OAEP_SHA384_MGF1SHA384),
    (Scheme::RsaOaepSha512, &rsa::OAEP_SHA512_MGF1SHA512),
];

const SIZES: [(Algorithm, KeySize); 3] = [
    (Algorithm::Rsa2048, KeySize::Rsa2048),
    (Algorithm::Rsa3072, KeySize::Rsa3072),
    (Algorithm::Rsa4096, KeySize::Rsa4096),
];

pub(super) struct RsaKey {
    algorithm: Algorithm,
    signing: rsa::KeyPair,
    /// The key parsed again for decryption, because AWS-LC uses a separate type with no conversion.
    decrypting: OnceLock<Option<OaepPrivateDecryptingKey>>,
    /// The key parsed for AWS-LC's C interface.
    handle: OnceLock<Option<RsaHandle>>,
}

impl RsaKey {
    pub(super) fn new(algorithm: Algorithm, pkcs1: &[u8]) -> Option<Self> {
        let signing = rsa::KeyPair::from_der(pkcs1).ok()?;
        Some(Self { algorithm, signing, decrypting: OnceLock::new(), handle: OnceLock::new() })
    }

    pub(super) fn handle(&self, pkcs1: &SecretBytes) -> Option<&RsaHandle> {
        self.handle.get_or_init(|| pkcs1.expose(RsaHandle::private)).as_ref()
    }

    pub(super) fn public(&self) -> &[u8] {
        self.signing.public_key().as_ref()
    }

    pub(super) fn sign(&self, scheme: Scheme, input: SigningInput<'_>) -> Option<Vec<u8>> {
        let (padding, _) = lookup(&SIGNATURES, &scheme)?;
        let mut signature = vec![0; self.signing.public_modulus_len()];
        self.signing.sign_digest(padding, &input.digest(scheme)?, &mut signature).ok()?;
        Some(signature)
    }

    pub(super) fn decrypt(
        &self,
        pkcs1: &SecretBytes,
        scheme: Scheme,
        ciphertext: &[u8],
    ) -> Option<SecretBytes> {
        let parse = || {
            let pkcs8 = pkcs1.expose(|pkcs1| pkcs8(self.algorithm, pkcs1))?;
            OaepPrivateDecryptingKey::new(PrivateDecryptingKey::from_pkcs8(&pkcs8).ok()?).ok()
        };
        let key = self.decrypting.get_or_init(parse).as_ref()?;
        let mut block = Zeroizing::new(vec![0; key.min_output_size()]);
        Some(secret(key.decrypt(lookup(&OAEP, &scheme)?, ciphertext, &mut block, None).ok()?))
    }
}

pub(super) fn generate(algorithm: Algorithm) -> Option<SecretBytes> {
    let pkcs8 = rsa::KeyPair::generate(lookup(&SIZES, &algorithm)?).ok()?.as_der().ok()?;
    Some(secret(Pkcs8::parse(algorithm, pkcs8.as_ref())?.private))
}

/// Returns whether `pkcs1` is a complete, working two-prime RSA key of exactly the algorithm's
/// size.
pub(super) fn is_valid_key(algorithm: Algorithm, pkcs1: &[u8]) -> bool {
    // Test a signature, because AWS-LC checks that the components are consistent but not that the
    // factors are prime.
    let works = || {
        let scheme = Scheme::RsaPkcs1Sha256;
        let input = SigningInput::Message(b"");
        let key = RsaKey::new(algorithm, pkcs1)?;
        verify(key.public(), scheme, input, &key.sign(scheme, input)?)
    };
    check_shape(algorithm.material().bytes.into(), pkcs1).and_then(|()| works()).is_some()
}

/// Checks the sizes of the key's components before any arithmetic, so that oversized numbers cannot
/// waste CPU time.
fn check_shape(bytes: usize, pkcs1: &[u8]) -> Option<()> {
    let mut numbers = Reader::from_sequence(pkcs1)?;
    numbers.unsigned().filter(|version| version.is_empty())?;
    numbers.unsigned().filter(|modulus| modulus.len() == bytes && modulus[0] >= 0x80)?;
    for _ in ["e", "d", "p", "q", "dP", "dQ", "qInv"] {
        numbers.unsigned().filter(|number| (1..=bytes).contains(&number.len()))?;
    }
    numbers.is_empty().then_some(())
}

/// The modulus and the exponent of a public key.
pub(super) fn components(public: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut numbers = Reader::from_sequence(public)?;
    Some((numbers.unsigned()?, numbers.unsigned()?))
}

pub(super) fn verify(
    public: &[u8],
    scheme: Scheme,
    input: SigningInput<'_>,
    signature: &[u8],
) -> Option<()> {
    let (_, parameters) = lookup(&SIGNATURES, &scheme)?;
    UnparsedPublicKey::new(parameters, public).verify_digest(&input.digest(scheme)?, signature).ok()
}

/// Encrypts with RSA-OAEP. `what` describes the plaintext in the error if it is too long.
pub(super) fn encrypt(
    public: &PublicKey,
    scheme: Scheme,
    what: &'static str,
    plaintext: &[u8],
) -> Result<Vec<u8>, CryptoError> {
    let padding = lookup(&OAEP, &scheme)
        .filter(|_| public.algorithm.family() == Family::Rsa)
        .ok_or(public.unsupported("encrypt with this scheme"))?;
    let key = PublicEncryptingKey::from_der(&public.spki())
        .ok()
        .and_then(|key| OaepPublicEncryptingKey::new(key).ok())
        .ok_or(CryptoError::Malformed("the public key"))?;
    let max = key.max_plaintext_size(padding);
    if plaintext.len() > max {
        return Err(CryptoError::TooLong { what, got: plaintext.len(), max });
    }
    let mut ciphertext = vec![0; key.ciphertext_size()];
    key.encrypt(padding, plaintext, &mut ciphertext, None)
        .map_err(|_| CryptoError::Library("encrypt"))?;
    Ok(ciphertext)
}
