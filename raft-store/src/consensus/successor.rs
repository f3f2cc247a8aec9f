//! Remembers the target of a leadership transfer.
//!
//! A vote request flagged as a transfer is granted even during the leader's lease. openraft trusts
//! that flag, so this module checks that the leader really chose the candidate.

use std::time::Duration;

use openraft::raft::TransferLeaderRequest;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::types::{TypeConfig, Vote};

/// The first version of the cluster's state format in which voters verify leadership transfers. A
/// vote request flagged as a transfer then bypasses the leader's lease only if the leader chose
/// that candidate.
pub(crate) const TRANSFER_CHECK_FORMAT: u16 = 4;
/// How long a voter waits for the leader's transfer announcement, which can arrive after the
/// target's vote request.
const ANNOUNCEMENT_WAIT: Duration = Duration::from_millis(100);

/// Holds the vote that the target of a leadership transfer is expected to request.
#[derive(Debug, Default)]
pub(crate) struct TransferTarget(watch::Sender<Option<Vote>>);

impl TransferTarget {
    /// Records the target of a leadership transfer. `request` must come from the current leader.
    pub(crate) fn record(&self, request: &TransferLeaderRequest<TypeConfig>) {
        let term = request.from_leader().leader_id().term + 1;
        self.0.send_replace(Some(Vote::new(term, *request.to_node_id())));
    }

    pub(crate) async fn matches(&self, candidate: &Vote) -> bool {
        let mut target = self.0.subscribe();
        timeout(ANNOUNCEMENT_WAIT, target.wait_for(|target| target.as_ref() == Some(candidate)))
            .await
            .is_ok()
    }
}
