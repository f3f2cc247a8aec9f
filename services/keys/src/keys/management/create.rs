//! Creates a key: generates its material, wraps it in the HSM, and commits it.

use std::collections::BTreeMap;

use model::{CreateKey, CreateKeyWith, LifePatch, Traits, Wrapped};
use model_types::{Algorithm, KeyId, KeyName, Label, Namespace, Purpose, Span, Version};
use pipeline::{ChangeKeys, Changed, Error, Invocation, Sight, active_epoch};
use serde::{Deserialize, Serialize};
use wrapping::Bound;

use super::change::handle_rejection;
use crate::keys::{Keys, SeenKey, check};

/// The parameters of a key to create.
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
    /// Parameters with defaults for everything but the name, algorithm and purpose.
    pub fn plain(name: KeyName, algorithm: Algorithm, purpose: Purpose) -> Self {
        let deletion_protection = false;
        Self {
            name,
            algorithm,
            purpose,
            description: String::new(),
            labels: BTreeMap::new(),
            rotation_period: None,
            traits: Traits::default(),
            deletion_protection,
            life: LifePatch::default(),
        }
    }
}

impl Keys {
    pub async fn create_key(
        &self,
        invocation: &mut Invocation,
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
        let (permit, epoch) =
            self.requests.decide_change::<ChangeKeys, _>(invocation, look).await?;
        let id = KeyId(self.local.seams().id()?);
        let is_made = !invocation.dry_run && !new.traits.is_imported();
        let key = self.made(&invocation.namespace, id, new, &epoch, is_made).await?;
        // Use the older command where possible, so that this also works before the state format is
        // upgraded.
        let proposed = if new.life.is_empty() {
            self.requests.propose(invocation, permit, key).await?
        } else {
            self.requests.propose(invocation, permit, CreateKeyWith { key, life: new.life }).await?
        };
        match proposed {
            Ok(done) => self.changed_key(done),
            Err(reject) => Err(handle_rejection(invocation, reject)),
        }
    }

    pub(crate) async fn made(
        &self,
        namespace: &Namespace,
        id: KeyId,
        new: &NewKey,
        epoch: &model::KekEpoch,
        has_material: bool,
    ) -> Result<CreateKey, Error> {
        let NewKey { algorithm, purpose, traits, rotation_period, deletion_protection, .. } = *new;
        let wrapped = if has_material {
            let (lineage, version) = (self.local.lineage(), Version::FIRST);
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
