//! Requests that encrypt, decrypt, and generate data keys and random bytes.

use key_service::{DecryptItem, EncryptItem, ReencryptItem};
use model_types::{Action, Algorithm, KeyName, Version};
use pipeline::{Error, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use super::sealing::{
    self, BatchResults, OperationResult, Recipient, SecretOutput, all_sealed, as_operation_items,
    perform_batch, to_batch_results,
};
use crate::services::Services;

/// Encrypts a batch of plaintexts with one key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Encrypt {
    pub name: KeyName,
    pub items: Vec<EncryptItem>,
}

impl ServiceRequest for Encrypt {
    const ACTION: Action = Action::Encrypt;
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

/// Decrypts a batch of ciphertexts. For each item, `recipients` optionally holds a public key to
/// which the plaintext is encrypted in the response.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Decrypt {
    pub name: KeyName,
    pub items: Vec<DecryptItem>,
    pub recipients: Vec<Option<Recipient>>,
}

impl ServiceRequest for Decrypt {
    const ACTION: Action = Action::Decrypt;
    type Response = BatchResults;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name).sealed(all_sealed(self.items.len(), &self.recipients))
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::decrypt(&services.keys, context, Some(&self.name), &self.items, &self.recipients)
            .await
    }
}

/// Decrypts a batch of ciphertexts with the keys that their headers identify.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DecryptAny {
    pub items: Vec<DecryptItem>,
    pub recipients: Vec<Option<Recipient>>,
}

impl ServiceRequest for DecryptAny {
    const ACTION: Action = Action::DecryptAny;
    type Response = BatchResults;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::default().sealed(all_sealed(self.items.len(), &self.recipients))
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::decrypt(&services.keys, context, None, &self.items, &self.recipients).await
    }
}

/// Decrypts ciphertexts and encrypts them again without returning the plaintexts.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Reencrypt {
    pub name: KeyName,
    pub items: Vec<ReencryptItem>,
}

impl ServiceRequest for Reencrypt {
    const ACTION: Action = Action::Reencrypt;
    type Response = BatchResults;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        to_batch_results(
            services.keys.reencrypt(context, &self.name, &self.items).await?,
            &[],
            context,
        )
    }
}

/// Generates a symmetric data key and encrypts it under the named key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MakeDataKey {
    pub name: KeyName,
    pub bits: u16,
    /// Accepts 1 to 1,024 bytes, as AWS does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_any_size: bool,
    pub aad: Vec<u8>,
    /// The context, for a derived key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub context: Vec<u8>,
    /// The version that encrypts the data key; the primary one by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    pub recipient: Option<Recipient>,
    pub wrapped_only: bool,
}

impl ServiceRequest for MakeDataKey {
    const ACTION: Action = Action::MakeDataKey;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        data_key_attributes(&self.name, self.wrapped_only, self.recipient.as_ref())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::check_recipient(&services.keys, self.recipient.as_ref())?;
        let generated = services
            .keys
            .data_key(
                context,
                &self.name,
                (self.bits, self.allows_any_size),
                (&self.aad, &self.context),
                self.version,
            )
            .await?;
        sealing::data_key(generated, self.recipient.as_ref(), self.wrapped_only, context)
    }
}

/// Generates a key pair and encrypts its private key under the named key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MakeDataKeyPair {
    pub name: KeyName,
    pub algorithm: Algorithm,
    pub aad: Vec<u8>,
    pub recipient: Option<Recipient>,
    pub wrapped_only: bool,
}

impl ServiceRequest for MakeDataKeyPair {
    const ACTION: Action = Action::MakeDataKeyPair;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        data_key_attributes(&self.name, self.wrapped_only, self.recipient.as_ref())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::check_recipient(&services.keys, self.recipient.as_ref())?;
        let generated =
            services.keys.data_key_pair(context, &self.name, self.algorithm, &self.aad).await?;
        sealing::data_key(generated, self.recipient.as_ref(), self.wrapped_only, context)
    }
}

/// Generates random bytes.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DrawRandom {
    pub bytes: usize,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for DrawRandom {
    const ACTION: Action = Action::DrawRandom;
    type Response = SecretOutput;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::check_recipient(&services.keys, self.recipient.as_ref())?;
        let random_bytes = services.keys.random(context, self.bytes).await?;
        sealing::seal_secret(random_bytes, self.recipient.as_ref(), context, ("", Version(0)))
    }
}

fn data_key_attributes(
    name: &KeyName,
    wrapped_only: bool,
    recipient: Option<&Recipient>,
) -> RequestAttributes {
    RequestAttributes {
        omits_secret: wrapped_only,
        ..RequestAttributes::from(name).sealed(wrapped_only || recipient.is_some())
    }
}
