//! The records of an audit log witness. Its key and cosignature are stored separately, because with
//! ML-DSA they exceed the size of one record.

use merkle_log::Hash;
use model_types::Time;
use serde::{Deserialize, Serialize};

/// An external service that cosigns audit checkpoints.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Witness {
    pub name: String,
    pub url: String,
    /// The witness's public key, in the format of c2sp.org/signed-note.
    pub vkey: String,
}

/// The last checkpoint that a witness cosigned. `size` is 0 if it has cosigned none.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct WitnessCosignature {
    pub size: u64,
    /// When the witness first cosigned a checkpoint of this size.
    pub at: Time,
    pub signature: Vec<u8>,
    /// The first hashes of the Merkle consistency proof that this witness needs before it cosigns a
    /// newer checkpoint. They are computed from an audit log file, and saved here so that a witness
    /// that was offline can catch up even after that file is deleted.
    pub proof_start: Vec<Hash>,
}
