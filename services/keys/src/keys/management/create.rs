//! Creates a key: generates its material, wraps it in the HSM, and commits it.

use std::collections::BTreeMap;

use crypto::key::PublicKey;
use model::{CreateKey, CreateKeyWith, KeyTraits, LifecyclePatch, WrappedMaterial};
use model_types::{
    Algorithm, KeyId, KeyName, Label, Namespace, Purpose, Right, Scope, Span, Version,
};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};
use wrapping::KeyBinding;

use crate::keys::{KeyDetails, KeyService, check};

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
    pub traits: KeyTraits,
    pub deletion_protection: bool,
    #[serde(default, skip_serializing_if = "LifecyclePatch::is_empty")]
    pub life: LifecyclePatch,
    /// The `SubjectPublicKeyInfo` of a key with the purpose `public_only`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub public_key: Vec<u8>,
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
            traits: KeyTraits::default(),
            deletion_protection,
            life: LifecyclePatch::default(),
            public_key: Vec::new(),
        }
    }

    /// Checks the key against the cluster's settings.
    pub(super) fn check_settings(&self, records: &dyn model::Records) -> Result<(), Error> {
        check::rotation(records, self.rotation_period, &self.life)?;
        check::draft(records, self.algorithm)?;
        check::export(records, self.traits.export)
    }

    /// Checks the purpose and the derivation, and returns the public key if that is all the key will have.
    pub(super) fn check_kind(&self) -> Result<Option<PublicKey>, Error> {
        let Self { algorithm, purpose, traits, .. } = *self;
        if traits.is_linked() {
            let message = "`origin` must not be linked here: use `strongroom key link`";
            return Err(Error::invalid_field("origin", message));
        }
        if !traits.derivation.supports(algorithm, purpose) {
            let message = "`derivation` needs an aes-256-gcm, aes-128-gcm or chacha20-poly1305 key that encrypts; \
                           `context` also works with ed25519";
            return Err(Error::invalid_field("derivation", message));
        }
        if self.public_key.is_empty() {
            return check::purpose(algorithm, purpose).map(|()| None);
        }
        if purpose != Purpose::PublicOnly || !traits.is_imported() || traits.is_exportable() {
            let message = "with `public_key`, leave out `purpose`, `origin` and `export`";
            return Err(Error::invalid_field("public_key", message));
        }
        let invalid = || {
            Error::invalid_field(
                "public_key",
                format!("`public_key` is not a public key of {algorithm}"),
            )
        };
        PublicKey::import(algorithm, &self.public_key).map(Some).ok_or_else(invalid)
    }
}

impl KeyService {
    pub async fn create_key(
        &self,
        request: &mut RequestContext,
        new: &NewKey,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        check::description(&new.description)?;
        check::labels(new.labels.len())?;
        let public = new.check_kind()?;
        if new.traits.is_kmip_object {
            return Err(Error::Internal("a KMIP object cannot be created as a plain key".into()));
        }
        request.describe_new_key(&new.name, &new.labels);
        let read = |authz: &AuthorizationContext<'_>| {
            new.check_settings(authz)?;
            if public.is_some() {
                // Otherwise a policy that forbids imports would not apply.
                let scope = Scope::Key(authz.request().namespace.clone(), new.name.clone());
                authz.require(Right::ImportKey, &scope, authz.policy_context())?;
            }
            active_epoch(authz)
        };
        let (permit, epoch) = self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let id = self.local.environment().random_key_id()?;
        let has_material = !request.dry_run && !new.traits.is_imported();
        let mut key = self.build_key(&request.namespace, id, new, &epoch, has_material).await?;
        if let Some(public) = public.filter(|_| !request.dry_run) {
            key.wrapped =
                self.unwrapper.wrap_public(&epoch, &self.first_binding(id, new), &public).await?;
        }
        let proposed = if new.life.is_empty() {
            self.requests.propose(request, permit, key).await?
        } else {
            self.requests.propose(request, permit, CreateKeyWith { key, life: new.life }).await?
        };
        match proposed {
            Ok(response) => self.changed_key(response),
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }

    pub(crate) fn first_binding(&self, key: KeyId, new: &NewKey) -> KeyBinding {
        let (lineage, NewKey { algorithm, purpose, traits, .. }) = (self.local.lineage(), new);
        KeyBinding {
            lineage,
            key,
            version: Version::FIRST,
            algorithm: *algorithm,
            purpose: *purpose,
            traits: *traits,
            is_migrated: false,
        }
    }

    pub(crate) async fn build_key(
        &self,
        namespace: &Namespace,
        id: KeyId,
        new: &NewKey,
        epoch: &model::KekEpoch,
        has_material: bool,
    ) -> Result<CreateKey, Error> {
        let NewKey { algorithm, purpose, traits, rotation_period, deletion_protection, .. } = *new;
        let wrapped = if has_material {
            self.unwrapper.generate_wrapped(epoch, &self.first_binding(id, new)).await?
        } else {
            WrappedMaterial { epoch: epoch.epoch, blob: Vec::new() }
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
