//! Amazon Resource Names, and the other ways in which a request names a key.

use gateway::AwsAccount;
use model::Principal;
use model_types::KeyId;

use crate::error::{AwsError, Code};

/// What a `KeyId` member refers to.
#[derive(Debug, PartialEq)]
pub(crate) enum KeyReference<'a> {
    Id(KeyId),
    /// The name without `alias/`.
    Alias(&'a str),
    /// A key of another account or region, or text that cannot be an id.
    Unknown,
}

pub(crate) fn resource_arn(account: &AwsAccount, resource: std::fmt::Arguments<'_>) -> String {
    format!("arn:aws:kms:{}:{}:{resource}", account.region, account.id)
}

pub(crate) fn key_arn(account: &AwsAccount, id: KeyId) -> String {
    resource_arn(account, format_args!("key/{}", id.to_uuid()))
}

pub(crate) fn root_arn(account: &AwsAccount) -> String {
    format!("arn:aws:iam::{}:root", account.id)
}

pub(crate) fn parse_key<'a>(
    account: &AwsAccount,
    text: &'a str,
) -> Result<KeyReference<'a>, AwsError> {
    let by_id = |text| KeyId::parse_any(text).map_or(KeyReference::Unknown, KeyReference::Id);
    let Some(arn) = text.strip_prefix("arn:") else {
        return Ok(text.strip_prefix("alias/").map_or_else(|| by_id(text), KeyReference::Alias));
    };
    let invalid = || {
        Code::InvalidArn.invalid(
            "The ARN must have the form arn:aws:kms:REGION:ACCOUNT:key/ID or …:alias/NAME.",
        )
    };
    let [partition, "kms", region, id, resource] = arn.splitn(5, ':').collect::<Vec<_>>()[..]
    else {
        return Err(invalid());
    };
    let reference = match resource.split_once('/') {
        Some(("key", id)) => by_id(id),
        Some(("alias", name)) => KeyReference::Alias(name),
        Some(_) | None => return Err(invalid()),
    };
    let is_own = partition == "aws" && region == account.region && id == account.id.to_string();
    Ok(if is_own { reference } else { KeyReference::Unknown })
}

/// Parses what [`Principal::arn`] writes.
pub(crate) fn parse_principal(account: &AwsAccount, text: &str) -> Option<Principal> {
    Principal::parse(text.strip_prefix(&format!("arn:aws:iam::{}:user/", account.id))?)
}

#[test]
fn a_key_is_named_by_id_alias_or_arn() {
    let account = AwsAccount { region: "r".into(), id: 12 };
    let id = KeyId([7; 16]);
    for (text, expected) in [
        (id.to_uuid(), Some(KeyReference::Id(id))),
        (key_arn(&account, id), Some(KeyReference::Id(id))),
        ("alias/a/b".into(), Some(KeyReference::Alias("a/b"))),
        ("arn:aws:kms:r:12:alias/a".into(), Some(KeyReference::Alias("a"))),
        ("arn:aws:kms:r:13:alias/a".into(), Some(KeyReference::Unknown)),
        ("arn:aws:kms:s:12:alias/a".into(), Some(KeyReference::Unknown)),
        ("arn:aws-cn:kms:r:12:alias/a".into(), Some(KeyReference::Unknown)),
        ("orders".into(), Some(KeyReference::Unknown)),
        ("arn:aws:s3:r:12:key/a".into(), None),
        ("arn:aws:kms:r:12".into(), None),
    ] {
        assert_eq!(parse_key(&account, &text).ok(), expected, "{text}");
    }
}
