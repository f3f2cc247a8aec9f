//! Creates KMIP objects from generated or supplied material.

use crypto::SecretBytes;
use crypto::key::{Key as Material, PublicKey};
use model::{
    Attribute, CreateKey, CreateObject, KekEpoch, KeyTraits, KmipProperties, LifecyclePatch,
    NewObject, WrappedMaterial,
};
use model_types::limits::OPAQUE_MAX;
use model_types::{
    Algorithm, Export, KeyId, KeyName, NewKeyContext, Origin, Purpose, Right, Scope, Version,
};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Context, Error, RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};
use wrapping::{KeyBinding, internal};

use super::attributes::names;
use super::attributes::require_revocation;
use crate::keys::{KeyService, check};

/// Everything about a new KMIP object except its material.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectTemplate {
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub properties: KmipProperties,
    pub attributes: Vec<Attribute>,
    pub life: LifecyclePatch,
    /// The object whose names the new one takes over.
    pub replaces: Option<KeyName>,
}

/// Where a new object's material comes from.
#[derive(Debug, Deserialize, Serialize)]
pub enum MaterialSource {
    /// The cluster generates a key of the algorithm's own size.
    Generated,
    /// The cluster generates this many bytes.
    Random(usize),
    Supplied(#[serde(with = "crypto::between_members")] SecretBytes),
}

impl ObjectTemplate {
    /// The new key's `export` setting. A public key needs none, because it can be read.
    pub fn export(&self) -> Export {
        if self.purpose == Purpose::PublicOnly {
            Export::None
        } else {
            self.properties.restrictions.export_limit()
        }
    }
}

/// The material of one object before it is wrapped.
enum PreparedMaterial {
    /// A symmetric key that the HSM generates.
    InHsm,
    Secret(Material),
    Public(PublicKey),
}

impl KeyService {
    /// Creates an object and, if `public` is given, a second one with its public key. Returns their
    /// ids.
    pub async fn create_object(
        &self,
        request: &mut RequestContext,
        (object, public): (&ObjectTemplate, Option<&ObjectTemplate>),
        source: &MaterialSource,
    ) -> Result<ChangeResponse<(KeyId, Option<KeyId>)>, Error> {
        let id = self.local.environment().random_key_id()?;
        let origin = if matches!(source, MaterialSource::Supplied(_)) {
            Origin::External
        } else {
            Origin::Generated
        };
        let unnamed = id.to_uuid();
        request.describe_new_key(names(&object.attributes).next().unwrap_or(&unnamed), &[].into());
        let read = |authz: &AuthorizationContext<'_>| {
            let name = check_template(authz, object, id, None)?;
            if origin == Origin::External {
                // Otherwise a policy that forbids imports would not apply to KMIP.
                let scope = Scope::Key(authz.request().namespace.clone(), name.clone());
                authz.require(Right::ImportKey, &scope, authz.policy_context())?;
            }
            let public_name = public
                .map(|it| check_template(authz, it, public_id(id), Some(&name)))
                .transpose()?;
            Ok((active_epoch(authz)?, name, public_name))
        };
        let (permit, (epoch, name, public_name)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let material = self.prepare(object, source).await?;
        let build = |template, id, name, material| {
            self.build_object(request, template, (id, name, origin), material, &epoch)
        };
        let public = match (public.zip(public_name), &material) {
            (None, _) => None,
            (Some((template, name)), PreparedMaterial::Secret(private)) => {
                let public = PreparedMaterial::Public(private.public().map_err(internal)?);
                Some(build(template, public_id(id), name, public).await?)
            }
            (Some(_), _) => return Err(Error::Internal("the object has no public key".into())),
        };
        let is_pair = public.is_some();
        let change = CreateObject { object: build(object, id, name, material).await?, public };
        match self.requests.propose(request, permit, change).await? {
            Ok(created) => Ok(created.map(|key| (key.id, is_pair.then(|| public_id(key.id))))),
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }

    async fn prepare(
        &self,
        template: &ObjectTemplate,
        source: &MaterialSource,
    ) -> Result<PreparedMaterial, Error> {
        let algorithm = template.algorithm;
        let invalid = || {
            Error::invalid_field(
                "key_material",
                format!("the key material is not valid for {algorithm}"),
            )
        };
        let import = |bytes: &SecretBytes| {
            check::length("key_material", bytes.len(), OPAQUE_MAX)?;
            Material::import_any(algorithm, bytes)
                .map(PreparedMaterial::Secret)
                .map_err(|_| invalid())
        };
        match source {
            MaterialSource::Supplied(bytes) if template.purpose == Purpose::PublicOnly => bytes
                .expose(|bytes| PublicKey::import(algorithm, bytes))
                .map(PreparedMaterial::Public)
                .ok_or_else(invalid),
            MaterialSource::Supplied(bytes) => import(bytes),
            MaterialSource::Random(length) => {
                check::length("key_material", *length, OPAQUE_MAX)?;
                import(&SecretBytes::random(*length).map_err(|error| internal(error.into()))?)
            }
            MaterialSource::Generated if algorithm.has_public_key() => {
                Ok(PreparedMaterial::Secret(self.unwrapper.generate(algorithm).await?))
            }
            MaterialSource::Generated => Ok(PreparedMaterial::InHsm),
        }
    }

    async fn build_object(
        &self,
        request: &RequestContext,
        template: &ObjectTemplate,
        (id, name, origin): (KeyId, KeyName, Origin),
        material: PreparedMaterial,
        epoch: &KekEpoch,
    ) -> Result<NewObject, Error> {
        let traits = KeyTraits {
            export: template.export(),
            origin,
            is_kmip_object: true,
            ..KeyTraits::default()
        };
        let ObjectTemplate { algorithm, purpose, properties, attributes, life, replaces } =
            template.clone();
        let lineage = self.local.lineage();
        let version = Version::FIRST;
        let binding = KeyBinding {
            lineage,
            key: id,
            version,
            algorithm,
            purpose,
            traits,
            is_migrated: false,
        };
        let wrapped: WrappedMaterial = match material {
            PreparedMaterial::InHsm => self.unwrapper.generate_wrapped(epoch, &binding).await?,
            PreparedMaterial::Secret(key) => self.unwrapper.wrap(epoch, &binding, key).await?,
            PreparedMaterial::Public(key) => {
                self.unwrapper.wrap_public(epoch, &binding, &key).await?
            }
        };
        let key = CreateKey {
            namespace: request.namespace.clone(),
            name,
            id,
            algorithm,
            purpose,
            description: String::new(),
            labels: [].into(),
            rotation_period: None,
            traits,
            deletion_protection: false,
            wrapped,
        };
        Ok(NewObject { key, life, properties, attributes, replaces })
    }
}

/// The id of a key pair's public object. It follows from the private object's id, because that is
/// all that a repeated request learns about the first attempt.
fn public_id(KeyId(mut id): KeyId) -> KeyId {
    id[15] ^= 1;
    KeyId(id)
}

/// Checks a new object, and returns its key name: its first name if that is valid and free, and
/// otherwise its id.
fn check_template(
    authz: &AuthorizationContext<'_>,
    template: &ObjectTemplate,
    id: KeyId,
    taken: Option<&KeyName>,
) -> Result<KeyName, Error> {
    if template.purpose != Purpose::PublicOnly {
        check::purpose(template.algorithm, template.purpose)?;
    }
    check::export(authz, template.export())?;
    Attribute::check_all(&template.attributes)
        .map_err(|it| Error::invalid_field("attributes", it.to_string()))?;
    if let Some(replaced) = &template.replaces {
        require_revocation(authz, replaced)?;
    }
    let first_name = template.attributes.iter().find(|it| it.is_name());
    let key_name = match first_name.and_then(|it| KeyName::new(it.value.text()?).ok()) {
        Some(name) if Some(&name) != taken && authz.key(&name)?.is_none() => name,
        Some(_) | None => KeyName::new(id.to_uuid()).expect("a UUID is a valid key name"),
    };
    // The request was admitted for one name only.
    let scope = Scope::Namespace(authz.request().namespace.clone());
    for name in names(&template.attributes).chain([key_name.as_str()]) {
        let key = NewKeyContext::new(name, &[].into());
        authz.require(
            Right::CreateKey,
            &scope,
            Context { key: Some(&key), ..authz.policy_context() },
        )?;
    }
    Ok(key_name)
}
