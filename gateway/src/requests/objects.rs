//! Requests about the attributes of keys, and about the objects of KMIP clients.

use access_service::ListPage;
use key_service::{
    AttributeUpdate, CompromiseReport, Derivation, FetchOptions, FetchedObject, KeyObject,
    MaterialSource, ObjectTemplate,
};
use model::{Attribute, LifecycleStep};
use model_types::{Action, Export, KeyId, KeyName};
use pipeline::{
    ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext, RequestTarget,
};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use super::sealing::SecretOutput;
use crate::services::Services;

requests! {
    |request, services, context|

    /// Reads a key with its attributes.
    ShowAttributes { name: KeyName } -> ReadResponse<KeyObject>,
        on &request.name, services.keys.show_attributes(context, &request.name);

    /// Replaces the attributes of a key.
    SetAttributes { name: KeyName, update: AttributeUpdate } -> ChangeResponse<KeyObject>,
        on &request.name, services.keys.set_attributes(context, &request.name, &request.update);

    /// Lists the keys that have all of these attributes. Put the rarest attribute first.
    FindObjects { attributes: Vec<Attribute>, page: Page } -> ListPage<KeyObject>,
        on RequestTarget::Namespace,
        services.keys.find_objects(context, &request.attributes, &request.page);

    /// Returns the SHA-256 of a key's material.
    ShowDigest {
        name: KeyName,
        /// Whether to hash a private key as PKCS#1 or SEC 1 instead of PKCS#8.
        is_traditional: bool,
    } -> [u8; 32],
        on &request.name, services.keys.object_digest(context, &request.name, request.is_traditional);

    /// Exports the material of a key in the forms that KMIP uses.
    FetchObject { name: KeyName, options: FetchOptions } -> FetchedObject,
        on RequestAttributes::from(&request.name).sealed(request.options.wrapping.is_some()),
        services.keys.fetch_object(context, &request.name, &request.options);

    /// Deactivates a key, even a pre-active one, and stores `reason` with it.
    DeactivateObject { name: KeyName, reason: Attribute } -> ChangeResponse<()>,
        on &request.name,
        services.keys.revoke_object(context, &request.name, &LifecycleStep::Deactivate,
            &request.reason);

    /// Marks a key as compromised, and stores `reason` with it.
    CompromiseObject {
        name: KeyName,
        report: CompromiseReport,
        reason: Attribute,
    } -> ChangeResponse<()>,
        on &request.name,
        services.keys.revoke_object(context, &request.name, &request.report.step(),
            &request.reason);
}

/// Creates a KMIP object or, with `public`, a key pair. The response has their ids.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateObject {
    pub object: ObjectTemplate,
    pub public: Option<ObjectTemplate>,
    pub material: MaterialSource,
}

impl ServiceRequest for CreateObject {
    const ACTION: Action = Action::CreateObject;
    type Response = ChangeResponse<(KeyId, Option<KeyId>)>;

    fn attributes(&self) -> RequestAttributes {
        let making = Some((self.object.algorithm, self.object.purpose, self.object.export()));
        RequestAttributes { making, ..RequestTarget::Namespace.into() }
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .create_object(context, (&self.object, self.public.as_ref()), &self.material)
            .await
    }
}

/// Derives the material for a new KMIP object. The protocol must pass it to [`CreateObject`] with
/// the same `export` setting, and never to its client.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeriveObject {
    pub name: KeyName,
    pub derivation: Derivation,
}

impl ServiceRequest for DeriveObject {
    const ACTION: Action = Action::DeriveObject;
    type Response = SecretOutput;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name).sealed(self.derivation.export != Export::Plaintext)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .derive_object(context, &self.name, &self.derivation)
            .await
            .map(SecretOutput::Plain)
    }
}
