//! What members ask one another about the audit log. Postcard: new variants come last.

#[cfg(test)]
mod golden_tests;

use std::collections::BTreeMap;
use std::ops::Range;

use model::{SinkMove, Tally};
use model_types::NodeId;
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
    Tally(Tally),
    /// To the leader: how far the sender has written the files of sinks.
    Written(Vec<SinkMove>),
    /// To the leader: somebody waits for the witnesses.
    HurryWitnesses,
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
    pub(crate) failures: Failures,
}

/// Of all members; `None` for one that does not answer.
pub(crate) type Reports = Vec<(NodeId, Option<Report>)>;

/// Why the last attempt of a node to reach each of these failed.
pub(crate) type Failures = BTreeMap<Outside, String>;

#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub(crate) enum Outside {
    Sink(String),
    Witness(String),
}

impl Outside {
    pub(crate) fn failure(&self, reports: &Reports) -> Option<String> {
        reports.iter().find_map(|(node, report)| {
            Some(format!("node {node}: {:.400}", report.as_ref()?.failures.get(self)?))
        })
    }
}
