//! Remembers the target of a leadership transfer.
//!
//! A vote request flagged as a transfer is granted even during the leader's lease. openraft trusts
//! that claim, so this module checks that the leader really chose the candidate.

use std::time::Duration;

use openraft::raft::TransferLeaderRequest;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::types::{TypeConfig, Vote};

/// How long a voter waits for the leader's transfer announcement, which can arrive after the
/// target's vote request.
const ANNOUNCEMENT_WAIT: Duration = Duration::from_millis(100);

/// Holds the vote of the leader that last announced a transfer, and the vote that its target is
/// expected to request.
#[derive(Debug, Default)]
pub(crate) struct TransferTarget(watch::Sender<Option<(Vote, Vote)>>);

impl TransferTarget {
    /// Records the target of a leadership transfer. `request` must come from the current leader.
    pub(crate) fn record(&self, request: &TransferLeaderRequest<TypeConfig>) {
        let leader = *request.from_leader();
        let target = Vote::new(leader.leader_id().term + 1, *request.to_node_id());
        self.0.send_replace(Some((leader, target)));
    }

    /// Returns the vote of the leader that announced a transfer to `candidate`, if one did.
    pub(crate) async fn announced_by(&self, candidate: &Vote) -> Option<Vote> {
        let mut transfers = self.0.subscribe();
        let announced =
            transfers.wait_for(|transfer| transfer.is_some_and(|(_, target)| target == *candidate));
        let transfer = *timeout(ANNOUNCEMENT_WAIT, announced).await.ok()?.ok()?;
        transfer.map(|(leader, _)| leader)
    }
}
