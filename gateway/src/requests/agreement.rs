//! Requests that agree on, encapsulate and derive secrets.

use key_service::{AgreeItem, DecapsulateItem, DeriveItem, EncapsulateItem};
use model_types::{Action, KeyName};
use pipeline::{Error, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use super::sealing::{OperationResult, Recipient, for_recipient, perform_one};
use crate::services::Services;

/// Computes a shared secret from the named key and a peer's public key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Agree {
    pub name: KeyName,
    pub item: AgreeItem,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for Agree {
    const ACTION: Action = Action::Agree;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        for_recipient(&self.name, self.recipient.as_ref())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_one(&services.keys, context, &self.name, &self.item, self.recipient.as_ref()).await
    }
}

/// Recovers the shared secret from a KEM ciphertext.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Decapsulate {
    pub name: KeyName,
    pub item: DecapsulateItem,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for Decapsulate {
    const ACTION: Action = Action::Decapsulate;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        for_recipient(&self.name, self.recipient.as_ref())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_one(&services.keys, context, &self.name, &self.item, self.recipient.as_ref()).await
    }
}

/// Derives key material from the named key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Derive {
    pub name: KeyName,
    pub item: DeriveItem,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for Derive {
    const ACTION: Action = Action::Derive;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        for_recipient(&self.name, self.recipient.as_ref())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_one(&services.keys, context, &self.name, &self.item, self.recipient.as_ref()).await
    }
}

/// Generates a shared secret and its KEM ciphertext.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Encapsulate {
    pub name: KeyName,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for Encapsulate {
    const ACTION: Action = Action::Encapsulate;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        for_recipient(&self.name, self.recipient.as_ref())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_one(&services.keys, context, &self.name, &EncapsulateItem, self.recipient.as_ref())
            .await
    }
}
