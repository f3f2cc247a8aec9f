//! Requests that encrypt and decrypt with raw AES keys.

use crypto::SecretBytes;
use crypto::raw_aes::Cipher;
use key_service::{RawCiphertext, RawDecryptItem};
use model_types::{KeyName, KeyUse, Version};

use super::declare::requests;
use super::sealing::{OperationResult, to_result};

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

    /// Decrypts a raw ciphertext.
    RawDecrypt { name: KeyName, item: RawDecryptItem } -> OperationResult,
        on &request.name,
        async {
            let output = services.keys.raw_decrypt(context, &request.name, &request.item,
                KeyUse::RawDecrypt).await?;
            to_result(output, None, context)
        };

    /// Unwraps the material of an object that a KMIP client registers.
    UnwrapObject { name: KeyName, item: RawDecryptItem } -> OperationResult,
        on &request.name,
        async {
            let output = services.keys.raw_decrypt(context, &request.name, &request.item,
                KeyUse::RawUnwrap).await?;
            to_result(output, None, context)
        };
}
