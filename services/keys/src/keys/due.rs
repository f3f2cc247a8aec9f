//! What goes on without being asked: rotations that are due, and the end of what memory holds.

use std::time::Duration;

use model::{Key, KeyState, RotateKey, STAGING_FORMAT, SetPrimary, StageVersion, Target, view};
use model_types::{KeyId, Span, Time, Version};
use pipeline::{Error, active_epoch};
use tokio::time::Instant;

use super::Keys;
use super::change::Any;
use crate::cache;

const LOOK: Duration = Duration::from_millis(250);
const LIMIT: Duration = Duration::from_secs(5);
/// Rotations that are looked up at once.
const AT_ONCE: usize = 16;
/// How long before a scheduled rotation a key in the JWKS gets its next version. This is twice the time
/// for which verifiers may cache the set.
const STAGING_LEAD: Span = Span(10 * 60_000);
const STAGING_INTERVAL: Span = Span(30_000);
/// Upcoming rotations that are checked for published keys.
const UPCOMING_MAX: usize = 10_000;

impl Keys {
    /// Nothing is held any more once this ends.
    pub async fn keep(self) {
        let guard = cache::guard(&self.cache, &self.lane, &self.unwrapper);
        tokio::join!(guard, self.lead(), self.index.keep());
    }

    async fn lead(&self) {
        let mut staged_at = Time(0);
        loop {
            tokio::time::sleep(LOOK).await;
            if self.lane.is_leader() && self.unwrapper.can_unwrap() {
                if let Err(error) = self.make_lineage_key(Instant::now() + LIMIT).await {
                    tracing::debug!(%error, "the key of the lineage is not made yet");
                }
                while self.rotate_what_is_due().await == AT_ONCE {}
                let now = self.committable_time();
                if now.0.abs_diff(staged_at.0) >= STAGING_INTERVAL.0 {
                    staged_at = now;
                    if let Err(error) = self.stage_upcoming(now).await {
                        tracing::warn!(%error, "cannot stage the next version of a published key; retrying");
                    }
                }
            }
        }
    }

    /// The clock, but no further ahead of the log than a change may be.
    fn committable_time(&self) -> Time {
        let log_time = self.lane.replica().read(|view| view::now(view)).unwrap_or_default();
        self.lane.now().min(log_time.plus(model::MAX_JUMP))
    }

    /// Publishes the next version of the keys in a JWKS that rotate soon.
    async fn stage_upcoming(&self, now: Time) -> Result<(), Error> {
        let (replica, horizon) = (self.lane.replica(), now.plus(STAGING_LEAD));
        if replica.read(|view| view::cluster(view))?.is_none_or(|it| it.format < STAGING_FORMAT) {
            return Ok(());
        }
        for id in replica.read(|view| view::rotations_due(view, horizon, UPCOMING_MAX))? {
            let Some(key) = replica.read(|view| view::key_by_id(view, id))? else { continue };
            let is_upcoming = key.rotates_at().is_some_and(|at| at <= horizon);
            if is_upcoming && key.is_published() && self.promotable(&key)?.is_none() {
                let change = StageVersion(self.rotation(&key).await?);
                // After a conflict with another change, the next pass looks at the key again.
                if self.lane.propose_as_cluster(change, Instant::now() + LIMIT).await?.is_ok() {
                    tracing::info!(key = %id, "staged the next version");
                }
            }
        }
        Ok(())
    }

    /// The staged version that a scheduled rotation can promote instead of adding one.
    fn promotable(&self, key: &Key) -> Result<Option<Version>, Error> {
        self.lane.replica().read(|view| {
            let Some(staged) = view::staged_version(view, key)? else { return Ok(None) };
            let exposed_at = view::exposed_at(view, &view::exposures(view)?, key.id, &staged)?;
            let is_usable = staged.state == KeyState::Enabled && exposed_at.is_none();
            Ok((is_usable && key.algorithm.has_public_key()).then_some(staged.version))
        })
    }

    async fn rotation(&self, key: &Key) -> Result<RotateKey, Error> {
        let epoch = self.lane.replica().read(|view| active_epoch(view))?;
        let wrapped = self.fresh(key, &epoch).await?;
        Ok(RotateKey { target: unchanged(key), from: key.latest(), wrapped })
    }

    /// Returns how many were rotated.
    async fn rotate_what_is_due(&self) -> usize {
        let now = self.committable_time();
        let keys = self
            .lane
            .replica()
            .read(|view| view::rotations_due(view, now, AT_ONCE))
            .unwrap_or_default();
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
        let key = self.lane.replica().read(|view| view::key_by_id(view, id))?;
        let Some(key) = key.filter(|key| key.rotates_at().is_some_and(|at| at <= now)) else {
            return Ok(false);
        };
        let change = Any(match self.promotable(&key)? {
            Some(version) => SetPrimary { target: unchanged(&key), version }.into(),
            None => self.rotation(&key).await?.into(),
        });
        let outcome = self.lane.propose_as_cluster(change, Instant::now() + LIMIT).await?;
        match &outcome {
            Ok(_) => tracing::info!(key = %id, "rotated when due"),
            Err(reject) => tracing::info!(key = %id, %reject, "the due rotation was overtaken"),
        }
        Ok(outcome.is_ok())
    }
}

/// Targets the key only while it still has this revision.
fn unchanged(key: &Key) -> Target {
    Target {
        namespace: key.namespace.clone(),
        name: key.name.clone(),
        revision: Some(key.revision),
    }
}
