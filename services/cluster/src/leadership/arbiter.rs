//! Lets an arbiter lead only for as long as no other voter can.
//!
//! If one site and the arbiter commit an entry and that site then fails, the arbiter denies its vote
//! to the other site, whose log is shorter (Raft, section 5.4.1). It must lead until that site has
//! caught up.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::Leadership;
use crate::metrics::ARBITER_TERMS;

/// Short, because no request is served while an arbiter leads.
const HAND_OVER_INTERVAL: Duration = Duration::from_millis(20);

/// Campaigns once there has been no leader for `campaign_delay`, and hands over after winning.
pub(crate) async fn run_as_arbiter(leadership: Leadership, campaign_delay: Duration) {
    let replica = &leadership.handles.replica;
    let mut leader = leadership.watch();
    loop {
        replica.set_may_campaign(false);
        let has_leader = leader.borrow_and_update().is_some();
        if leadership.is_leader() {
            hand_over(&leadership).await;
        } else if !has_leader {
            if let Ok(Ok(())) = timeout(campaign_delay, leader.changed()).await {
                continue;
            }
            replica.set_may_campaign(true);
        }
        if leader.changed().await.is_err() {
            return;
        }
    }
}

async fn hand_over(leadership: &Leadership) {
    ARBITER_TERMS.inc();
    tracing::warn!("this arbiter leads until another voter has caught up");
    while leadership.is_leader() {
        let mut candidates = leadership.candidates();
        // Polling the voters of the lost site would take a whole timeout.
        candidates.retain(|candidate| candidate.matched > 0);
        // Even a voter with a failed HSM is a better leader, because it serves revocations.
        if let Some(node) = leadership.choose(candidates, |_, status| status.is_some()).await {
            leadership.hand_over_to(node).await;
        }
        sleep(HAND_OVER_INTERVAL).await;
    }
}
