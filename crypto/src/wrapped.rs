//! The format of a key version wrapped under a KEK, as stored in the replicated state.
//!
//! ```text
//! off len
//! 0   2   magic "KW"
//! 2   1   format = 1
//! 3   1   suite, all AES-256-GCM with a tag of 16 bytes; 1: the IV was given to the slot,
//!         2: the slot chose it
//! 4   16  id of the KEK
//! 20  4   epoch of the KEK, BE
//! 24  1   iv_len = 12; in suite 2 it may be 16
//! 25  i   iv
//! ..  2   ct_len, BE
//! ..  n   ciphertext | tag
//! ..      the public key, if there is one; it also ends the additional data
//! ```
//!
//! The AAD is not stored. It is rebuilt from the containing record, so a blob moved to another
//! record fails to decrypt. This module only encodes and parses; the HSM does the encryption.
//! Lengths are validated here first, because some HSMs accept an empty IV.

use crate::cipher::gcm::HSM_IV_LENGTHS;
use crate::{CryptoError, CryptographicFailure, GcmCiphertext};

const MAGIC: &[u8; 2] = b"KW";
const FORMAT: u8 = 1;
const TAG_LEN: usize = 16;
const HEADER_LEN: usize = 24;

/// Whether the host or the HSM generated a wrapped key's AES-GCM IV. This value is part of the AAD.
/// Every HSM can unwrap keys of both kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WrapSuite {
    /// The host supplied a 12-byte IV, drawn from the HSM's RNG.
    HostIv,
    /// The HSM generated the 12- or 16-byte IV itself, because it does not accept external IVs.
    DeviceIv,
}

impl WrapSuite {
    fn number(self) -> u8 {
        match self {
            Self::HostIv => 1,
            Self::DeviceIv => 2,
        }
    }

    fn from_number(number: u8) -> Option<Self> {
        [Self::HostIv, Self::DeviceIv].into_iter().find(|suite| suite.number() == number)
    }

    fn fits(self, sealed: &GcmCiphertext) -> bool {
        let iv = sealed.iv.len();
        let fits = match self {
            Self::HostIv => iv == HSM_IV_LENGTHS[0],
            Self::DeviceIv => HSM_IV_LENGTHS.contains(&iv),
        };
        fits && sealed.ciphertext.len() >= TAG_LEN
    }
}

/// The metadata that a wrapped key is bound to through its AAD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrapContext {
    pub lineage: [u8; 16],
    pub key: [u8; 16],
    pub version: u32,
    pub purpose: u8,
    pub algorithm: u16,
    /// The length of the plaintext key material, in bytes.
    pub length: u16,
    pub flags: u8,
}

/// Identifies the KEK that wraps a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KekRef {
    pub id: [u8; 16],
    pub epoch: u32,
}

/// A parsed wrapped key, ready for the HSM to unwrap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedBlob {
    pub suite: WrapSuite,
    pub kek: KekRef,
    /// The IV and ciphertext to pass to the HSM.
    pub sealed: GcmCiphertext,
}

/// Builds a wrapped key's AAD: `label 0x00 | blob header | key metadata`.
pub fn aad(suite: WrapSuite, kek: KekRef, context: &WrapContext) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(96);
    bytes.extend_from_slice(b"strongroom.wrap.v1\0");
    bytes.extend_from_slice(&encode_header(suite, kek));
    for id in [&context.lineage, &context.key] {
        bytes.extend_from_slice(&16u16.to_be_bytes());
        bytes.extend_from_slice(id);
    }
    bytes.extend_from_slice(&context.version.to_be_bytes());
    bytes.push(context.purpose);
    bytes.extend_from_slice(&context.algorithm.to_be_bytes());
    bytes.extend_from_slice(&context.length.to_be_bytes());
    bytes.push(context.flags);
    bytes
}

/// Encodes the HSM's output as a wrapped key blob.
pub fn assemble(
    suite: WrapSuite,
    kek: KekRef,
    sealed: &GcmCiphertext,
) -> Result<Vec<u8>, CryptoError> {
    if !suite.fits(sealed) {
        return Err(CryptoError::Malformed("the wrapped key of the HSM"));
    }
    let GcmCiphertext { iv, ciphertext } = sealed;
    let length = u16::try_from(ciphertext.len()).map_err(|_| CryptoError::TooLong {
        what: "the wrapped key",
        got: ciphertext.len(),
        max: u16::MAX.into(),
    })?;
    let mut blob = Vec::with_capacity(HEADER_LEN + 1 + iv.len() + 2 + ciphertext.len());
    blob.extend_from_slice(&encode_header(suite, kek));
    blob.push(u8::try_from(iv.len()).expect("an IV of 12 or 16 bytes"));
    blob.extend_from_slice(iv);
    blob.extend_from_slice(&length.to_be_bytes());
    blob.extend_from_slice(ciphertext);
    Ok(blob)
}

/// Parses a wrapped key blob and checks its length against the key's metadata.
pub fn parse(blob: &[u8], context: &WrapContext) -> Result<ParsedBlob, CryptographicFailure> {
    let wrapped = parse_any(blob)?;
    if wrapped.sealed.ciphertext.len() != usize::from(context.length) + TAG_LEN {
        return Err(CryptographicFailure);
    }
    Ok(wrapped)
}

/// Splits a stored key blob. Returns the wrapped key to pass to [`parse`], the length of its
/// plaintext, and the public key that follows it, which is empty for a symmetric key.
pub fn split(blob: &[u8]) -> Result<(&[u8], u16, &[u8]), CryptographicFailure> {
    let parts = || {
        let at = HEADER_LEN + 1 + usize::from(*blob.get(HEADER_LEN)?);
        let length = u16::from_be_bytes(*blob.get(at..)?.first_chunk()?);
        let (wrapped, public) = blob.split_at_checked(at + 2 + usize::from(length))?;
        Some((wrapped, length.checked_sub(TAG_LEN.try_into().ok()?)?, public))
    };
    parts().ok_or(CryptographicFailure)
}

/// Returns the KEK that wraps a blob, without authenticating the blob.
pub fn kek_of(blob: &[u8]) -> Result<KekRef, CryptographicFailure> {
    parse_any(split(blob)?.0).map(|wrapped| wrapped.kek)
}

fn parse_any(blob: &[u8]) -> Result<ParsedBlob, CryptographicFailure> {
    parts(blob).ok_or(CryptographicFailure)
}

fn parts(blob: &[u8]) -> Option<ParsedBlob> {
    let (start, rest) = blob.split_at_checked(HEADER_LEN)?;
    let suite = WrapSuite::from_number(start[3])?;
    let kek = KekRef {
        id: start[4..20].try_into().expect("sixteen bytes"),
        epoch: u32::from_be_bytes(start[20..].try_into().expect("four bytes")),
    };
    let (iv_length, rest) = rest.split_first()?;
    let (iv, rest) = rest.split_at_checked(usize::from(*iv_length))?;
    let (length, ciphertext) = rest.split_first_chunk()?;
    let sealed = GcmCiphertext { iv: iv.to_vec(), ciphertext: ciphertext.to_vec() };
    let is_valid = start == encode_header(suite, kek)
        && ciphertext.len() == usize::from(u16::from_be_bytes(*length))
        && suite.fits(&sealed);
    is_valid.then_some(ParsedBlob { suite, kek, sealed })
}

fn encode_header(suite: WrapSuite, kek: KekRef) -> [u8; HEADER_LEN] {
    let mut head = [0; HEADER_LEN];
    head[..2].copy_from_slice(MAGIC);
    head[2] = FORMAT;
    head[3] = suite.number();
    head[4..20].copy_from_slice(&kek.id);
    head[20..].copy_from_slice(&kek.epoch.to_be_bytes());
    head
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEK: KekRef = KekRef { id: [0xaa; 16], epoch: 3 };
    const CONTEXT: WrapContext = WrapContext {
        lineage: [1; 16],
        key: [2; 16],
        version: 4,
        purpose: 5,
        algorithm: 6,
        length: 2,
        flags: 7,
    };

    fn sealed(iv: usize, ciphertext: usize) -> GcmCiphertext {
        GcmCiphertext { iv: vec![0xbb; iv], ciphertext: vec![0xcc; ciphertext] }
    }

    #[test]
    fn the_blob_and_its_additional_data_do_not_change() {
        for (suite, number, iv) in
            [(WrapSuite::HostIv, 1, 12), (WrapSuite::DeviceIv, 2, 12), (WrapSuite::DeviceIv, 2, 16)]
        {
            let sealed = sealed(iv, 18);
            let blob = assemble(suite, KEK, &sealed).unwrap();
            let head = format!("4b5701{number:02x}{}00000003", "aa".repeat(16));
            let expected = format!("{head}{iv:02x}{}0012{}", "bb".repeat(iv), "cc".repeat(18));
            assert_eq!(hex::encode(&blob), expected);
            assert_eq!(parse(&blob, &CONTEXT), Ok(ParsedBlob { suite, kek: KEK, sealed }));
            assert_eq!(kek_of(&blob), Ok(KEK));
            let with_public = [&blob[..], b"public"].concat();
            assert_eq!(split(&with_public), Ok((&blob[..], 2, &b"public"[..])));
            assert!((0..blob.len()).all(|length| split(&blob[..length]).is_err()));

            let label = hex::encode("strongroom.wrap.v1");
            let ids = format!("0010{}0010{}", "01".repeat(16), "02".repeat(16));
            let expected = format!("{label}00{head}{ids}00000004050006000207");
            assert_eq!(hex::encode(aad(suite, KEK, &CONTEXT)), expected);
        }
    }

    #[test]
    fn malformed_blob_is_rejected() {
        let blob = assemble(WrapSuite::HostIv, KEK, &sealed(12, 18)).unwrap();
        for length in 0..blob.len() {
            assert!(parse(&blob[..length], &CONTEXT).is_err(), "cut to {length}");
        }
        assert!(parse(&[&blob[..], &[0]].concat(), &CONTEXT).is_err(), "one byte more");
        for (offset, field) in [(0, "magic"), (2, "format"), (3, "suite"), (24, "iv_len")] {
            let mut bad = blob.clone();
            bad[offset] ^= 1;
            assert!(parse(&bad, &CONTEXT).is_err(), "{field}");
        }
        assert!(parse(&blob, &WrapContext { length: 3, ..CONTEXT }).is_err(), "another key length");
        for (suite, iv, ciphertext) in [
            (WrapSuite::HostIv, 12, 15),
            (WrapSuite::HostIv, 12, 70_000),
            (WrapSuite::HostIv, 16, 18),
            (WrapSuite::DeviceIv, 0, 18),
            (WrapSuite::DeviceIv, 13, 18),
        ] {
            assert!(assemble(suite, KEK, &sealed(iv, ciphertext)).is_err(), "{iv}, {ciphertext}");
        }
    }
}
