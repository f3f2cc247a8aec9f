//! `/v1/keys/{name}/attributes`: the attributes and links that are stored with a key.

use gateway::requests::{SetAttributes, ShowAttributes};
use gateway::{AttributeUpdate, Dispatcher, KeyObject, Services};
use model::{Attribute, AttributeValue};
use model_types::KeyId;

use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

/// The KMIP attributes that restrict a key. The cluster keeps them elsewhere, so a stored value would
/// have no effect.
const RESERVED: [&str; 9] = [
    "Sensitive",
    "Extractable",
    "State",
    "Activation Date",
    "Deactivation Date",
    "Process Start Date",
    "Protect Stop Date",
    "Cryptographic Usage Mask",
    "Usage Limits",
];

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = ShowAttributes { name: call.key_name()? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, reply)
}

pub(crate) async fn set(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let (name, wire::SetAttributes { attributes, links }) = (call.key_name()?, call.json()?);
    let attributes = attributes.into_iter().map(parse_attribute);
    let attributes = attributes.chain(links.into_iter().map(parse_link).map(Ok));
    let update = AttributeUpdate {
        attributes: attributes.collect::<Result<_, _>>()?,
        ..AttributeUpdate::default()
    };
    Reply::from_change(
        dispatcher.dispatch(&call.request, &SetAttributes { name, update }).await?,
        reply,
    )
}

fn parse_attribute(
    wire::Attribute { name, value, binary }: wire::Attribute,
) -> Result<Attribute, ApiError> {
    if RESERVED.iter().any(|reserved| reserved.eq_ignore_ascii_case(&name)) {
        let message =
            format!("the attribute {name} can be set only through KMIP or the key's own fields");
        return Err(ApiError::invalid(message));
    }
    match (value, binary) {
        (Some(text), None) => Ok(Attribute { name, value: AttributeValue::Text(text) }),
        (None, Some(bytes)) => Ok(Attribute { name, value: AttributeValue::Binary(bytes.0) }),
        _ => Err(ApiError::invalid("each of `attributes` must have either `value` or `binary`")),
    }
}

/// A link is stored with the key id as a UUID. KMIP clients may also link to other identifiers.
fn parse_link(wire::Link { kind, key }: wire::Link) -> Attribute {
    let target = KeyId::parse_any(&key).map_or(key, KeyId::to_uuid);
    Attribute { name: Attribute::LINK.into(), value: AttributeValue::Link(kind, target) }
}

fn reply(KeyObject { key, stored, .. }: KeyObject) -> HandlerResult {
    let mut attributes = Vec::new();
    let mut links = Vec::new();
    for Attribute { name, value } in stored.attributes {
        match value {
            AttributeValue::Text(text) => {
                attributes.push(wire::Attribute { name, value: Some(text), binary: None });
            }
            AttributeValue::Binary(bytes) => {
                attributes.push(wire::Attribute { name, value: None, binary: Some(bytes.into()) });
            }
            AttributeValue::Link(kind, target) => {
                let key = KeyId::parse_any(&target).map_or(target, |id| id.to_string());
                links.push(wire::Link { kind, key });
            }
        }
    }
    let kmip = stored.kmip.map(|it| wire::KmipObject {
        unique_identifier: key.id.to_uuid(),
        usage_mask: it.usage_mask.0,
        export: it.restrictions.export_limit().min(key.traits.export),
    });
    let revision = key.revision.0;
    Ok(Reply::json(&wire::KeyAttributes { attributes, links, kmip, revision })?
        .with_revision(revision))
}
