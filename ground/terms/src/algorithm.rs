//! The catalogue of algorithms: one row each.

use crate::words;

words! {
    /// The operations that a key allows.
    Purpose {
        EncryptDecrypt = "encrypt_decrypt",
        SignVerify = "sign_verify",
        Mac = "mac",
        KeyAgreement = "key_agreement",
        Encapsulate = "encapsulate",
    }
}

impl Purpose {
    /// Bound into wrapped blobs; never reuse a number.
    pub const fn number(self) -> u8 {
        match self {
            Self::EncryptDecrypt => 1,
            Self::SignVerify => 2,
            Self::Mac => 3,
            Self::KeyAgreement => 4,
            Self::Encapsulate => 5,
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

/// How keys of an algorithm are made, wrapped and stored.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Material {
    /// Bound into wrapped blobs; never reuse a number.
    pub number: u16,
    /// Bytes of key material.
    pub bytes: u16,
    /// The suite of its ciphertexts, for keys that encrypt. Such keys are made for callers.
    pub suite: Option<u8>,
    /// The first format of the state that knows it.
    pub since_format: u16,
}

/// One row an algorithm: its word, its purpose, and its material where keys of it are made.
macro_rules! catalogue {
    ($($variant:ident = $word:literal, $purpose:ident $(, $number:literal, $bytes:literal, $suite:expr, $since:literal)?;)+) => {
        words! {
            /// The algorithm of a key. This list holds every algorithm of the API; a server refuses those
            /// that it does not implement.
            Algorithm { $($variant = $word,)+ }
        }

        impl Algorithm {
            /// What a key of this algorithm is for.
            pub const fn purpose(self) -> Purpose {
                match self {
                    $(Self::$variant => Purpose::$purpose,)+
                }
            }

            /// `None` where no keys of it are made.
            pub const fn material(self) -> Option<Material> {
                match self {
                    $(Self::$variant => material!($($number, $bytes, $suite, $since)?),)+
                }
            }
        }
    };
}

macro_rules! material {
    () => {
        None
    };
    ($number:literal, $bytes:literal, $suite:expr, $since:literal) => {
        Some(Material { number: $number, bytes: $bytes, suite: $suite, since_format: $since })
    };
}

// The place of a row is stored: rows stay where they are.
#[rustfmt::skip]
catalogue! {
    //                                                         number  bytes   suite   since format
    Aes256Gcm        = "aes-256-gcm",        EncryptDecrypt,        1,    32, Some(1), 1;
    Aes128Gcm        = "aes-128-gcm",        EncryptDecrypt,        2,    16, Some(3), 1;
    ChaCha20Poly1305 = "chacha20-poly1305",  EncryptDecrypt,        3,    32, Some(2), 1;
    // PKCS#8 version 1 with the public key, as RFC 5915 writes it for this curve: the cluster's CA.
    EcdsaP256        = "ecdsa-p256",         SignVerify,           11,   138,    None, 1;
    EcdsaP384        = "ecdsa-p384",         SignVerify;
    EcdsaP521        = "ecdsa-p521",         SignVerify;
    EcdsaSecp256k1   = "ecdsa-secp256k1",    SignVerify;
    Ed25519          = "ed25519",            SignVerify,           15,    32,    None, 4;
    HmacSha256       = "hmac-sha256",        Mac,                  21,    32,    None, 4;
    HmacSha384       = "hmac-sha384",        Mac;
    HmacSha512       = "hmac-sha512",        Mac;
    Rsa2048          = "rsa-2048",           SignVerify;
    Rsa3072          = "rsa-3072",           SignVerify;
    Rsa4096          = "rsa-4096",           SignVerify;
    X25519           = "x25519",             KeyAgreement;
    MlDsa44          = "ml-dsa-44",          SignVerify;
    MlDsa65          = "ml-dsa-65",          SignVerify;
    MlDsa87          = "ml-dsa-87",          SignVerify;
    MlKem512         = "ml-kem-512",         Encapsulate;
    MlKem768         = "ml-kem-768",         Encapsulate;
    MlKem1024        = "ml-kem-1024",        Encapsulate;
}

impl Algorithm {
    /// Those that callers' keys are made of today.
    pub fn served() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|algorithm| algorithm.is_served())
    }

    /// How many messages one version may encrypt: its nonces are random and short (NIST SP 800-38D, 8.3).
    pub const fn messages_max(self) -> u64 {
        if matches!(self, Self::Aes128Gcm) { 1 << 32 } else { u64::MAX }
    }

    pub const fn is_served(self) -> bool {
        matches!(self.material(), Some(Material { suite: Some(_), .. }))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Ciphertexts, wrapped blobs and records of released clusters hold these.
    #[test]
    fn what_is_stored_of_an_algorithm_never_changes() {
        let stored: Vec<_> = (0..)
            .zip(Algorithm::ALL)
            .filter_map(|(place, algorithm)| Some((place, *algorithm, algorithm.material()?)))
            .map(|(place, algorithm, kept)| (place, algorithm, kept.number, kept.bytes, kept.suite))
            .collect();
        let released = [
            (0, Algorithm::Aes256Gcm, 1, 32, Some(1)),
            (1, Algorithm::Aes128Gcm, 2, 16, Some(3)),
            (2, Algorithm::ChaCha20Poly1305, 3, 32, Some(2)),
            (3, Algorithm::EcdsaP256, 11, 138, None),
        ];
        assert_eq!(stored[..4], released);
        let numbers: BTreeSet<_> = stored.iter().map(|(_, _, number, ..)| number).collect();
        assert_eq!(numbers.len(), stored.len(), "no number is given twice");
    }

    #[test]
    fn callers_get_keys_that_encrypt() {
        let served: Vec<_> = Algorithm::served().map(Algorithm::as_str).collect();
        assert_eq!(served, ["aes-256-gcm", "aes-128-gcm", "chacha20-poly1305"]);
    }
}
