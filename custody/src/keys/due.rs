//! What goes on without being asked: rotations that are due, and the end of what memory holds.

use std::time::Duration;

use decision::{Error, active_epoch};
use domain::{RotateKey, Target, view};
use terms::{KeyId, Time};
use tokio::time::Instant;

use super::Keys;
use crate::cache;

const LOOK: Duration = Duration::from_millis(250);
const LIMIT: Duration = Duration::from_secs(5);
/// Rotations that are looked up at once.
const AT_ONCE: usize = 16;

impl Keys {
    /// Nothing is held any more once this ends.
    pub async fn keep(self) {
        let guard = cache::guard(&self.cache, &self.lane, &self.unwrapper);
        tokio::join!(guard, self.lead(), self.index.keep());
    }

    async fn lead(&self) {
        loop {
            tokio::time::sleep(LOOK).await;
            if self.lane.is_leader() && self.unwrapper.can_unwrap() {
                if let Err(error) = self.make_lineage_key(Instant::now() + LIMIT).await {
                    tracing::debug!(%error, "the key of the lineage is not made yet");
                }
                while self.rotate_what_is_due().await == AT_ONCE {}
            }
        }
    }

    /// Returns how many were rotated.
    async fn rotate_what_is_due(&self) -> usize {
        let found = self.lane.replica().read(|view| {
            let now = self.lane.now().min(view::now(view)?.plus(domain::MAX_JUMP));
            Ok::<_, Error>((now, view::rotations_due(view, now, AT_ONCE)?))
        });
        let (now, keys) = found.unwrap_or_default();
        let mut rotated = 0;
        for key in keys {
            match self.rotate_due(key, now).await {
                Ok(is_done) => rotated += usize::from(is_done),
                Err(error) => {
                    tracing::warn!(%key, %error, "a due rotation failed; it is tried again");
                }
            }
        }
        rotated
    }

    /// Once for each due time: the change names the revision that was due, whichever leader proposes it.
    async fn rotate_due(&self, id: KeyId, now: Time) -> Result<bool, Error> {
        let (key, epoch) = self
            .lane
            .replica()
            .read(|view| Ok::<_, Error>((view::key_by_id(view, id)?, active_epoch(view)?)))?;
        let Some(key) = key.filter(|key| key.rotates_at().is_some_and(|at| at <= now)) else {
            return Ok(false);
        };
        let wrapped = self.fresh(&key, &epoch).await?;
        let (from, revision) = (key.latest(), Some(key.revision));
        let target = Target { namespace: key.namespace, name: key.name, revision };
        let change = RotateKey { target, from, wrapped };
        let outcome = self.lane.propose_as_cluster(change, Instant::now() + LIMIT).await?;
        match &outcome {
            Ok(_) => tracing::info!(key = %id, "rotated when due"),
            Err(reject) => tracing::info!(key = %id, %reject, "the due rotation was overtaken"),
        }
        Ok(outcome.is_ok())
    }
}
