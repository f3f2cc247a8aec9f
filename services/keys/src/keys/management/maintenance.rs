//! Background tasks: scheduled key rotation, and maintenance of the key cache and the list index.

use std::time::Duration;

use model::{Key, KeyState, RotateKey, SetPrimary, StageVersion, view};
use model_types::{KeyId, Span, Time, Version};
use pipeline::{Error, ScheduledRotation, active_epoch};
use tokio::time::Instant;

use super::change::at_revision;
use crate::cache;
use crate::keys::KeyService;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How many due rotations are read from the state at a time.
const ROTATION_BATCH_SIZE: usize = 16;
/// How long before a scheduled rotation a key that is listed in the JWKS gets its next version
/// published there. It is twice the JWKS cache lifetime, so that verifiers know the new public key
/// before it is used.
const STAGING_LEAD: Span = Span(10 * 60_000);
const STAGING_INTERVAL: Span = Span(30_000);
/// How many upcoming rotations are scanned for keys that are published in a JWKS.
const UPCOMING_MAX: usize = 10_000;

impl KeyService {
    /// Runs the key service's background tasks. Dropping the future wipes the cache of unwrapped
    /// keys.
    pub async fn run_maintenance(self) {
        let eviction = cache::run_eviction(&self.cache, &self.local, &self.unwrapper);
        tokio::join!(eviction, self.run_rotations(), self.index.run_updates());
    }

    async fn run_rotations(&self) {
        let mut staged_at = Time(0);
        loop {
            pipeline::next_poll(POLL_INTERVAL).await;
            if self.local.is_leader() && self.unwrapper.can_unwrap() {
                if let Err(error) = self.ensure_lineage_key(Instant::now() + COMMIT_TIMEOUT).await {
                    tracing::debug!(%error, "cannot create the lineage key yet");
                }
                while self.rotate_due_keys().await == ROTATION_BATCH_SIZE {}
                let now = self.local.committable_time();
                if now.0.abs_diff(staged_at.0) >= STAGING_INTERVAL.0 {
                    staged_at = now;
                    if let Err(error) = self.stage_upcoming(now).await {
                        tracing::warn!(%error, "cannot stage the next version of a published key; retrying");
                    }
                }
            }
        }
    }

    /// Adds the next version of each published key that rotates soon, so that it appears in the
    /// JWKS before it signs.
    async fn stage_upcoming(&self, now: Time) -> Result<(), Error> {
        let local = &self.local;
        let horizon = now.plus(STAGING_LEAD);
        for id in local.read(|view| view::rotations_due(view, horizon, UPCOMING_MAX))? {
            let Some(key) = local.read(|view| view::key_by_id(view, id))? else { continue };
            let is_upcoming = key.rotates_at().is_some_and(|at| at <= horizon);
            if is_upcoming && key.is_published() && self.promotable(&key)?.is_none() {
                let change = ScheduledRotation::Stage(StageVersion(self.rotation(&key).await?));
                // If creating the key's next version conflicts with a concurrent change, the next
                // maintenance run tries again.
                if self.system.propose_once(change, Instant::now() + COMMIT_TIMEOUT).await?.is_ok()
                {
                    tracing::info!(key = %id, "staged the next version");
                }
            }
        }
        Ok(())
    }

    /// Returns the key version that was created ahead of a scheduled rotation, if there is one and
    /// it is still usable. The rotation then makes it the primary version instead of generating
    /// another.
    fn promotable(&self, key: &Key) -> Result<Option<Version>, Error> {
        self.local.read(|view| {
            let Some(staged) = view::staged_version(view, key)? else { return Ok(None) };
            let exposed_at = view::exposed_at(view, &view::exposures(view)?, key.id, &staged)?;
            let is_usable = staged.state == KeyState::Enabled && exposed_at.is_none();
            Ok((is_usable && key.algorithm.has_public_key()).then_some(staged.version))
        })
    }

    async fn rotation(&self, key: &Key) -> Result<RotateKey, Error> {
        let epoch = self.local.read(|view| active_epoch(view))?;
        let wrapped = self.generate_next_version(key, &epoch).await?;
        Ok(RotateKey { target: at_revision(key), from: key.latest(), wrapped })
    }

    /// Rotates one batch of keys that are due, and returns how many were rotated.
    async fn rotate_due_keys(&self) -> usize {
        let now = self.local.committable_time();
        let keys = self
            .local
            .read(|view| view::rotations_due(view, now, ROTATION_BATCH_SIZE))
            .unwrap_or_default();
        let mut rotated = 0;
        for key in keys {
            match self.rotate_due(key, now).await {
                Ok(is_done) => rotated += usize::from(is_done),
                Err(error) => {
                    tracing::warn!(%key, %error, "a scheduled rotation failed; retrying");
                }
            }
        }
        rotated
    }

    /// Rotates a key if it is due. The change expects the key's current revision, so two leaders
    /// cannot both rotate it.
    async fn rotate_due(&self, id: KeyId, now: Time) -> Result<bool, Error> {
        let key = self.local.read(|view| view::key_by_id(view, id))?;
        let Some(key) = key.filter(|key| key.rotates_at().is_some_and(|at| at <= now)) else {
            return Ok(false);
        };
        let change = match self.promotable(&key)? {
            Some(version) => {
                ScheduledRotation::Promote(SetPrimary { target: at_revision(&key), version })
            }
            None => ScheduledRotation::Rotate(self.rotation(&key).await?),
        };
        let outcome = self.system.propose_once(change, Instant::now() + COMMIT_TIMEOUT).await?;
        match &outcome {
            Ok(_) => tracing::info!(key = %id, "rotated the key on schedule"),
            Err(reject) => {
                tracing::info!(key = %id, %reject, "skipped a scheduled rotation because of a concurrent change");
            }
        }
        Ok(outcome.is_ok())
    }
}
