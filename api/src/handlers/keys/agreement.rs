//! Handlers for key agreement, key encapsulation and key derivation.

use gateway::requests::{Agree, Decapsulate, Derive, Encapsulate};
use gateway::{AgreeItem, DecapsulateItem, DeriveItem, Dispatcher, OperationResult, Services};
use model_types::Version;
use wire::Bytes64;

use crate::handlers::keys::encryption::{recipient, with_secret};
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;

pub(crate) async fn agree(
    dispatcher: Dispatcher<Services>,
    mut call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json::<wire::Agree>()?;
    let text = &body.public_key;
    let public_key = Bytes64::parse(text).map(|bytes| bytes.0).ok();
    let public_key = public_key.or_else(|| crypto::key::spki_from_pem(text)).ok_or_else(|| {
        ApiError::malformed("`public_key` must be standard base64, or a public key in PEM")
    })?;
    let item = AgreeItem { public_key, version: chosen_version(&mut call, body.version) };
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    shared_secret_reply(dispatcher.dispatch(&call.request, &Agree { name, item, recipient }).await?)
}

pub(crate) async fn encapsulate(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json_or_default::<wire::Encapsulate>()?;
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    shared_secret_reply(dispatcher.dispatch(&call.request, &Encapsulate { name, recipient }).await?)
}

pub(crate) async fn decapsulate(
    dispatcher: Dispatcher<Services>,
    mut call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json::<wire::Decapsulate>()?;
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    let item = DecapsulateItem {
        ciphertext: body.ciphertext.0,
        version: chosen_version(&mut call, body.version),
        accept_compromised: body.accept_compromised,
    };
    shared_secret_reply(
        dispatcher.dispatch(&call.request, &Decapsulate { name, item, recipient }).await?,
    )
}

/// Returns the requested version, or `None` for the primary one, and marks a request that names none.
pub(super) fn chosen_version(call: &mut RestRequest, version: Option<u32>) -> Option<Version> {
    if version.is_none() {
        call.request.set_omits_version();
    }
    version.filter(|number| *number != wire::PRIMARY_VERSION).map(Version)
}

fn shared_secret_reply(result: OperationResult) -> HandlerResult {
    with_secret(result, |result, shared_secret, sealed| wire::SharedSecret {
        shared_secret,
        sealed,
        ciphertext: Some(Bytes64(result.bytes)).filter(|bytes| !bytes.is_empty()),
        key: result.key,
        version: result.version.0,
        compromised: result.is_compromised,
    })
}

pub(crate) async fn derive(
    dispatcher: Dispatcher<Services>,
    mut call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json::<wire::Derive>()?;
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    let item = DeriveItem {
        context: body.context.0,
        bits: body.bits,
        version: chosen_version(&mut call, body.version),
    };
    let result = dispatcher.dispatch(&call.request, &Derive { name, item, recipient }).await?;
    with_secret(result, |OperationResult { key, version, .. }, derived, sealed| wire::Derived {
        derived,
        sealed,
        key,
        version: version.0,
    })
}
