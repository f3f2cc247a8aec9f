//! Creates, moves, lists and deletes aliases. A key's native name appears as an alias that cannot be changed.

use gateway::AliasCondition;
use gateway::requests::{DeleteAlias, ListAliases, PutAlias};
use model_types::KeyId;
use pipeline::Error;
use serde::Deserialize;
use serde_json::json;

use crate::arn::{self, KeyReference};
use crate::call::{Call, HandlerResult};
use crate::error::{AwsError, Code};
use crate::input::PageInput;
use crate::reply::{Reply, timestamp};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PutInput {
    alias_name: String,
    target_key_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DeleteInput {
    alias_name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListInput {
    key_id: Option<String>,
}

pub(super) async fn create(call: &mut Call<'_>) -> HandlerResult {
    put(call, AliasCondition::Absent).await
}

pub(super) async fn update(call: &mut Call<'_>) -> HandlerResult {
    put(call, AliasCondition::Present).await
}

async fn put(call: &mut Call<'_>, condition: AliasCondition) -> HandlerResult {
    let input: PutInput = call.input()?;
    let is_new = condition == AliasCondition::Absent && input.alias_name.starts_with("alias/");
    let alias = parse_name(
        &input.alias_name,
        if is_new { Code::InvalidAliasName } else { Code::Validation },
    )?;
    if let KeyReference::Alias(_) = arn::parse_key(&call.account, &input.target_key_id)? {
        return Err(Code::Validation.invalid("Aliases must refer to keys. Not aliases"));
    }
    let name = call.target(&input.target_key_id).await?.name;
    let result = call.dispatch(&PutAlias { name, alias: alias.into(), condition }).await;
    finish(call, alias, result.map(drop)).await
}

pub(super) async fn delete(call: &Call<'_>) -> HandlerResult {
    let input: DeleteInput = call.input()?;
    let alias = parse_name(&input.alias_name, Code::Validation)?;
    let result = call.dispatch(&DeleteAlias { alias: alias.into() }).await;
    finish(call, alias, result.map(drop)).await
}

pub(super) async fn list(call: &mut Call<'_>) -> HandlerResult {
    let page = call.input::<PageInput>()?.page(call.operation.name, 50, 100)?;
    let key = match call.input::<ListInput>()?.key_id {
        Some(key_id) => Some(call.target(&key_id).await?.name),
        None => None,
    };
    let (aliases, next) =
        call.dispatch(&ListAliases { key, has_key_names: true, page }).await?.value;
    let render = |alias: &values::Alias| {
        json!({
            "AliasName": format!("alias/{}", alias.name), "AliasArn": arn::resource_arn(&call.account, format_args!("alias/{}", alias.name)),
            "TargetKeyId": KeyId::parse(&alias.key_id).map(KeyId::to_uuid),
            "CreationDate": timestamp(alias.created_at.0), "LastUpdatedDate": timestamp(alias.updated_at.0),
        })
    };
    Ok(call.page("Aliases", aliases.iter().map(render).collect::<Vec<_>>(), next))
}

fn parse_name(text: &str, code: Code) -> Result<&str, AwsError> {
    let message = "An alias must start with alias/ but not with alias/aws/, and have 1 to 250 more letters, digits, /, _ and -.";
    text.strip_prefix("alias/")
        .filter(|name| model_types::is_alias_name(name))
        .ok_or_else(|| code.invalid(message))
}

/// Returns `result`, with a clearer error if `alias` is a key's own name and so cannot be changed.
async fn finish(call: &Call<'_>, alias: &str, result: Result<(), AwsError>) -> HandlerResult {
    if result.as_ref().is_err_and(|error| matches!(error.service(), Some(Error::NotFound(_)))) {
        let key = call.gateway.dispatcher().find_aliased_key(&call.request, alias).await?;
        if key.is_some_and(|key| key.name == alias && key.state.destroyed_at().is_none()) {
            return Err(Code::InvalidState
                .with("This alias is its key's name in Strongroom, and cannot be changed."));
        }
    }
    result.map(|()| Reply::Empty)
}
