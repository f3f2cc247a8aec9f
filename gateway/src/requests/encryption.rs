//! Requests that encrypt, decrypt, and generate data keys and random bytes.

use key_service::{DecryptItem, EncryptItem, ReencryptItem};
use model_types::{Algorithm, KeyName, Version};
use pipeline::{RequestAttributes, RequestTarget};

use super::declare::requests;
use super::sealing::{
    self, BatchResults, OperationResult, Recipient, SecretOutput, all_sealed, to_batch_results,
};

requests! {
    /// Encrypts a batch of plaintexts with one key.
    Encrypt { items: EncryptItem };
}

requests! {
    |request, services, context|

    /// Decrypts a batch of ciphertexts. For each item, `recipients` optionally holds a public key to
    /// which the plaintext is encrypted in the response.
    Decrypt {
        name: KeyName,
        items: Vec<DecryptItem>,
        recipients: Vec<Option<Recipient>>,
    } -> BatchResults,
        on RequestAttributes::from(&request.name)
            .sealed(all_sealed(request.items.len(), &request.recipients)),
        sealing::decrypt(&services.keys, context, Some(&request.name), &request.items,
            &request.recipients);

    /// Decrypts a batch of ciphertexts with the keys that their headers identify.
    DecryptAny { items: Vec<DecryptItem>, recipients: Vec<Option<Recipient>> } -> BatchResults,
        on RequestAttributes::default()
            .sealed(all_sealed(request.items.len(), &request.recipients)),
        sealing::decrypt(&services.keys, context, None, &request.items, &request.recipients);

    /// Decrypts ciphertexts and encrypts them again without returning the plaintexts.
    Reencrypt { name: KeyName, items: Vec<ReencryptItem> } -> BatchResults,
        on &request.name,
        async {
            let results = services.keys.reencrypt(context, &request.name, &request.items).await?;
            to_batch_results(results, &[], context)
        };

    /// Generates a symmetric data key and encrypts it under the named key.
    MakeDataKey {
        name: KeyName,
        bits: u16,
        /// Accepts 1 to 1,024 bytes, as AWS does.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allows_any_size: bool,
        aad: Vec<u8>,
        /// The context, for a derived key.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        context: Vec<u8>,
        /// The version that encrypts the data key; the primary one by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<Version>,
        recipient: Option<Recipient>,
        wrapped_only: bool,
    } -> OperationResult,
        on data_key_attributes(&request.name, request.wrapped_only, request.recipient.as_ref()),
        async {
            let recipient = request.recipient.as_ref();
            sealing::check_recipient(&services.keys, recipient)?;
            let generated = services.keys.data_key(context, &request.name,
                (request.bits, request.allows_any_size), (&request.aad, &request.context),
                request.version).await?;
            sealing::data_key(generated, recipient, request.wrapped_only, context)
        };

    /// Generates a key pair and encrypts its private key under the named key.
    MakeDataKeyPair {
        name: KeyName,
        algorithm: Algorithm,
        aad: Vec<u8>,
        recipient: Option<Recipient>,
        wrapped_only: bool,
    } -> OperationResult,
        on data_key_attributes(&request.name, request.wrapped_only, request.recipient.as_ref()),
        async {
            let recipient = request.recipient.as_ref();
            sealing::check_recipient(&services.keys, recipient)?;
            let generated = services.keys.data_key_pair(context, &request.name, request.algorithm,
                &request.aad).await?;
            sealing::data_key(generated, recipient, request.wrapped_only, context)
        };

    /// Generates random bytes.
    DrawRandom { bytes: usize, recipient: Option<Recipient> } -> SecretOutput,
        on RequestTarget::Cluster,
        async {
            let recipient = request.recipient.as_ref();
            sealing::check_recipient(&services.keys, recipient)?;
            let random_bytes = services.keys.random(context, request.bytes).await?;
            sealing::seal_secret(random_bytes, recipient, context, ("", Version(0)))
        };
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
