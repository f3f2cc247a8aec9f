//! What members ask one another about the audit log. Postcard: new variants come last.

use std::ops::Range;

use domain::Counted;
use raft_store::Stretch;
use serde::{Deserialize, Serialize};

/// The first byte of a request on the forward lane that is one of these.
pub const LEDGER_PREFIX: u8 = 5;

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Message {
    Report,
    /// The last of these leaves.
    Leaves(Range<u64>),
    /// Sign the checkpoint that is offered once you have applied this index.
    Cosign {
        index: u64,
    },
    /// To the leader: somebody waits for a checkpoint.
    Hurry {
        cosigned: bool,
    },
    /// To the leader: what the sender has counted.
    Tally {
        strangers: Vec<(String, u64)>,
        callers: Vec<Counted>,
    },
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Reply {
    Done,
    Report(Report),
    /// Newest first.
    Leaves(Vec<Stretch>),
    Signature(Vec<u8>),
}

/// What a member says of its copy.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Report {
    pub(crate) missing: Vec<Range<u64>>,
    /// It has no room for the leaves below this.
    pub(crate) floor: u64,
}
