//! The signature, encryption and wrapping schemes that each algorithm supports.

use crate::{Algorithm, Family, words};

words! {
    /// A way to sign, to encrypt with RSA, or to wrap a key.
    Scheme {
        /// RSA-PSS with a salt as long as the digest.
        RsaPssSha256 = "rsa-pss-sha256",
        RsaPssSha384 = "rsa-pss-sha384",
        RsaPssSha512 = "rsa-pss-sha512",
        RsaPkcs1Sha256 = "rsa-pkcs1-sha256",
        RsaPkcs1Sha384 = "rsa-pkcs1-sha384",
        RsaPkcs1Sha512 = "rsa-pkcs1-sha512",
        EcdsaSha256 = "ecdsa-sha256",
        EcdsaSha384 = "ecdsa-sha384",
        EcdsaSha512 = "ecdsa-sha512",
        Ed25519 = "ed25519",
        /// Signs the SHA-512 of the message (RFC 8032).
        Ed25519Ph = "ed25519ph",
        MlDsa = "ml-dsa",
        /// RSA-OAEP with an empty label, using the same hash function for MGF1.
        RsaOaepSha256 = "rsa-oaep-sha256",
        RsaOaepSha1 = "rsa-oaep-sha1",
        RsaOaepSha384 = "rsa-oaep-sha384",
        RsaOaepSha512 = "rsa-oaep-sha512",
        /// AES key wrap with padding (RFC 5649).
        AesKwp = "aes-kwp",
        /// An ephemeral AES-256 key encrypted with `rsa-oaep-sha256`, followed by the material
        /// wrapped under that key with `aes-kwp`.
        RsaAesKwp = "rsa-aes-kwp",
        /// RFC 9180, base mode: X25519, HKDF-SHA256, AES-256-GCM.
        HpkeX25519 = "hpke-x25519",
        /// Like `rsa-aes-kwp`, but with `rsa-oaep-sha1`, which Azure Key Vault requires.
        RsaAesKwpSha1 = "rsa-aes-kwp-sha1",
    }
}

words! {
    /// How a signature is encoded.
    Encoding {
        /// An ASN.1 sequence of r and s: for ECDSA only.
        Der = "der",
        /// The algorithm's standard byte encoding. For ECDSA, this is r followed by s, each of
        /// fixed length.
        Raw = "raw",
        /// The `raw` encoding in base64url without padding, as in the signature part of a JWS.
        Jws = "jws",
    }
}

words! {
    /// A hash function.
    HashAlgorithm {
        Sha256 = "sha-256",
        Sha384 = "sha-384",
        Sha512 = "sha-512",
        Sha3_256 = "sha3-256",
        Sha3_384 = "sha3-384",
        Sha3_512 = "sha3-512",
    }
}

words! {
    /// Every hash function that Vault's API offers. It starts with the variants of [`HashAlgorithm`],
    /// so that nodes of older releases can decode those.
    HashFunction {
        Sha256 = "sha-256",
        Sha384 = "sha-384",
        Sha512 = "sha-512",
        Sha3_256 = "sha3-256",
        Sha3_384 = "sha3-384",
        Sha3_512 = "sha3-512",
        Sha224 = "sha-224",
        Sha3_224 = "sha3-224",
        Sha1 = "sha-1",
    }
}

words! {
    /// The encoding of key material.
    #[derive(Default)]
    KeyFormat {
        /// The bytes of a secret key, or a seed.
        #[default]
        Raw = "raw",
        /// A private key as PKCS#8 in DER.
        Pkcs8 = "pkcs8",
    }
}

words! {
    /// A block cipher mode for raw AES keys.
    #[derive(Default)]
    CipherMode {
        Cbc = "cbc",
        Ctr = "ctr",
        #[default]
        Gcm = "gcm",
        /// Allowed only if the cluster setting `kmip.ecb` is on.
        Ecb = "ecb",
        /// AES key wrap (RFC 3394).
        Kw = "kw",
        /// AES key wrap with padding (RFC 5649).
        Kwp = "kwp",
    }
}

words! {
    /// How a plaintext is padded to whole blocks in the modes `cbc` and `ecb`.
    #[derive(Default)]
    Padding {
        #[default]
        Pkcs7 = "pkcs7",
        /// The plaintext must be a multiple of 16 bytes long.
        None = "none",
    }
}

impl HashAlgorithm {
    /// The size of a digest in bytes.
    pub const fn bytes(self) -> usize {
        self.function().bytes()
    }

    pub const fn function(self) -> HashFunction {
        match self {
            Self::Sha256 => HashFunction::Sha256,
            Self::Sha384 => HashFunction::Sha384,
            Self::Sha512 => HashFunction::Sha512,
            Self::Sha3_256 => HashFunction::Sha3_256,
            Self::Sha3_384 => HashFunction::Sha3_384,
            Self::Sha3_512 => HashFunction::Sha3_512,
        }
    }
}

impl HashFunction {
    /// The size of a digest in bytes.
    pub const fn bytes(self) -> usize {
        match self {
            Self::Sha1 => 20,
            Self::Sha224 | Self::Sha3_224 => 28,
            Self::Sha256 | Self::Sha3_256 => 32,
            Self::Sha384 | Self::Sha3_384 => 48,
            Self::Sha512 | Self::Sha3_512 => 64,
        }
    }
}

impl Scheme {
    /// The schemes that can encrypt key material for import.
    pub const IMPORT: &[Self] = &[Self::HpkeX25519, Self::RsaOaepSha256, Self::RsaAesKwp];

    /// The name of the key label with which a user selects the JWS algorithm, such as `RS256`, of
    /// an RSA key.
    pub const JWT_LABEL: &str = "jwt-alg";

    /// The JWS algorithms of RSA keys (RFC 7518) with their schemes, the default first.
    pub const RSA_JWS: [(&str, Self); 6] = [
        ("PS256", Self::RsaPssSha256),
        ("PS384", Self::RsaPssSha384),
        ("PS512", Self::RsaPssSha512),
        ("RS256", Self::RsaPkcs1Sha256),
        ("RS384", Self::RsaPkcs1Sha384),
        ("RS512", Self::RsaPkcs1Sha512),
    ];

    /// The `alg` of a JWS that a signing key makes. `chosen` is the scheme of its label `jwt-alg`.
    pub fn jws_name(algorithm: Algorithm, chosen: Option<Self>) -> Option<&'static str> {
        use crate::Algorithm;
        const FIXED: [(&str, Algorithm); 8] = [
            ("ES256", Algorithm::EcdsaP256),
            ("ES384", Algorithm::EcdsaP384),
            ("ES512", Algorithm::EcdsaP521),
            ("ES256K", Algorithm::EcdsaSecp256k1),
            ("EdDSA", Algorithm::Ed25519),
            ("ML-DSA-44", Algorithm::MlDsa44),
            ("ML-DSA-65", Algorithm::MlDsa65),
            ("ML-DSA-87", Algorithm::MlDsa87),
        ];
        if let Some((name, _)) = FIXED.iter().find(|(_, known)| *known == algorithm) {
            return Some(name);
        }
        let scheme = chosen.or(algorithm.signing_schemes().first().copied())?;
        Self::RSA_JWS.iter().find(|(_, known)| *known == scheme).map(|(name, _)| *name)
    }

    /// The scheme of an RSA JWS algorithm such as `RS256`.
    pub fn from_rsa_jws(name: &str) -> Option<Self> {
        Self::RSA_JWS.iter().find(|(known, _)| *known == name).map(|(_, scheme)| *scheme)
    }

    pub const fn is_pss(self) -> bool {
        matches!(self, Self::RsaPssSha256 | Self::RsaPssSha384 | Self::RsaPssSha512)
    }

    /// The hash function of a signature scheme that can sign a digest. `None` if the scheme needs
    /// the whole message.
    pub const fn digest(self) -> Option<HashAlgorithm> {
        match self {
            Self::RsaPssSha256 | Self::RsaPkcs1Sha256 | Self::EcdsaSha256 => {
                Some(HashAlgorithm::Sha256)
            }
            Self::RsaPssSha384 | Self::RsaPkcs1Sha384 | Self::EcdsaSha384 => {
                Some(HashAlgorithm::Sha384)
            }
            Self::RsaPssSha512 | Self::RsaPkcs1Sha512 | Self::EcdsaSha512 | Self::Ed25519Ph => {
                Some(HashAlgorithm::Sha512)
            }
            Self::Ed25519
            | Self::MlDsa
            | Self::RsaOaepSha256
            | Self::RsaOaepSha1
            | Self::RsaOaepSha384
            | Self::RsaOaepSha512
            | Self::AesKwp
            | Self::RsaAesKwp
            | Self::RsaAesKwpSha1
            | Self::HpkeX25519 => None,
        }
    }
}

/// The schemes and encodings that each algorithm supports. The first entry of each list is the
/// default.
impl Algorithm {
    pub const fn signing_schemes(self) -> &'static [Scheme] {
        use Scheme::{EcdsaSha256, EcdsaSha384, EcdsaSha512};
        match self.family() {
            Family::Rsa => &[
                Scheme::RsaPssSha256,
                Scheme::RsaPssSha384,
                Scheme::RsaPssSha512,
                Scheme::RsaPkcs1Sha256,
                Scheme::RsaPkcs1Sha384,
                Scheme::RsaPkcs1Sha512,
            ],
            Family::Ecdsa => match self.material().bytes {
                32 => &[EcdsaSha256, EcdsaSha384, EcdsaSha512],
                48 => &[EcdsaSha384, EcdsaSha256, EcdsaSha512],
                _ => &[EcdsaSha512, EcdsaSha256, EcdsaSha384],
            },
            Family::EdDsa => &[Scheme::Ed25519, Scheme::Ed25519Ph],
            Family::MlDsa => &[Scheme::MlDsa],
            Family::Aead
            | Family::KeyWrap
            | Family::Hmac
            | Family::Ecdh
            | Family::Kem
            | Family::RawAes
            | Family::Opaque => &[],
        }
    }

    /// The supported encryption schemes. Empty except for RSA, because symmetric algorithms offer
    /// no choice.
    pub const fn encryption_schemes(self) -> &'static [Scheme] {
        use Scheme::{RsaOaepSha1, RsaOaepSha256, RsaOaepSha384, RsaOaepSha512};
        if matches!(self.family(), Family::Rsa) {
            &[RsaOaepSha256, RsaOaepSha1, RsaOaepSha384, RsaOaepSha512]
        } else {
            &[]
        }
    }

    pub const fn wrapping_schemes(self) -> &'static [Scheme] {
        match self.family() {
            Family::KeyWrap => &[Scheme::AesKwp],
            Family::Rsa => &[
                Scheme::RsaOaepSha256,
                Scheme::RsaAesKwp,
                Scheme::RsaOaepSha1,
                Scheme::RsaAesKwpSha1,
            ],
            Family::Ecdh if matches!(self, Self::X25519) => &[Scheme::HpkeX25519],
            Family::Aead
            | Family::Hmac
            | Family::Ecdsa
            | Family::EdDsa
            | Family::Ecdh
            | Family::MlDsa
            | Family::Kem
            | Family::RawAes
            | Family::Opaque => &[],
        }
    }

    pub const fn encodings(self) -> &'static [Encoding] {
        if matches!(self.family(), Family::Ecdsa) {
            &[Encoding::Der, Encoding::Raw, Encoding::Jws]
        } else {
            &[Encoding::Raw, Encoding::Jws]
        }
    }
}
