//! Requests that encrypt and decrypt with raw AES keys.

use crypto::SecretBytes;
use crypto::raw_aes::Cipher;
use key_service::{RawCiphertext, RawDecryptItem};
use model_types::{Action, KeyName, KeyUse};
use pipeline::{Error, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use super::sealing::{OperationResult, to_result};
use crate::node::RequestKind;
use crate::services::Services;

/// Encrypts in the given cipher mode, with a random IV unless `cipher` has one.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RawEncrypt {
    pub name: KeyName,
    #[serde(with = "crypto::between_members")]
    pub plaintext: SecretBytes,
    pub cipher: Cipher,
}

impl ServiceRequest for RawEncrypt {
    const ACTION: Action = Action::RawEncrypt;
    const KIND: RequestKind = RequestKind::CryptoOperation;
    type Response = RawCiphertext;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.raw_encrypt(context, &self.name, &self.plaintext, self.cipher.clone()).await
    }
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
    const KIND: RequestKind = RequestKind::CryptoOperation;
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
    const KIND: RequestKind = RequestKind::CryptoOperation;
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
