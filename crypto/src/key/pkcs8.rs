//! Encodes and parses the PKCS#8 container for private keys (RFC 5958).

use model_types::Algorithm;
use zeroize::Zeroizing;

use super::identifier;
use crate::encoding::der::{self, OCTET_STRING, Reader, SEQUENCE};

pub(super) fn pkcs8(algorithm: Algorithm, private: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let identifier = der::sequence(&[&identifier(algorithm)?]);
    let private = Zeroizing::new(der::element(OCTET_STRING, &[private]));
    Some(der::sequence(&[&der::unsigned(&[0]), &identifier, &private]).into())
}

pub(super) struct Pkcs8<'a> {
    pub(super) private: &'a [u8],
    pub(super) public: Option<&'a [u8]>,
}

impl<'a> Pkcs8<'a> {
    pub(super) fn parse(algorithm: Algorithm, bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::from_sequence(bytes)?;
        let version = reader.unsigned()?;
        if reader.take(SEQUENCE)? != identifier(algorithm)? {
            return None;
        }
        let private = reader.take(OCTET_STRING)?;
        let _attributes = reader.take(der::constructed(0));
        let public = match (version, reader.take(der::primitive(1))) {
            ([] | [1], None) => None,
            ([1], Some([0, public @ ..])) => Some(public),
            _ => return None,
        };
        reader.is_empty().then_some(Self { private, public })
    }
}
