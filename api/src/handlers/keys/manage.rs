//! Handlers that create, list, show, update and rotate keys.

use std::collections::BTreeMap;
use std::str::FromStr;

use axum::http::StatusCode;
use gateway::requests::{CreateKey, ListKeys, RotateKey, SetPrimary, ShowKey, UpdateKey};
use gateway::{Dispatcher, KeyDetails, KeyFilter, NewKey, Services};
use model::{KeyPatch, KeyTraits, LifecyclePatch};
use model_types::{Export, Label, LabelError, UnknownWord, Version};
use pipeline::ChangeResponse;
use wire::{Patch, RotationPatch};

use crate::parse::pagination;
use crate::parse::request::{RestRequest, key_name};
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::render::{self, date, edit, span};
use crate::response::reply::Reply;
use crate::routes::route::Parameter;

pub(super) const STATE: Parameter = Parameter {
    name: "state",
    values: &[
        "enabled",
        "disabled",
        "destruction_scheduled",
        "destroyed",
        "pending_import",
        "pre_active",
        "suspended",
        "deactivated",
        "compromised",
    ],
    description: "only keys in this state",
};
pub(super) const ALGORITHM: Parameter =
    Parameter { name: "algorithm", values: &[], description: "only keys of this algorithm" };
pub(super) const LABEL: Parameter = Parameter {
    name: "label",
    values: &[],
    description: "only keys with this label, as `name:value`",
};
pub(super) const OWNER: Parameter =
    Parameter { name: "owner", values: &[], description: "only keys that this principal created" };
pub(super) const ORDER: Parameter = Parameter {
    name: "order_by",
    values: &["name", "created", "last_used", "next_rotation"],
    description: "The sort order; the default is `name`. The other orders start with the oldest key, the \
         most recently used, or the next to rotate",
};
pub(crate) const LIST: &[Parameter] =
    &[pagination::SIZE, pagination::TOKEN, STATE, ALGORITHM, LABEL, OWNER, ORDER];

pub(crate) async fn create(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let mut body: wire::CreateKey = call.json()?;
    let pem = body.public_key.take();
    let public_key =
        pem.map(|pem| read_public_key(&pem, &mut body)).transpose()?.unwrap_or_default();
    let new = new_key(body, public_key)?;
    Ok(change_reply(dispatcher.dispatch(&call.request, &CreateKey { new }).await)?
        .status(StatusCode::CREATED))
}

/// Decodes a public key, and fills in the fields of `body` that follow from it.
fn read_public_key(pem: &str, body: &mut wire::CreateKey) -> Result<Vec<u8>, ApiError> {
    let invalid = || {
        ApiError::invalid(
            "`public_key` must be one PEM block `PUBLIC KEY` with an RSA key of 2048, 3072 or 4096 bits, an uncompressed ECDSA key or an Ed25519 key",
        )
    };
    let spki = crypto::key::spki_from_pem(pem).ok_or_else(invalid)?;
    body.algorithm.get_or_insert(crypto::key::PublicKey::algorithm_of(&spki).ok_or_else(invalid)?);
    body.purpose.get_or_insert(wire::Purpose::PublicOnly);
    body.origin.get_or_insert(wire::Origin::External);
    Ok(spki)
}

fn new_key(body: wire::CreateKey, public_key: Vec<u8>) -> Result<NewKey, ApiError> {
    if body.origin == Some(wire::Origin::Linked) {
        return Err(ApiError::invalid(
            "`origin` must not be linked here: use `strongroom key link`, or the operation `link_key`",
        ));
    }
    let rotation = body.rotation;
    let limits = body.limits.unwrap_or_default();
    reject_next_at(rotation.and_then(|rotation| rotation.next_at))?;
    let export = match (body.export, body.exportable) {
        (Some(export), Some(exportable)) if exportable == (export == Export::None) => {
            return Err(ApiError::invalid("`exportable` contradicts `export`: leave it out"));
        }
        (Some(export), _) => Some(export),
        (None, Some(true)) => Some(Export::Sealed),
        (None, Some(false)) => Some(Export::None),
        (None, None) => None,
    };
    let defaults = gateway::default_key(key_name("name", &body.name)?, body.algorithm);
    Ok(NewKey {
        name: defaults.name,
        algorithm: defaults.algorithm,
        purpose: body.purpose.unwrap_or(defaults.purpose),
        description: body.description.unwrap_or_default(),
        labels: labels(body.labels.unwrap_or_default())?,
        rotation_period: rotation.map(|rotation| span(rotation.period)),
        traits: KeyTraits {
            export: export.unwrap_or(defaults.traits.export),
            protection: body.protection.unwrap_or(defaults.traits.protection),
            origin: body.origin.unwrap_or(defaults.traits.origin),
            is_kmip_object: false,
            derivation: body.derivation,
        },
        public_key,
        deletion_protection: body.deletion_protection.unwrap_or(defaults.deletion_protection),
        life: LifecyclePatch {
            activate_at: body.activate_at.map(date).into(),
            deactivate_at: body.deactivate_at.map(date).into(),
            expires_at: body.expires_at.map(date).into(),
            jitter: rotation.and_then(|rotation| rotation.jitter).map(span).into(),
            retire_after: rotation.and_then(|rotation| rotation.retire_after).map(span).into(),
            uses_max: limits.uses.into(),
            bytes_max: limits.bytes.into(),
            destruction_unused_for: body.destruction_unused_for.map(span).into(),
            ..LifecyclePatch::default()
        },
    })
}

pub(super) fn key_filter(call: &RestRequest) -> Result<KeyFilter, ApiError> {
    let label = call.parameter(LABEL.name).map(|label| match label.split_once(':') {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => Err(ApiError::malformed("`label` must have the form `name:value`")),
    });
    Ok(KeyFilter {
        state: parse_enum_parameter(call, &STATE)?,
        algorithm: parse_enum_parameter(call, &ALGORITHM)?,
        label: label.transpose()?,
        owner: call.parameter(OWNER.name).map(str::to_owned),
        order: parse_enum_parameter(call, &ORDER)?.unwrap_or_default(),
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let filter = key_filter(&call)?;
    let page = pagination::page(&call)?;
    let response = dispatcher.dispatch(&call.request, &ListKeys { filter, page }).await?;
    Reply::from_read(response, |(keys, last)| {
        let keys = keys.into_iter().map(render::key).collect();
        Reply::json(&wire::Keys { keys, next_page_token: pagination::token(last) })
    })
}

pub(crate) fn parse_enum_parameter<T: FromStr<Err = UnknownWord>>(
    call: &RestRequest,
    parameter: &Parameter,
) -> Result<Option<T>, ApiError> {
    let value = call.parameter(parameter.name).map(str::parse).transpose();
    value.map_err(|error| ApiError::malformed(format!("`{}`: {error}", parameter.name)))
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    Reply::from_read(dispatcher.dispatch(&call.request, &ShowKey { name }).await?, to_response)
}

pub(crate) async fn update(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let body = call.json()?;
    let life = life_patch(&body);
    let patch = key_patch(body)?;
    let name = call.key_name()?;
    change_reply(
        dispatcher
            .dispatch(&call.request, &UpdateKey { name, patch, life, accept_exposure: None })
            .await,
    )
}

pub(crate) async fn rotate(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::RotateKey { stage } = call.json_or_default()?;
    let name = call.key_name()?;
    change_reply(
        dispatcher.dispatch(&call.request, &RotateKey { stage, ..RotateKey::new(name) }).await,
    )
}

pub(crate) async fn set_primary(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let wire::SetPrimary { version } = call.json()?;
    let name = call.key_name()?;
    let version = Version(version);
    change_reply(dispatcher.dispatch(&call.request, &SetPrimary { name, version }).await)
}

pub(crate) fn change_reply(
    outcome: Result<ChangeResponse<KeyDetails>, gateway::GatewayError>,
) -> HandlerResult {
    Reply::from_change(outcome?, to_response)
}

fn to_response(response: KeyDetails) -> HandlerResult {
    let revision = response.key.revision.0;
    Ok(Reply::json(&render::key(response))?.with_revision(revision))
}

fn life_patch(body: &wire::UpdateKey) -> LifecyclePatch {
    let rotation = body.rotation.value().cloned().unwrap_or_default();
    let limits = match &body.limits {
        Patch::Keep => wire::LimitsPatch::default(),
        Patch::Clear => wire::LimitsPatch { uses: Patch::Clear, bytes: Patch::Clear },
        Patch::Set(limits) => limits.clone(),
    };
    LifecyclePatch {
        activate_at: edit(&body.activate_at, date),
        deactivate_at: edit(&body.deactivate_at, date),
        expires_at: edit(&body.expires_at, date),
        material_expires_at: edit(&body.material_expires_at, date),
        decrypt_from: edit(&body.decrypt_from, Version),
        protect_from: edit(&body.protect_from, Version),
        jitter: edit(&rotation.jitter, span),
        retire_after: edit(&rotation.retire_after, span),
        uses_max: edit(&limits.uses, u64::from),
        bytes_max: edit(&limits.bytes, u64::from),
        destruction_unused_for: edit(&body.destruction_unused_for, span),
        policy_only: edit(&body.policy_only, |it| it),
    }
}

fn key_patch(body: wire::UpdateKey) -> Result<KeyPatch, ApiError> {
    let rotation_period = match body.rotation {
        Patch::Keep => None,
        Patch::Clear => Some(None),
        Patch::Set(RotationPatch { period, next_at, .. }) => {
            reject_next_at(next_at)?;
            match period {
                Patch::Keep => None,
                // Clearing the period turns automatic rotation off.
                Patch::Clear => Some(None),
                Patch::Set(period) => Some(Some(span(period))),
            }
        }
    };
    let (clear_labels, labels) = match body.labels {
        Patch::Keep => (false, None),
        Patch::Clear => (true, None),
        Patch::Set(labels) => (false, Some(label_patch(labels)?)),
    };
    Ok(KeyPatch {
        description: match body.description {
            Patch::Keep => None,
            Patch::Clear => Some(String::new()),
            Patch::Set(description) => Some(description),
        },
        labels: labels.unwrap_or_default(),
        clear_labels,
        rotation_period,
        deletion_protection: match body.deletion_protection {
            Patch::Keep => None,
            Patch::Clear => Some(false),
            Patch::Set(protected) => Some(protected),
        },
    })
}

pub(super) fn labels(labels: BTreeMap<String, String>) -> Result<BTreeMap<Label, Label>, ApiError> {
    let label = |(name, value)| Ok((Label::name(name)?, Label::value(value)?));
    labels.into_iter().map(label).collect::<Result<_, LabelError>>().map_err(invalid)
}

fn label_patch(
    labels: BTreeMap<String, Option<String>>,
) -> Result<BTreeMap<Label, Option<Label>>, ApiError> {
    let label = |(name, value): (String, Option<String>)| {
        Ok((Label::name(name)?, value.map(Label::value).transpose()?))
    };
    labels.into_iter().map(label).collect::<Result<_, LabelError>>().map_err(invalid)
}

fn invalid(error: LabelError) -> ApiError {
    ApiError::invalid(error.to_string())
}

fn reject_next_at(next_at: Option<wire::Time>) -> Result<(), ApiError> {
    match next_at {
        None => Ok(()),
        Some(_) => {
            Err(ApiError::invalid("`rotation.next_at` cannot be set: it is computed from `period`"))
        }
    }
}

#[cfg(test)]
mod tests {
    use model_types::Span;

    use super::*;

    fn patched(json: &str) -> Result<KeyPatch, ApiError> {
        key_patch(serde_json::from_str(json).unwrap())
    }

    #[test]
    fn a_linked_key_cannot_be_created_without_a_link() {
        let create = |origin| {
            let body = wire::CreateKey { name: "a".into(), origin, ..wire::CreateKey::default() };
            new_key(body, Vec::new())
        };
        assert!(create(Some(wire::Origin::External)).is_ok());
        assert!(create(Some(wire::Origin::Linked)).is_err());
    }

    #[test]
    fn a_merge_patch_keeps_clears_or_sets() {
        assert_eq!(patched("{}").unwrap(), KeyPatch::default());
        let cleared = patched(
            r#"{"description":null,"labels":null,"rotation":null,"deletion_protection":null}"#,
        )
        .unwrap();
        let expected = KeyPatch {
            description: Some(String::new()),
            clear_labels: true,
            rotation_period: Some(None),
            deletion_protection: Some(false),
            ..KeyPatch::default()
        };
        assert_eq!(cleared, expected);
        let set = patched(r#"{"labels":{"a":"1","b":null},"rotation":{"period":"90d"}}"#).unwrap();
        let label = |text| Label::value(text).unwrap();
        assert_eq!(set.labels[&label("a")], Some(label("1")));
        assert_eq!(set.labels[&label("b")], None);
        assert_eq!(set.rotation_period, Some(Some(Span::from_hours(90 * 24))));
        let ended = patched(r#"{"rotation":{"period":null}}"#).unwrap();
        assert_eq!(ended.rotation_period, Some(None), "a nested null must clear the period");
        assert_eq!(patched(r#"{"rotation":{}}"#).unwrap().rotation_period, None);
        assert!(patched(r#"{"rotation":{"next_at":"2030-01-01T00:00:00Z"}}"#).is_err());
    }
}
