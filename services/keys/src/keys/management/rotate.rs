//! Adds a key version, which either becomes primary immediately or is staged for later promotion.

use model::{KekEpoch, Key, KeyChange, RotateKey, StageVersion, Wrapped};
use model_types::KeyName;
use pipeline::{ChangeKeys, Changed, Error, Invocation, Sight, active_epoch};
use wrapping::Bound;

use super::change::{Any, handle_rejection, read, target};
use crate::keys::{Keys, SeenKey, named};

impl Keys {
    pub async fn rotate_key(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
    ) -> Result<Changed<SeenKey>, Error> {
        self.add_version(invocation, name, KeyChange::from).await
    }

    /// Adds a version that is published but not yet primary.
    pub async fn stage_version(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
    ) -> Result<Changed<SeenKey>, Error> {
        self.add_version(invocation, name, |rotation| StageVersion(rotation).into()).await
    }

    async fn add_version(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        change: fn(RotateKey) -> KeyChange,
    ) -> Result<Changed<SeenKey>, Error> {
        let look = |sight: &Sight<'_>| Ok((named(sight, name)?, active_epoch(sight)?));
        let (permit, (key, epoch)) =
            self.requests.decide_change::<ChangeKeys, _>(invocation, look).await?;
        let wrapped = if invocation.dry_run || key.traits.is_imported() {
            Wrapped { epoch: epoch.epoch, blob: Vec::new() }
        } else {
            self.fresh(&key, &epoch).await?
        };
        let rotation = RotateKey { target: target(invocation, name), from: key.latest(), wrapped };
        match self.requests.propose(invocation, permit, Any(change(rotation))).await? {
            Ok(done) => self.changed_key(read(done)?),
            Err(reject) => Err(handle_rejection(invocation, reject)),
        }
    }

    /// Generates and wraps the material for the key's next version.
    pub(crate) async fn fresh(&self, key: &Key, epoch: &KekEpoch) -> Result<Wrapped, Error> {
        let bound = Bound::of(self.local.lineage(), key, key.latest().next());
        self.unwrapper.make(epoch, &bound).await
    }
}
