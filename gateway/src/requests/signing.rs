//! Requests that compute and verify signatures, MACs and hashes.

use key_service::{MacItem, SignItem, VerifyItem, VerifyMacItem};
use model_types::{Action, HashFunction, KeyName};
use pipeline::{Error, RequestAttributes, RequestContext, RequestTarget};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use super::sealing::{BatchResults, as_operation_items, perform_batch};
use crate::services::Services;

requests! {
    |request, services, context|

    /// Hashes a message.
    Hash { algorithm: HashFunction, message: Vec<u8> } -> Vec<u8>,
        on RequestTarget::Cluster, services.keys.hash(context, request.algorithm, &request.message);
}

/// Signs a batch of messages or digests.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Sign {
    pub name: KeyName,
    pub items: Vec<SignItem>,
}

impl ServiceRequest for Sign {
    const ACTION: Action = Action::Sign;
    type Response = BatchResults;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_batch(&services.keys, context, &self.name, as_operation_items(&self.items)).await
    }
}

/// Verifies a batch of signatures.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Verify {
    pub name: KeyName,
    pub items: Vec<VerifyItem>,
}

impl ServiceRequest for Verify {
    const ACTION: Action = Action::Verify;
    type Response = BatchResults;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_batch(&services.keys, context, &self.name, as_operation_items(&self.items)).await
    }
}

/// Computes the MACs of a batch of messages.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Mac {
    pub name: KeyName,
    pub items: Vec<MacItem>,
}

impl ServiceRequest for Mac {
    const ACTION: Action = Action::Mac;
    type Response = BatchResults;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_batch(&services.keys, context, &self.name, as_operation_items(&self.items)).await
    }
}

/// Verifies a batch of MACs.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyMac {
    pub name: KeyName,
    pub items: Vec<VerifyMacItem>,
}

impl ServiceRequest for VerifyMac {
    const ACTION: Action = Action::VerifyMac;
    type Response = BatchResults;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_batch(&services.keys, context, &self.name, as_operation_items(&self.items)).await
    }
}
