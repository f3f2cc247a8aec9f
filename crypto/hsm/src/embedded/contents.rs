//! The decrypted contents of the token file. They are stored as they are here: a new field needs a
//! new format of the file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, ZeroizeOnDrop};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Contents {
    pub(super) serial: [u8; 16],
    pub(super) nodes: BTreeMap<String, NodeSecrets>,
    pub(super) keks: BTreeMap<[u8; 16], Kek>,
}

/// PKCS#8 of both private keys.
#[derive(Clone, Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
pub(super) struct NodeSecrets {
    pub(super) enrolment: Vec<u8>,
    pub(super) identity: Vec<u8>,
}

/// On the heap, so that a map that moves its entries leaves no copies behind.
#[derive(Clone, Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
pub(super) struct Kek(pub(super) Vec<u8>);
