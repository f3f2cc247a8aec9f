//! Takes the shared signing token away from nodes, and gives it back.

use super::{Injection, RESTART_TIMEOUT};
use crate::run::RunError;
use crate::run::poller::Poller;

const RELAYED_SIGNATURES: &str = r#"strongroom_linked_signatures_total{outcome="relayed"}"#;
const TOKEN_IS_HEALTHY: &str = "strongroom_signing_token_healthy{";

impl Injection<'_> {
    pub(super) async fn take_signing_token(&mut self) -> Result<(), RunError> {
        let token = self.run.cluster.signing_token().expect("checked before");
        let relayed_before = self.count_relayed_signatures().await;
        self.nodes().try_for_each(|node| token.take_away(&node.name))?;
        self.hold().await;
        let relayed = self.count_relayed_signatures().await.saturating_sub(relayed_before);
        self.nodes().try_for_each(|node| token.give_back(&node.name))?;
        self.run.observations().relayed_signatures += relayed;
        if relayed > 0 {
            self.observe(format!("other members made {relayed} signatures"));
        }
        // Another fault may be the cause, so the final signatures decide.
        if let Err(error) = self.await_signing_token().await {
            self.observe(error.to_string());
        }
        Ok(())
    }

    async fn count_relayed_signatures(&self) -> u64 {
        let mut total = 0;
        for node in self.nodes() {
            total += node.counter(RELAYED_SIGNATURES).await.unwrap_or(0);
        }
        total
    }

    /// Waits until the targets have opened the token again. An arbiter has none.
    async fn await_signing_token(&self) -> Result<(), RunError> {
        let cluster = &self.run.cluster;
        let poller = Poller::new(RESTART_TIMEOUT);
        for (index, node) in cluster.nodes.iter().enumerate().take(cluster.shape.kek_holders()) {
            while self.targets.contains(&index) && node.counter(TOKEN_IS_HEALTHY).await != Some(1) {
                poller.retry(format!("{} has not opened the signing token", node.name)).await?;
            }
        }
        Ok(())
    }
}
