//! The supported operations, and the version that introduced each.

mod create;
mod derive;
mod digest;
mod discovery;
mod edit_attributes;
mod encryption;
mod get;
mod lifecycle;
mod locate;
mod read_attributes;
mod register;
mod signing;
mod tools;
mod wrapping;

use futures_util::future::BoxFuture;
use gateway::{KeyReference, OperationResult, SecretOutput};
use model_types::{Action, KeyId};
use ttlv::Item;
use ttlv::enums::operation;
use ttlv::tag;

use crate::attributes::computed::attributes_of;
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::{Session, unexpected};
use crate::version::{V1_0, V1_1, V1_2, V2_0, Version};

/// The fields of a response payload, or why the operation failed.
type Response = Result<Vec<Item>, Failure>;

pub(crate) struct Operation {
    number: u32,
    since: Version,
    /// The value of the metrics' `operation` label.
    pub(crate) label: &'static str,
    /// The action that the audit log records if the operation is invalid.
    pub(crate) action: Option<Action>,
    pub(crate) run: for<'a> fn(&'a mut Session<'_>, &'a Item) -> BoxFuture<'a, Response>,
}

macro_rules! operations {
    ($($number:ident, $since:ident, $action:expr, $module:ident::$function:ident;)+) => {
        const OPERATIONS: &[Operation] = &[$(Operation {
            number: operation::$number,
            since: $since,
            label: stringify!($function),
            action: $action,
            run: |session, payload| Box::pin($module::$function(session, payload)),
        }),+];
    };
}

#[rustfmt::skip]
operations! {
    CREATE,             V1_0, Some(Action::CreateObject),           create::create;
    CREATE_KEY_PAIR,    V1_0, Some(Action::CreateObject),           create::create_key_pair;
    REGISTER,           V1_0, Some(Action::CreateObject),           register::register;
    REKEY,              V1_0, Some(Action::CreateObject),           create::rekey;
    DERIVE_KEY,         V1_0, Some(Action::DeriveObject),           derive::derive_key;
    LOCATE,             V1_0, Some(Action::FindObjects),            locate::locate;
    CHECK,              V1_0, Some(Action::ShowAttributes),         read_attributes::check;
    GET,                V1_0, Some(Action::FetchObject),            get::get;
    GET_ATTRIBUTES,     V1_0, Some(Action::ShowAttributes),         read_attributes::get_attributes;
    GET_ATTRIBUTE_LIST, V1_0, Some(Action::ShowAttributes),         read_attributes::get_attribute_list;
    ADD_ATTRIBUTE,      V1_0, Some(Action::SetAttributes),          edit_attributes::add_attribute;
    MODIFY_ATTRIBUTE,   V1_0, Some(Action::SetAttributes),          edit_attributes::modify_attribute;
    DELETE_ATTRIBUTE,   V1_0, Some(Action::SetAttributes),          edit_attributes::delete_attribute;
    ACTIVATE,           V1_0, Some(Action::ActivateKey),            lifecycle::activate;
    REVOKE,             V1_0, Some(Action::DeactivateObject),       lifecycle::revoke;
    DESTROY,            V1_0, Some(Action::ScheduleKeyDestruction), lifecycle::destroy;
    QUERY,              V1_0, None,                                 discovery::query;
    REKEY_KEY_PAIR,     V1_1, Some(Action::CreateObject),           create::rekey_key_pair;
    DISCOVER_VERSIONS,  V1_1, None,                                 discovery::discover_versions;
    ENCRYPT,            V1_2, Some(Action::Encrypt),                encryption::encrypt;
    DECRYPT,            V1_2, Some(Action::Decrypt),                encryption::decrypt;
    SIGN,               V1_2, Some(Action::Sign),                   signing::sign;
    SIGNATURE_VERIFY,   V1_2, Some(Action::Verify),                 signing::signature_verify;
    MAC,                V1_2, Some(Action::Mac),                    signing::mac;
    MAC_VERIFY,         V1_2, Some(Action::VerifyMac),              signing::mac_verify;
    RNG_RETRIEVE,       V1_2, Some(Action::DrawRandom),             tools::rng_retrieve;
    HASH,               V1_2, Some(Action::Hash),                   tools::hash;
    SET_ATTRIBUTE,      V2_0, Some(Action::SetAttributes),          edit_attributes::set_attribute;
}

impl Operation {
    pub(crate) fn find(number: u32, version: Version) -> Option<&'static Self> {
        Self::all_in(version).find(|operation| operation.number == number)
    }

    fn all_in(version: Version) -> impl Iterator<Item = &'static Self> {
        OPERATIONS.iter().filter(move |operation| operation.since <= version)
    }
}

fn identifier(id: KeyId) -> Item {
    tag::UNIQUE_IDENTIFIER.text(id.to_uuid())
}

/// The Cryptographic Parameters in `fields` or, if it has none, the first ones stored with the key.
async fn parameters_for(
    session: &Session<'_>,
    fields: &Item,
    key: &KeyReference,
) -> Result<Option<Item>, Failure> {
    if let Some(own) = own_parameters(fields)? {
        return Ok(Some(own.clone()));
    }
    let stored = attributes_of(&session.show(key.name.clone()).await?).into_iter();
    Ok(stored
        .map(|attribute| attribute.item)
        .find(|item| item.tag == tag::CRYPTOGRAPHIC_PARAMETERS))
}

fn own_parameters(fields: &Item) -> Result<Option<&Item>, Failure> {
    if [tag::INIT_INDICATOR, tag::CORRELATION_VALUE].iter().any(|tag| fields.first(*tag).is_some())
    {
        return Err(Reason::FeatureNotSupported
            .because("streaming is not supported: send all data in one operation"));
    }
    Ok(fields
        .optional::<&Item>(tag::CRYPTOGRAPHIC_PARAMETERS)?
        .filter(|parameters| !parameters.children().is_empty()))
}

/// The result of a batch with one item.
fn only(
    results: Vec<Result<OperationResult, pipeline::Error>>,
) -> Result<OperationResult, Failure> {
    Ok(results.into_iter().next().ok_or_else(unexpected)??)
}

fn plaintext(secret: Option<SecretOutput>) -> Result<crypto::SecretBytes, Failure> {
    match secret {
        Some(SecretOutput::Plain(secret)) => Ok(secret),
        Some(SecretOutput::Sealed(_)) | None => Err(unexpected().into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_exactly_the_supported_operations() {
        let manual = include_str!("../../../docs/using/kmip.md");
        let table = manual.split("## Operations").nth(1).unwrap().split("\n## ").next().unwrap();
        let cells =
            table.lines().filter_map(|line| line.strip_prefix("| ")?.split(" |").next()).skip(1);
        let label = |name: &str| name.to_lowercase().replace('-', "").replace(' ', "_");
        let mut listed: Vec<_> = cells.flat_map(|cell| cell.split(", ")).map(label).collect();
        let mut supported: Vec<_> = OPERATIONS.iter().map(|operation| operation.label).collect();
        listed.sort_unstable();
        supported.sort_unstable();
        assert_eq!(listed, supported);
    }
}
