//! The table of supported key algorithms and their properties.

use crate::words;

words! {
    /// The operations that a key allows.
    Purpose {
        EncryptDecrypt = "encrypt_decrypt",
        SignVerify = "sign_verify",
        Mac = "mac",
        KeyAgreement = "key_agreement",
        Encapsulate = "encapsulate",
        Wrap = "wrap",
        Derive = "derive",
        SignAndEncrypt = "sign_and_encrypt",
        /// Encrypts in a block cipher mode that the caller chooses, without a ciphertext header.
        Raw = "raw",
        /// Is only stored and exported.
        Opaque = "opaque",
        /// A public key without its private key. It verifies and encrypts.
        PublicOnly = "public_only",
        /// The key of a CA. It signs only certificates and revocation lists.
        CertificateAuthority = "certificate_authority",
    }
}

impl Purpose {
    /// The numeric id of the purpose. It is authenticated with each wrapped key, so never reuse a
    /// number.
    pub const fn number(self) -> u8 {
        match self {
            Self::EncryptDecrypt => 1,
            Self::SignVerify => 2,
            Self::Mac => 3,
            Self::KeyAgreement => 4,
            Self::Encapsulate => 5,
            Self::Wrap => 6,
            Self::Derive => 7,
            Self::SignAndEncrypt => 8,
            Self::Raw => 9,
            Self::Opaque => 10,
            Self::PublicOnly => 11,
            Self::CertificateAuthority => 12,
        }
    }
}

words! {
    /// Whether the leader may keep the unwrapped key in memory (`software`), or must ask its HSM slot to
    /// unwrap the key for each use (`hsm`).
    #[derive(Default)]
    Protection {
        #[default]
        Software = "software",
        Hsm = "hsm",
    }
}

/// A group of algorithms that differ only in key size, hash function or curve.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Family {
    Aead,
    KeyWrap,
    Hmac,
    Rsa,
    Ecdsa,
    EdDsa,
    Ecdh,
    MlDsa,
    Kem,
    RawAes,
    Opaque,
}

/// The fixed properties of an algorithm's key material.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Material {
    pub family: Family,
    /// The numeric id of the algorithm. It is authenticated with each wrapped key, so never reuse a
    /// number.
    pub number: u16,
    /// The size in bytes of a new secret key, seed or scalar, or of the RSA modulus.
    pub bytes: u16,
    /// The cipher suite id in the ciphertext header, for algorithms whose ciphertexts have one.
    pub suite: Option<u8>,
    /// The first version of the replicated state's format that supports the algorithm.
    pub since_format: u16,
}

macro_rules! catalogue {
    ($($variant:ident = $word:literal, $family:ident, $number:literal, $bytes:literal, $suite:expr, $since:literal;)+) => {
        words! {
            /// The algorithm of a key.
            Algorithm { $($variant = $word,)+ }
        }

        impl Algorithm {
            pub const fn material(self) -> Material {
                match self {
                    $(Self::$variant => Material {
                        family: Family::$family,
                        number: $number,
                        bytes: $bytes,
                        suite: $suite,
                        since_format: $since,
                    },)+
                }
            }
        }
    };
}

// Do not reorder the rows, because stored records identify an algorithm by its row index.
#[rustfmt::skip]
catalogue! {
    //                                       family  number  bytes   suite   since format
    Aes256Gcm        = "aes-256-gcm",        Aead,        1,    32, Some(1), 1;
    Aes128Gcm        = "aes-128-gcm",        Aead,        2,    16, Some(3), 1;
    ChaCha20Poly1305 = "chacha20-poly1305",  Aead,        3,    32, Some(2), 1;
    EcdsaP256        = "ecdsa-p256",         Ecdsa,      11,    32,    None, 1;
    EcdsaP384        = "ecdsa-p384",         Ecdsa,      12,    48,    None, 4;
    EcdsaP521        = "ecdsa-p521",         Ecdsa,      13,    66,    None, 4;
    EcdsaSecp256k1   = "ecdsa-secp256k1",    Ecdsa,      14,    32,    None, 4;
    Ed25519          = "ed25519",            EdDsa,      15,    32,    None, 4;
    HmacSha256       = "hmac-sha256",        Hmac,       21,    32,    None, 4;
    HmacSha384       = "hmac-sha384",        Hmac,       22,    48,    None, 4;
    HmacSha512       = "hmac-sha512",        Hmac,       23,    64,    None, 4;
    Rsa2048          = "rsa-2048",           Rsa,        31,   256,    None, 4;
    Rsa3072          = "rsa-3072",           Rsa,        32,   384,    None, 4;
    Rsa4096          = "rsa-4096",           Rsa,        33,   512,    None, 4;
    X25519           = "x25519",             Ecdh,       41,    32,    None, 4;
    MlDsa44          = "ml-dsa-44",          MlDsa,      51,    32,    None, 4;
    MlDsa65          = "ml-dsa-65",          MlDsa,      52,    32,    None, 4;
    MlDsa87          = "ml-dsa-87",          MlDsa,      53,    32,    None, 4;
    MlKem512         = "ml-kem-512",         Kem,        61,    64,    None, 4;
    MlKem768         = "ml-kem-768",         Kem,        62,    64,    None, 4;
    MlKem1024        = "ml-kem-1024",        Kem,        63,    64,    None, 4;
    Aes192Gcm        = "aes-192-gcm",        Aead,        4,    24, Some(4), 4;
    Aes256GcmSiv     = "aes-256-gcm-siv",    Aead,        5,    32, Some(5), 4;
    Aes256Siv        = "aes-256-siv",        Aead,        6,    64, Some(6), 4;
    Aes128Kwp        = "aes-128-kwp",        KeyWrap,     7,    16,    None, 4;
    Aes256Kwp        = "aes-256-kwp",        KeyWrap,     8,    32,    None, 4;
    EcdhP256         = "ecdh-p256",          Ecdh,       42,    32,    None, 4;
    EcdhP384         = "ecdh-p384",          Ecdh,       43,    48,    None, 4;
    EcdhP521         = "ecdh-p521",          Ecdh,       44,    66,    None, 4;
    HmacSha224       = "hmac-sha224",        Hmac,       24,    28,    None, 4;
    XWing            = "x-wing",             Kem,        64,    32,    None, 4;
    Aes128Raw        = "aes-128-raw",        RawAes,     71,    16,    None, 5;
    Aes192Raw        = "aes-192-raw",        RawAes,     72,    24,    None, 5;
    Aes256Raw        = "aes-256-raw",        RawAes,     73,    32,    None, 5;
    Opaque           = "opaque",             Opaque,     81,    32,    None, 5;
}

impl Algorithm {
    pub const fn family(self) -> Family {
        self.material().family
    }

    /// The purposes that a key of this algorithm can have. The first is the default.
    pub const fn purposes(self) -> &'static [Purpose] {
        use Purpose::{
            Derive, Encapsulate, EncryptDecrypt, KeyAgreement, Mac, SignAndEncrypt, SignVerify,
            Wrap,
        };
        match self.family() {
            Family::Aead => &[EncryptDecrypt, Derive],
            Family::KeyWrap => &[Wrap, Derive],
            Family::Hmac => &[Mac, Derive],
            Family::Rsa => &[SignVerify, EncryptDecrypt, SignAndEncrypt, Wrap],
            Family::Ecdsa | Family::EdDsa | Family::MlDsa => &[SignVerify],
            Family::Ecdh if matches!(self, Self::X25519) => &[KeyAgreement, Wrap],
            Family::Ecdh => &[KeyAgreement],
            Family::Kem => &[Encapsulate],
            Family::RawAes => &[Purpose::Raw],
            Family::Opaque => &[Purpose::Opaque],
        }
    }

    /// The default purpose for keys of this algorithm.
    pub const fn purpose(self) -> Purpose {
        self.purposes()[0]
    }

    pub const fn has_public_key(self) -> bool {
        !matches!(
            self.family(),
            Family::Aead | Family::KeyWrap | Family::Hmac | Family::RawAes | Family::Opaque
        )
    }

    /// Whether equal plaintexts give equal ciphertexts.
    pub const fn is_deterministic(self) -> bool {
        matches!(self, Self::Aes256Siv)
    }

    /// Whether Vault's transit engine has keys of this algorithm.
    pub const fn is_in_vault(self) -> bool {
        matches!(self.family(), Family::Rsa | Family::EdDsa)
            || matches!(
                self,
                Self::Aes128Gcm
                    | Self::Aes256Gcm
                    | Self::ChaCha20Poly1305
                    | Self::EcdsaP256
                    | Self::EcdsaP384
                    | Self::EcdsaP521
                    | Self::HmacSha256
            )
    }

    /// Whether the algorithm is based on a draft standard that may still change.
    pub const fn is_draft(self) -> bool {
        matches!(self, Self::XWing)
    }

    /// How many messages one key version may encrypt, for algorithms with short random nonces. See
    /// NIST SP 800-38D, section 8.3, and RFC 8452, section 9.
    pub const fn messages_max(self) -> Option<u64> {
        if matches!(self, Self::Aes128Gcm | Self::Aes192Gcm) {
            Some(1 << 32)
        } else if matches!(self, Self::Aes256GcmSiv) {
            Some(1 << 48)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The numeric ids of algorithms must never change, because existing ciphertexts, wrapped keys
    /// and stored records contain them.
    #[test]
    fn stored_algorithm_numbers_never_change() {
        let stored: Vec<_> = Algorithm::ALL
            .iter()
            .map(|algorithm| (*algorithm, algorithm.material().number, algorithm.material().suite))
            .collect();
        let released = [
            (Algorithm::Aes256Gcm, 1, Some(1)),
            (Algorithm::Aes128Gcm, 2, Some(3)),
            (Algorithm::ChaCha20Poly1305, 3, Some(2)),
            (Algorithm::EcdsaP256, 11, None),
        ];
        assert_eq!(stored[..4], released);
        let numbers: BTreeSet<_> = stored.iter().map(|(_, number, _)| number).collect();
        assert_eq!(numbers.len(), stored.len(), "algorithm numbers must be unique");
    }
}
