//! The messages that nodes exchange about the audit log. They are encoded with postcard, so add new
//! variants at the end.

#[cfg(test)]
mod golden_tests;

use std::collections::BTreeMap;
use std::ops::Range;

use model::{SinkMove, Tally};
use model_types::NodeId;
use raft_store::LeafBatch;
use serde::{Deserialize, Serialize};

use crate::statistics::RecentRequests;

/// The first byte of an audit message, which distinguishes it from other traffic on the forwarding
/// channel between nodes.
pub const AUDIT_MESSAGE_PREFIX: u8 = 5;

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum AuditPeerRequest {
    Report,
    /// Requests this range of audit leaves. The reply may contain only the end of the range.
    Leaves(Range<u64>),
    /// Asks a member to cosign the proposed checkpoint once it has applied this Raft index.
    Cosign {
        index: u64,
    },
    /// Asks the leader to sign a checkpoint now, because a caller is waiting for one.
    Hurry {
        cosigned: bool,
    },
    /// Sends the leader this node's counts of requests that have no individual audit record.
    Tally(Tally),
    /// Reports to the leader how far this node has written each file sink.
    Written(Vec<SinkMove>),
    /// Asks the leader to contact the witnesses now, because a caller is waiting for their
    /// cosignatures.
    HurryWitnesses,
    RecentRequests,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum AuditPeerResponse {
    Done,
    Report(Report),
    /// Consecutive chunks of audit leaves, newest first.
    Leaves(Vec<LeafBatch>),
    Signature(Vec<u8>),
    RecentRequests(RecentRequests),
}

/// A member's report on its copy of the audit log and its delivery failures.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Report {
    pub(crate) missing: Vec<Range<u64>>,
    /// The index of the oldest audit record that fits on the member's disk.
    pub(crate) floor: u64,
    pub(crate) failures: DeliveryFailures,
}

/// Each member's audit log report, or `None` if the member did not respond.
pub(crate) type MemberReports = Vec<(NodeId, Option<Report>)>;

/// The latest error for each sink or witness that a node currently fails to reach.
pub(crate) type DeliveryFailures = BTreeMap<DeliveryTarget, String>;

#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub(crate) enum DeliveryTarget {
    Sink(String),
    Witness(String),
}

impl DeliveryTarget {
    pub(crate) fn failure(
        &self,
        reports: &MemberReports,
        local: &pipeline::LocalState,
    ) -> Option<String> {
        reports.iter().find_map(|(node, report)| {
            let failure = report.as_ref()?.failures.get(self)?;
            Some(format!("{}: {failure:.400}", local.node_label(*node)))
        })
    }
}
