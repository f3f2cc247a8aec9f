//! Lets an arbiter lead only for as long as no other voter can.
//!
//! If one site and the arbiter commit an entry and that site then fails, the arbiter denies its vote
//! to the other site, whose log is shorter (Raft, section 5.4.1). It must lead until that site has
//! caught up.

use std::time::Duration;

use tokio::time::timeout;

use super::Leadership;
use crate::metrics::ARBITER_TERMS;

/// Campaigns once there has been no leader for `campaign_delay`, and hands over after winning.
pub(crate) async fn run_as_arbiter(leadership: Leadership, campaign_delay: Duration) {
    let replica = &leadership.handles.replica;
    let mut leader = leadership.watch();
    loop {
        replica.set_may_campaign(false);
        let has_leader = leader.borrow_and_update().is_some();
        if leadership.is_leader() {
            ARBITER_TERMS.inc();
            tracing::warn!("this arbiter leads until another voter has caught up");
            leadership.hand_over_at_once().await;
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
