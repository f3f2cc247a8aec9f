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

use super::execute::ServiceRequest;
use super::sealing::SecretOutput;
use crate::node::RequestKind;
use crate::services::Services;

/// Reads a key with its attributes.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowAttributes {
    pub name: KeyName,
}

impl ServiceRequest for ShowAttributes {
    const ACTION: Action = Action::ShowAttributes;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<KeyObject>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.show_attributes(context, &self.name).await
    }
}

/// Replaces the attributes of a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SetAttributes {
    pub name: KeyName,
    pub update: AttributeUpdate,
}

impl ServiceRequest for SetAttributes {
    const ACTION: Action = Action::SetAttributes;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<KeyObject>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.set_attributes(context, &self.name, &self.update).await
    }
}

/// Lists the keys that have all of these attributes. Put the rarest attribute first.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FindObjects {
    pub attributes: Vec<Attribute>,
    pub page: Page,
}

impl ServiceRequest for FindObjects {
    const ACTION: Action = Action::FindObjects;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<KeyObject>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(RequestTarget::Namespace)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.find_objects(context, &self.attributes, &self.page).await
    }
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
    const KIND: RequestKind = RequestKind::Change;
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

/// Exports the material of a key in the forms that KMIP uses.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FetchObject {
    pub name: KeyName,
    pub options: FetchOptions,
}

impl ServiceRequest for FetchObject {
    const ACTION: Action = Action::FetchObject;
    const KIND: RequestKind = RequestKind::CryptoOperation;
    type Response = FetchedObject;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name).sealed(self.options.wrapping.is_some())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.fetch_object(context, &self.name, &self.options).await
    }
}

/// Deactivates a key, even a pre-active one, and stores `reason` with it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeactivateObject {
    pub name: KeyName,
    pub reason: Attribute,
}

impl ServiceRequest for DeactivateObject {
    const ACTION: Action = Action::DeactivateObject;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services
            .keys
            .revoke_object(context, &self.name, &LifecycleStep::Deactivate, &self.reason)
            .await
    }
}

/// Marks a key as compromised, and stores `reason` with it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CompromiseObject {
    pub name: KeyName,
    pub report: CompromiseReport,
    pub reason: Attribute,
}

impl ServiceRequest for CompromiseObject {
    const ACTION: Action = Action::CompromiseObject;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.revoke_object(context, &self.name, &self.report.step(), &self.reason).await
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
    const KIND: RequestKind = RequestKind::CryptoOperation;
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
