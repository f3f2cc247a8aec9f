//! Requests that encrypt and decrypt with raw AES keys.

use crypto::SecretBytes;
use crypto::raw_aes::Cipher;
use key_service::{RawCiphertext, RawDecryptItem};
use model_types::{Action, KeyName, KeyUse, Version};
use pipeline::{Error, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use super::sealing::{OperationResult, to_result};
use crate::services::Services;

requests! {
    |request, services, context|

    /// Encrypts in the given cipher mode, with a random IV unless `cipher` has one.
    RawEncrypt {
        name: KeyName,
        #[serde(with = "crypto::between_members")]
        plaintext: SecretBytes,
        cipher: Cipher,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<Version>,
    } -> RawCiphertext,
        on &request.name,
        services.keys.raw_encrypt(context, &request.name, &request.plaintext,
            request.cipher.clone(), request.version);
}

/// Decrypts a raw ciphertext.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RawDecrypt {
    pub name: KeyName,
    pub item: RawDecryptItem,
}

impl ServiceRequest for RawDecrypt {
    const ACTION: Action = Action::RawDecrypt;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let done =
            services.keys.raw_decrypt(context, &self.name, &self.item, KeyUse::RawDecrypt).await?;
        to_result(done, None, context)
    }
}

/// Unwraps the material of an object that a KMIP client registers.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UnwrapObject {
    pub name: KeyName,
    pub item: RawDecryptItem,
}

impl ServiceRequest for UnwrapObject {
    const ACTION: Action = Action::UnwrapObject;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let done =
            services.keys.raw_decrypt(context, &self.name, &self.item, KeyUse::RawUnwrap).await?;
        to_result(done, None, context)
    }
}
