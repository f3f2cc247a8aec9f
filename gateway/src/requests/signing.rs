//! Requests that compute and verify signatures, MACs and hashes.

use key_service::{MacItem, SignItem, VerifyItem, VerifyMacItem};
use model_types::{Action, HashFunction, KeyName};
use pipeline::{Error, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use super::sealing::{BatchResults, as_operation_items, perform_batch};
use crate::node::RequestKind;
use crate::services::Services;

/// Hashes a message.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Hash {
    pub algorithm: HashFunction,
    pub message: Vec<u8>,
}

impl ServiceRequest for Hash {
    const ACTION: Action = Action::Hash;
    const KIND: RequestKind = RequestKind::CryptoOperation;
    type Response = Vec<u8>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.hash(context, self.algorithm, &self.message).await
    }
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
    const KIND: RequestKind = RequestKind::CryptoOperation;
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
    const KIND: RequestKind = RequestKind::CryptoOperation;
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
    const KIND: RequestKind = RequestKind::CryptoOperation;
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
    const KIND: RequestKind = RequestKind::CryptoOperation;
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
