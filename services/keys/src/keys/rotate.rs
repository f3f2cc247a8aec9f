//! A new version of a key, which becomes primary at once or is staged.

use model::{KekEpoch, Key, KeyChange, RotateKey, StageVersion, Wrapped};
use model_types::KeyName;
use pipeline::{ChangeKeys, Changed, Error, Invocation, Sight, TRIES, active_epoch};
use wrapping::Bound;

use super::change::{Any, again, read, target};
use super::{Keys, SeenKey, named};

impl Keys {
    pub async fn rotate_key(
        &self,
        invocation: &Invocation,
        name: &KeyName,
    ) -> Result<Changed<SeenKey>, Error> {
        self.add_version(invocation, name, KeyChange::from).await
    }

    /// Adds a version that is published but not yet primary.
    pub async fn stage_version(
        &self,
        invocation: &Invocation,
        name: &KeyName,
    ) -> Result<Changed<SeenKey>, Error> {
        self.add_version(invocation, name, |rotation| StageVersion(rotation).into()).await
    }

    async fn add_version(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        change: fn(RotateKey) -> KeyChange,
    ) -> Result<Changed<SeenKey>, Error> {
        let (mut last, mut revision) = (Error::OutcomeUnknown, invocation.precondition.first());
        let look = |sight: &Sight<'_>| Ok((named(sight, name)?, active_epoch(sight)?));
        for _ in 0..TRIES {
            let (permit, (key, epoch)) =
                self.lane.facts_to_commit::<ChangeKeys, _>(invocation, look).await?;
            let wrapped = if invocation.dry_run || key.traits.is_imported() {
                Wrapped { epoch: epoch.epoch, blob: Vec::new() }
            } else {
                self.fresh(&key, &epoch).await?
            };
            let rotation = RotateKey {
                target: target(invocation, name, revision),
                from: key.latest(),
                wrapped,
            };
            match self.lane.propose(invocation, permit, Any(change(rotation))).await? {
                Ok(done) => return self.changed_key(read(done)?),
                Err(reject) => last = again(invocation, reject, &mut revision)?,
            }
        }
        Err(last)
    }

    /// Wrapped bytes for the version after the latest one.
    pub(super) async fn fresh(&self, key: &Key, epoch: &KekEpoch) -> Result<Wrapped, Error> {
        let bound = Bound::of(self.lane.lineage(), key, key.latest().next());
        self.unwrapper.make(epoch, &bound).await
    }
}
