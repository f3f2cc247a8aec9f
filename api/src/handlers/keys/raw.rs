//! Handlers for encryption with raw AES keys.

use crypto::SecretBytes;
use crypto::raw_aes::Cipher;
use gateway::requests::{RawDecrypt, RawEncrypt};
use gateway::{Dispatcher, RawCiphertext, RawDecryptItem, Services};
use model_types::{CipherMode, Padding, Version};
use wire::Bytes64;
use wire::recipient::{Plaintext, PlaintextOrSealed};

use crate::handlers::keys::agreement::chosen_version;
use crate::handlers::keys::encryption::with_secret;
use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn encrypt(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let wire::RawEncrypt { plaintext, mode, padding, iv, aad, version } = call.json()?;
    let plaintext = SecretBytes::from_zeroizing(plaintext.into_zeroizing());
    let request = RawEncrypt {
        name,
        plaintext,
        cipher: cipher(mode, padding, iv, aad),
        version: version.map(Version),
    };
    let RawCiphertext { ciphertext, iv, version } =
        dispatcher.dispatch(&call.request, &request).await?;
    Reply::json(&wire::RawCiphertext {
        ciphertext: ciphertext.into(),
        iv: iv.into(),
        key: request.name.into(),
        version: version.0,
    })
}

pub(crate) async fn decrypt(
    dispatcher: Dispatcher<Services>,
    mut call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let wire::RawDecrypt { ciphertext, mode, padding, iv, aad, version, accept_compromised } =
        call.json()?;
    let cipher = cipher(mode, padding, iv, aad);
    let version = chosen_version(&mut call, version);
    let item = RawDecryptItem { ciphertext: ciphertext.0, cipher, version, accept_compromised };
    let result = dispatcher.dispatch(&call.request, &RawDecrypt { name, item }).await?;
    with_secret(result, |result, plaintext, _| Plaintext {
        secret: PlaintextOrSealed::Plaintext(plaintext.expect("the request has no recipient")),
        key: result.key,
        version: result.version.0,
        compromised: result.is_compromised,
    })
}

fn cipher(
    mode: CipherMode,
    padding: Option<Padding>,
    iv: Option<Bytes64>,
    aad: Option<Bytes64>,
) -> Cipher {
    let [iv, aad] = [iv, aad].map(|it| it.map_or_default(|bytes| bytes.0));
    Cipher { padding: padding.unwrap_or_default(), iv, aad, ..Cipher::new(mode) }
}
