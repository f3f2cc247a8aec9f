//! Adds a key version, which either becomes primary immediately or is staged for later promotion.

use model::{KekEpoch, Key, KeyChange, RotateKey, RotateOnDemand, StageVersion, WrappedMaterial};
use model_types::KeyName;
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, RequestContext, active_epoch,
};
use wrapping::KeyBinding;

use super::change::{AnyKeyChange, target, typed_response};
use crate::keys::{KeyDetails, KeyService, load_key};

impl KeyService {
    /// Adds a key version and makes it the primary version.
    pub async fn rotate_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        self.add_version(request, name, KeyChange::from).await
    }

    /// Like [`Self::rotate_key`], but does not postpone the next automatic rotation.
    pub async fn rotate_on_demand(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        self.add_version(request, name, |rotation| RotateOnDemand(rotation).into()).await
    }

    /// Adds a key version without making it the primary version, so that verifiers can fetch its
    /// public key before it is used.
    pub async fn stage_version(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        self.add_version(request, name, |rotation| StageVersion(rotation).into()).await
    }

    async fn add_version(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        change: fn(RotateKey) -> KeyChange,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let read =
            |authz: &AuthorizationContext<'_>| Ok((load_key(authz, name)?, active_epoch(authz)?));
        let (permit, (key, epoch)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let wrapped = if request.dry_run || !key.may_generate_versions() {
            WrappedMaterial { epoch: epoch.epoch, blob: Vec::new() }
        } else {
            // Another change to the key can conflict with this one during the generation of an RSA
            // key. The retry would then conflict too, unless it reuses the material.
            let purpose = (key.id, key.latest(), epoch.epoch);
            let saved = request.progress.take_saved_work::<(_, WrappedMaterial)>();
            let wrapped = match saved.filter(|(saved_for, _)| purpose.eq(saved_for)) {
                Some((_, wrapped)) => wrapped,
                None => self.generate_next_version(&key, &epoch).await?,
            };
            request.progress.save_work((purpose, wrapped.clone()));
            wrapped
        };
        let rotation = RotateKey { target: target(request, name), from: key.latest(), wrapped };
        match self.requests.propose(request, permit, AnyKeyChange(change(rotation))).await? {
            Ok(response) => self.changed_key(typed_response(response)?),
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }

    /// Generates and wraps the material for the key's next version.
    pub(crate) async fn generate_next_version(
        &self,
        key: &Key,
        epoch: &KekEpoch,
    ) -> Result<WrappedMaterial, Error> {
        let binding = KeyBinding::for_version(self.local.lineage(), key, key.latest().next());
        match key.lifecycle.transit.mac_key_bytes {
            Some(bytes) => {
                self.unwrapper.wrap(epoch, &binding, random_mac_key(key.algorithm, bytes)?).await
            }
            None => self.unwrapper.generate_wrapped(epoch, &binding).await,
        }
    }
}

pub(super) fn random_mac_key(
    algorithm: model_types::Algorithm,
    bytes: u16,
) -> Result<crypto::key::Key, Error> {
    let material = crypto::SecretBytes::random(bytes.into())
        .map_err(|error| Error::Internal(error.to_string()))?;
    Ok(crypto::key::Key::new(algorithm, material))
}
