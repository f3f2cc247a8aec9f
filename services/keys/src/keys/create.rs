//! A new key: made, wrapped in the slot, then proposed.

use std::collections::BTreeMap;

use model::{CreateKey, CreateKeyWith, LifePatch, Reject, Traits, Wrapped};
use model_types::{Algorithm, KeyId, KeyName, Label, Namespace, Purpose, Span, Version};
use pipeline::{ChangeKeys, Changed, Error, Invocation, Sight, TRIES, active_epoch};
use serde::{Deserialize, Serialize};
use wrapping::Bound;

use super::{Keys, SeenKey, check};

/// A key that is to be made.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NewKey {
    pub name: KeyName,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub description: String,
    pub labels: BTreeMap<Label, Label>,
    pub rotation_period: Option<Span>,
    pub traits: Traits,
    pub deletion_protection: bool,
    #[serde(default, skip_serializing_if = "LifePatch::is_empty")]
    pub life: LifePatch,
}

impl NewKey {
    /// With nothing but what every key has.
    pub fn plain(name: KeyName, algorithm: Algorithm, purpose: Purpose) -> Self {
        let (description, labels, rotation_period, traits, life) = Default::default();
        let deletion_protection = false;
        Self {
            name,
            algorithm,
            purpose,
            description,
            labels,
            rotation_period,
            traits,
            deletion_protection,
            life,
        }
    }
}

impl Keys {
    pub async fn create_key(
        &self,
        invocation: &Invocation,
        new: &NewKey,
    ) -> Result<Changed<SeenKey>, Error> {
        check::description(&new.description)?;
        check::labels(new.labels.len())?;
        check::purpose(new.algorithm, new.purpose)?;
        let look = |sight: &Sight<'_>| {
            check::rotation(sight, new.rotation_period, &new.life)?;
            check::draft(sight, new.algorithm)?;
            active_epoch(sight)
        };
        let mut last = None;
        for _ in 0..TRIES {
            let (permit, epoch) =
                self.lane.facts_to_commit::<ChangeKeys, _>(invocation, look).await?;
            let id = KeyId(self.lane.seams().id()?);
            let is_made = !invocation.dry_run && !new.traits.is_imported();
            let key = self.made(&invocation.namespace, id, new, &epoch, is_made).await?;
            // What an older format knows is said as it knows it.
            let proposed = if new.life.is_empty() {
                self.lane.propose(invocation, permit, key).await?
            } else {
                self.lane.propose(invocation, permit, CreateKeyWith { key, life: new.life }).await?
            };
            match proposed {
                Ok(done) => return self.changed_key(done),
                // A new epoch was activated meanwhile: wrap again.
                Err(reject @ Reject::StaleEpoch { .. }) => last = Some(reject),
                Err(reject) => return Err(reject.into()),
            }
        }
        Err(last.map_or(Error::OutcomeUnknown, Error::from))
    }

    pub(super) async fn made(
        &self,
        namespace: &Namespace,
        id: KeyId,
        new: &NewKey,
        epoch: &model::KekEpoch,
        has_material: bool,
    ) -> Result<CreateKey, Error> {
        let NewKey { algorithm, purpose, traits, rotation_period, deletion_protection, .. } = *new;
        let wrapped = if has_material {
            let (lineage, version) = (self.lane.lineage(), Version::FIRST);
            let bound = Bound { lineage, key: id, version, algorithm, purpose, traits };
            self.unwrapper.make(epoch, &bound).await?
        } else {
            Wrapped { epoch: epoch.epoch, blob: Vec::new() }
        };
        Ok(CreateKey {
            namespace: namespace.clone(),
            name: new.name.clone(),
            id,
            algorithm,
            purpose,
            description: new.description.clone(),
            labels: new.labels.clone(),
            rotation_period,
            traits,
            deletion_protection,
            wrapped,
        })
    }
}
