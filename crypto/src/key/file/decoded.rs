//! A key that was read from a file and checked, or the reason why it cannot be imported.

use model_types::{Algorithm, KeyFormat};

use crate::SecretBytes;
use crate::encoding::der::Reader;
use crate::key::ecdsa::sec1;
use crate::key::pkcs8::pkcs8;
use crate::key::{Key, secret};

/// Key material read from a file, with the algorithm and usage that the file specifies.
#[derive(Debug)]
pub struct DecodedKey {
    /// The key material: PKCS#8 DER for a private key, or the raw bytes for any other key.
    pub material: SecretBytes,
    /// The key's algorithm, which is always known for a private key. EC keys are reported as ECDSA.
    pub algorithm: Option<Algorithm>,
    pub usage: KeyUsage,
}

/// The use to which a file restricts its key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum KeyUsage {
    Unspecified,
    /// The key file restricts the key to encryption or key agreement.
    Encryption,
    PssSignatures,
}

/// Why a key file cannot be imported. Messages never contain key material, and use `FILE` as a
/// placeholder for the path.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum KeyFileError {
    #[error("its {0} is damaged or inconsistent")]
    Damaged(&'static str),
    #[error("it is {0}, which Strongroom does not support")]
    Unsupported(&'static str),
    #[error("it is an RSA key of {0} bits; the size must be 2048, 3072 or 4096 bits")]
    RsaSize(usize),
    #[error("it is an EC key, but not a valid one on P-256, P-384, P-521 or secp256k1")]
    Curve,
    #[error(
        "it is an EC key with neither a curve name nor a public key: convert it with \
         `openssl pkey -in FILE -ec_param_enc named_curve -out PEM`"
    )]
    UnnamedCurve,
    #[error("it is a key of {0} that is damaged or lacks its seed")]
    NoSeed(Algorithm),
    #[error("it is {0}; an import needs the private key")]
    Public(&'static str),
    #[error("it has {0} keys: put the one to import in a file of its own")]
    KeyCount(usize),
    #[error("its JWK is not a valid JSON object: check line {0}")]
    JwkSyntax(usize),
    #[error("the member `{0}` of its JWK is missing or malformed")]
    JwkMember(&'static str),
    #[error(
        "it is an OpenSSH key that has a passphrase or is not Ed25519: convert a copy with \
         `install -m 600 FILE PEM && ssh-keygen -p -N '' -m PKCS8 -f PEM`"
    )]
    OpenSsh,
}

impl DecodedKey {
    /// Wraps raw key bytes whose algorithm and usage are unknown.
    pub fn raw(bytes: &[u8]) -> Self {
        Self { material: secret(bytes), algorithm: None, usage: KeyUsage::Unspecified }
    }

    pub(super) fn from_seed(
        algorithm: Algorithm,
        seed: &[u8],
        public: Option<&[u8]>,
    ) -> Option<Self> {
        let key = Key::import(algorithm, &secret(seed)).ok()?;
        let derived = key.public().ok()?;
        Self::from_key(&key).filter(|_| public.is_none_or(|public| public == derived.raw()))
    }

    pub(super) fn from_scalar(
        algorithm: Algorithm,
        scalar: &[u8],
        point: Option<&[u8]>,
    ) -> Option<Self> {
        Self::from_pkcs8(algorithm, &pkcs8(algorithm, &sec1(scalar, point))?)
    }

    pub(super) fn from_pkcs1(der: &[u8]) -> Result<Self, KeyFileError> {
        const DAMAGED: KeyFileError = KeyFileError::Damaged("RSA key");
        let mut numbers = Reader::from_sequence(der).ok_or(DAMAGED)?;
        let (Some(version), Some(modulus @ [first, ..])) = (numbers.unsigned(), numbers.unsigned())
        else {
            return Err(DAMAGED);
        };
        if !version.is_empty() {
            return Err(KeyFileError::Unsupported("an RSA key with more than two primes"));
        }
        let algorithm = match 8 * modulus.len() - first.leading_zeros() as usize {
            2048 => Algorithm::Rsa2048,
            3072 => Algorithm::Rsa3072,
            4096 => Algorithm::Rsa4096,
            bits => return Err(KeyFileError::RsaSize(bits)),
        };
        pkcs8(algorithm, der).and_then(|der| Self::from_pkcs8(algorithm, &der)).ok_or(DAMAGED)
    }

    pub(super) fn from_pkcs8(algorithm: Algorithm, der: &[u8]) -> Option<Self> {
        Self::from_key(&Key::from_pkcs8(algorithm, der)?)
    }

    fn from_key(key: &Key) -> Option<Self> {
        let material = key.export(KeyFormat::Pkcs8)?;
        Some(Self { material, algorithm: Some(key.algorithm()), usage: KeyUsage::Unspecified })
    }
}
