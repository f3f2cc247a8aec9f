//! Keeps a new KEK from becoming active before the leader has imported it.
//!
//! A majority of the voters activates a KEK, and that majority need not include the leader. The
//! leader would then reject cryptographic operations until its own import had finished, so it
//! commits the other members' acknowledgements only after its own.

use std::time::Duration;

use hsm::Slot;
use model::{EpochState, KekEpoch, view};
use model_types::{Epoch, NodeId, Span, Time};
use pipeline::Error;
use tokio::time::Instant;

use crate::handles::Handles;
use crate::peer::client::LEADER_RPC_TIMEOUT;

/// How long a new KEK waits for the leader. The wait is limited because a rotation can be urgent,
/// for example when the old KEK is in an HSM that was stolen.
const LEADER_IMPORT_TIMEOUT: Span = Span(15_000);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Runs on the leader, and delays a follower's acknowledgement of `epoch` while the leader is still
/// importing that KEK. Returns an error after half of the follower's RPC timeout, and the follower
/// then sends its acknowledgement again.
pub(crate) async fn await_leader_import(
    handles: &Handles,
    slot: &Slot,
    epoch: Epoch,
) -> Result<(), Error> {
    let local = &handles.local;
    let deadline = Instant::now() + LEADER_RPC_TIMEOUT / 2;
    while local.is_leader() && slot.health().borrow().is_healthy() {
        let stored = local.read(|view| view::epoch(view, epoch))?;
        if !stored.is_some_and(|stored| is_import_pending(&stored, local.node_id(), local.now())) {
            break;
        }
        if Instant::now() >= deadline {
            return Err(Error::WrongState("the leader is still importing the new KEK".into()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Returns whether the activation of this epoch should still wait for the leader.
fn is_import_pending(epoch: &KekEpoch, leader: NodeId, now: Time) -> bool {
    epoch.state == EpochState::Distributing
        && epoch.shares.contains_key(&leader)
        && !epoch.acknowledged.contains(&leader)
        // The difference is absolute, so that a clock that was set back does not extend the wait.
        && now.0.abs_diff(epoch.made_at.0) < LEADER_IMPORT_TIMEOUT.0
}

#[cfg(test)]
mod tests {
    use model_types::KekId;

    use super::*;

    const LEADER: NodeId = NodeId(1);
    const MADE_AT: u64 = 100_000;

    fn distributing() -> KekEpoch {
        KekEpoch {
            epoch: Epoch(2),
            kek: KekId([2; 16]),
            state: EpochState::Distributing,
            shares: [LEADER, NodeId(2)].map(|node| (node, vec![1])).into(),
            canary: vec![2],
            acknowledged: [NodeId(2)].into(),
            forgotten: [].into(),
            made_by: LEADER,
            made_at: Time(MADE_AT),
        }
    }

    #[test]
    fn only_a_leader_that_can_still_import_the_kek_is_awaited() {
        let now = Time(MADE_AT);
        assert!(is_import_pending(&distributing(), LEADER, now));
        let imported = KekEpoch { acknowledged: [LEADER].into(), ..distributing() };
        let without_share = KekEpoch { shares: [(NodeId(2), vec![1])].into(), ..distributing() };
        let active = KekEpoch { state: EpochState::Active, ..distributing() };
        for epoch in [imported, without_share, active] {
            assert!(!is_import_pending(&epoch, LEADER, now), "{epoch:?}");
        }
    }

    #[test]
    fn the_wait_ends_whichever_way_the_clock_moves() {
        let is_pending = |now| is_import_pending(&distributing(), LEADER, Time(now));
        let limit = LEADER_IMPORT_TIMEOUT.0;
        assert!(is_pending(MADE_AT + limit - 1) && is_pending(MADE_AT - limit + 1));
        assert!(!is_pending(MADE_AT + limit) && !is_pending(MADE_AT - limit));
    }
}
