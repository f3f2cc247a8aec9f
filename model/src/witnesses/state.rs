//! The two records of a witness. An ML-DSA key and its signature do not fit into one.

use merkle_log::Hash;
use model_types::Time;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Witness {
    pub name: String,
    pub url: String,
    /// Its public key, as c2sp.org/signed-note writes it.
    pub vkey: String,
}

/// The last checkpoint that a witness cosigned; of size 0 before the first.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Witnessed {
    pub size: u64,
    /// When it reached this size.
    pub at: Time,
    pub signature: Vec<u8>,
    /// The hashes within its segment with which every proof from this size begins. With them a witness that
    /// was away can go on after that segment was pruned.
    pub proof_start: Vec<Hash>,
}
