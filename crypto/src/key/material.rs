//! Key import and export formats: raw bytes, seeds and PKCS#8 (RFC 5958).

use std::ops::RangeInclusive;

use model_types::limits::OPAQUE_MAX;
use model_types::{Algorithm, Family, KeyFormat};
use zeroize::Zeroizing;

use super::ecdsa::{self, Curve};
use super::pkcs8::{Pkcs8, pkcs8};
use super::{Key, mldsa, mlkem, rsa, secret};
use crate::encoding::der::{self, OCTET_STRING, Reader};
use crate::{CryptographicFailure, SecretBytes};

const HMAC_BYTES: RangeInclusive<usize> = 16..=1024;
/// The DER tag of the seed-only form of an ML-DSA or ML-KEM private key.
const SEED_TAG: u8 = der::primitive(0);

impl Key {
    /// Validates and imports key material given as raw bytes, a seed or PKCS#8 DER. A post-quantum
    /// key must include its seed.
    pub fn import(
        algorithm: Algorithm,
        material: &SecretBytes,
    ) -> Result<Self, CryptographicFailure> {
        let is_raw = if algorithm.family() == Family::Hmac {
            HMAC_BYTES.contains(&material.len())
        } else if algorithm == Algorithm::Opaque {
            (1..=OPAQUE_MAX).contains(&material.len())
        } else {
            has_raw_form(algorithm) && material.len() == usize::from(algorithm.material().bytes)
        };
        material.expose(|material| {
            if is_raw {
                return Ok(Self::new(algorithm, secret(material)));
            }
            Self::from_pkcs8(algorithm, material).ok_or(CryptographicFailure)
        })
    }

    /// Like [`Self::import`], but also accepts an RSA key as PKCS#1 and an EC key as SEC 1.
    pub fn import_any(
        algorithm: Algorithm,
        material: &SecretBytes,
    ) -> Result<Self, CryptographicFailure> {
        Self::import(algorithm, material).or_else(|failure| {
            let wrapped = material.expose(|bytes| pkcs8(algorithm, bytes));
            wrapped.and_then(|it| Self::from_pkcs8(algorithm, &it)).ok_or(failure)
        })
    }

    /// Exports an RSA key as PKCS#1, or an EC key as SEC 1 with its curve. Returns `None` for other
    /// keys.
    pub fn export_traditional(&self) -> Option<SecretBytes> {
        self.stored.expose(|stored| match PrivateKeyEncoding::for_algorithm(self.algorithm)? {
            PrivateKeyEncoding::Rsa => Some(secret(stored)),
            PrivateKeyEncoding::Curve(_) => {
                // The identifier is the OID `id-ecPublicKey`, followed by the curve's OID.
                let identifier = super::identifier(self.algorithm)?;
                let curve = identifier.get(2 + usize::from(*identifier.get(1)?)..)?;
                let scalar = Zeroizing::new(der::element(OCTET_STRING, &[stored]));
                let point = der::bit_string(self.public().ok()?.raw());
                let sec1 = der::sequence(&[
                    &der::unsigned(&[1]),
                    &scalar,
                    &der::element(der::constructed(0), &[curve]),
                    &der::element(der::constructed(1), &[&point]),
                ]);
                Some(SecretBytes::from_zeroizing(sec1.into()))
            }
            PrivateKeyEncoding::Octets | PrivateKeyEncoding::Lattice | PrivateKeyEncoding::Bare => {
                None
            }
        })
    }

    /// Exports the key. Returns `None` for raw export of RSA, NIST and SEC curve keys, and for
    /// PKCS#8 export of symmetric keys. PKCS#8 output is version 1 and contains only the seed of a
    /// post-quantum key.
    pub fn export(&self, format: KeyFormat) -> Option<SecretBytes> {
        self.stored.expose(|stored| match format {
            KeyFormat::Raw => has_raw_form(self.algorithm).then(|| secret(stored)),
            KeyFormat::Pkcs8 => {
                let private = match PrivateKeyEncoding::for_algorithm(self.algorithm)? {
                    PrivateKeyEncoding::Rsa | PrivateKeyEncoding::Bare => stored.to_vec().into(),
                    PrivateKeyEncoding::Curve(_) => {
                        ecdsa::sec1(stored, Some(self.public().ok()?.raw()))
                    }
                    PrivateKeyEncoding::Octets => der::element(OCTET_STRING, &[stored]).into(),
                    PrivateKeyEncoding::Lattice => der::element(SEED_TAG, &[stored]).into(),
                };
                pkcs8(self.algorithm, &private).map(SecretBytes::from_zeroizing)
            }
        })
    }

    pub(super) fn from_pkcs8(algorithm: Algorithm, pkcs8: &[u8]) -> Option<Self> {
        let Pkcs8 { private, public } = Pkcs8::parse(algorithm, pkcs8)?;
        let stored = match PrivateKeyEncoding::for_algorithm(algorithm)? {
            PrivateKeyEncoding::Rsa => {
                rsa::is_valid_key(algorithm, private).then(|| secret(private))?
            }
            PrivateKeyEncoding::Curve(curve) => curve.scalar_from_sec1(private)?,
            PrivateKeyEncoding::Octets => secret(der::content(OCTET_STRING, private)?),
            PrivateKeyEncoding::Lattice => secret(lattice_seed(algorithm, private)?),
            PrivateKeyEncoding::Bare => secret(private),
        };
        let key = Self::new(algorithm, stored);
        let ours = key.public().ok()?;
        public.is_none_or(|theirs| theirs == ours.raw()).then_some(key)
    }
}

fn has_raw_form(algorithm: Algorithm) -> bool {
    !matches!(
        PrivateKeyEncoding::for_algorithm(algorithm),
        Some(PrivateKeyEncoding::Rsa | PrivateKeyEncoding::Curve(_))
    )
}

/// The encoding of the `privateKey` field in PKCS#8.
enum PrivateKeyEncoding {
    /// `RSAPrivateKey` (RFC 8017).
    Rsa,
    /// `ECPrivateKey` (RFC 5915).
    Curve(&'static Curve),
    /// The seed in an octet string (RFC 8410).
    Octets,
    /// An ASN.1 CHOICE of the seed, the expanded key or both, as used by ML-DSA and ML-KEM.
    Lattice,
    /// The raw seed, without any ASN.1 wrapper.
    Bare,
}

impl PrivateKeyEncoding {
    fn for_algorithm(algorithm: Algorithm) -> Option<Self> {
        match algorithm.family() {
            Family::Aead | Family::KeyWrap | Family::Hmac | Family::RawAes | Family::Opaque => None,
            Family::Rsa => Some(Self::Rsa),
            Family::Ecdsa | Family::Ecdh | Family::EdDsa => {
                Some(Curve::for_algorithm(algorithm).map_or(Self::Octets, Self::Curve))
            }
            Family::Kem if algorithm == Algorithm::XWing => Some(Self::Bare),
            Family::Kem | Family::MlDsa => Some(Self::Lattice),
        }
    }
}

/// Extracts the seed of an ML-DSA or ML-KEM key. If an expanded key is also present, it must match
/// the seed.
fn lattice_seed(algorithm: Algorithm, private: &[u8]) -> Option<&[u8]> {
    let Some(mut both) = Reader::from_sequence(private) else {
        return der::content(SEED_TAG, private);
    };
    let seed = both.take(OCTET_STRING)?;
    let theirs = both.take(OCTET_STRING)?;
    let ours = if algorithm.family() == Family::MlDsa {
        mldsa::expanded(algorithm, seed)?
    } else {
        mlkem::expanded(algorithm, seed)?
    };
    (both.is_empty() && ours.expose(|ours| crate::digest::equal(ours, theirs))).then_some(seed)
}
