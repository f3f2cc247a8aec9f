//! The decrypted contents of the token file. These types are serialized directly, so adding a field
//! requires a new file format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, ZeroizeOnDrop};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct TokenContents {
    pub(super) serial: [u8; 16],
    pub(super) nodes: BTreeMap<String, NodeSecrets>,
    pub(super) keks: BTreeMap<[u8; 16], StoredKek>,
}

/// A node's two private keys in PKCS#8 format.
#[derive(Clone, Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
pub(super) struct NodeSecrets {
    pub(super) enrolment: Vec<u8>,
    pub(super) identity: Vec<u8>,
}

/// The bytes of a KEK, kept on the heap so that moving map entries leaves no copies in memory.
#[derive(Clone, Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
pub(super) struct StoredKek(pub(super) Vec<u8>);
