//! Handlers that link private keys in signing tokens, as new keys or new versions.

use axum::http::StatusCode;
use gateway::requests::{LinkKey, LinkVersion};
use gateway::{Dispatcher, LinkSource, NewLinkedKey, Services, TokenObject};
use hex::FromHex;
use model::LifecyclePatch;
use model_types::Name;

use super::manage;
use crate::handlers::cluster::settings::consent;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::render::{date, span};

pub(crate) async fn key(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = LinkKey { new: new_key(&call)? };
    Ok(manage::change_reply(dispatcher.dispatch(&call.request, &request).await)?
        .status(StatusCode::CREATED))
}

pub(crate) async fn version(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::LinkVersion { link, stage } = call.json()?;
    let request = LinkVersion { name: call.key_name()?, source: source(link)?, stage };
    manage::change_reply(dispatcher.dispatch(&call.request, &request).await)
}

fn new_key(call: &RestRequest) -> Result<NewLinkedKey, ApiError> {
    let body: wire::LinkKey = call.json()?;
    let limits = body.limits.unwrap_or_default();
    Ok(NewLinkedKey {
        name: call.key_name()?,
        description: body.description.unwrap_or_default(),
        labels: manage::labels(body.labels.unwrap_or_default())?,
        deletion_protection: body.deletion_protection.unwrap_or_default(),
        life: LifecyclePatch {
            activate_at: body.activate_at.map(date).into(),
            deactivate_at: body.deactivate_at.map(date).into(),
            expires_at: body.expires_at.map(date).into(),
            uses_max: limits.uses.into(),
            bytes_max: limits.bytes.into(),
            destruction_unused_for: body.destruction_unused_for.map(span).into(),
            ..LifecyclePatch::default()
        },
        source: source(body.link)?,
    })
}

/// Parses the optional `link` of a request that gives a CA a key.
pub(crate) fn ca_source(
    link: Option<wire::LinkSource>,
) -> Result<Option<Box<LinkSource>>, ApiError> {
    Ok(link.map(source).transpose()?.map(Box::new))
}

fn source(link: wire::LinkSource) -> Result<LinkSource, ApiError> {
    let token = Name::new(link.token)
        .map_err(|reason| ApiError::invalid(format!("`link.token` {reason}")))?;
    let object = match (link.object, link.object_id) {
        (Some(label), None) => TokenObject::Label(label),
        (None, Some(id)) => TokenObject::Id(hex::decode(id).map_err(|_| {
            ApiError::invalid("`link.object_id` must be an even number of hexadecimal digits")
        })?),
        (Some(_), Some(_)) | (None, None) => {
            return Err(ApiError::invalid("`link` must have either `object` or `object_id`"));
        }
    };
    let public_key_hash =
        link.public_key_hash.map(<[u8; 32]>::from_hex).transpose().map_err(|_| {
            ApiError::invalid("`link.public_key_hash` must be 64 hexadecimal digits")
        })?;
    let (statement, signatures) =
        link.consent.map(|signed| (signed.statement, signed.signatures)).unzip();
    Ok(LinkSource { token, object, public_key_hash, consent: consent(statement, signatures)? })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(link: Value) -> Result<LinkSource, ApiError> {
        source(serde_json::from_value(link).unwrap())
    }

    #[test]
    fn a_link_names_one_object_of_one_token() {
        let hash = "Ab".repeat(32);
        let parsed = parse(json!({"token": "a", "object_id": "01ff", "public_key_hash": hash}));
        let parsed = parsed.unwrap();
        assert!(matches!(parsed.object, TokenObject::Id(id) if id == [1, 255]));
        assert_eq!(parsed.public_key_hash, Some([0xab; 32]));
        for link in [
            json!({"token": "a"}),
            json!({"token": "", "object": "b"}),
            json!({"token": "a", "object": "b", "object_id": "01"}),
            json!({"token": "a", "object_id": "1"}),
            json!({"token": "a", "object": "b", "public_key_hash": "01"}),
            json!({"token": "a", "object": "b", "consent": {"statement": "", "signatures": ""}}),
        ] {
            assert!(parse(link.clone()).is_err(), "{link}");
        }
    }
}
