//! The requests of AWS's external key stores (XKS).

use crypto::{SecretBytes, xks};
use key_service::{XksCiphertext, XksKeyMetadata};
use model_types::{AwsCaller, KeyName};
use pipeline::{Error, ReadResponse, RequestAttributes, RequestContext};

use super::declare::requests;
use super::sealing::{OperationResult, to_result};
use crate::services::Services;

requests! {
    |request, services, context|

    /// Reads a key's state and allowed uses, for the XKS operation `GetKeyMetadata`.
    XksMetadata { name: KeyName, caller: AwsCaller } -> ReadResponse<XksKeyMetadata>,
        on attributes(&request.name, &request.caller),
        services.keys.xks_metadata(context, &request.name);

    /// Encrypts for AWS.
    XksEncrypt {
        name: KeyName,
        caller: AwsCaller,
        #[serde(with = "crypto::between_members")]
        plaintext: SecretBytes,
        aad: Vec<u8>,
        needs_integrity_value: bool,
    } -> XksCiphertext,
        on attributes(&request.name, &request.caller),
        services.keys.xks_encrypt(context, &request.name, (&request.plaintext, &request.aad),
            request.needs_integrity_value);

    /// Decrypts for AWS.
    XksDecrypt { name: KeyName, caller: AwsCaller, ciphertext: xks::Ciphertext, aad: Vec<u8> }
        -> OperationResult,
        on attributes(&request.name, &request.caller), decrypt(request, services, context);
}

fn attributes(name: &KeyName, caller: &AwsCaller) -> RequestAttributes {
    RequestAttributes { aws_caller: Some(Box::new(caller.clone())), ..name.into() }
}

async fn decrypt(
    XksDecrypt { name, ciphertext, aad, .. }: &XksDecrypt,
    services: &Services,
    context: &mut RequestContext,
) -> Result<OperationResult, Error> {
    let done = services.keys.xks_decrypt(context, name, ciphertext, aad).await?;
    to_result(done, None, context)
}
