//! Sets, removes and lists tags.

use std::collections::{BTreeMap, BTreeSet};

use gateway::requests::SetTags;
use model_types::limits::{KEY_TAGS_MAX, TAG_NAME_MAX, TAG_VALUE_MAX};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::{Call, HandlerResult};
use crate::error::{AwsError, Code};
use crate::input::{PageInput, check_length};
use crate::reply::Reply;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Tag {
    tag_key: String,
    tag_value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TagInput {
    key_id: String,
    tags: Vec<Tag>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct UntagInput {
    key_id: String,
    tag_keys: BTreeSet<String>,
}

pub(super) async fn tag(call: &mut Call<'_>) -> HandlerResult {
    let input: TagInput = call.input()?;
    change(call, &input.key_id, parse_tags(input.tags)?, BTreeSet::new()).await
}

pub(super) async fn untag(call: &mut Call<'_>) -> HandlerResult {
    let input: UntagInput = call.input()?;
    change(call, &input.key_id, BTreeMap::new(), input.tag_keys).await
}

async fn change(
    call: &mut Call<'_>,
    key_id: &str,
    set: BTreeMap<String, String>,
    remove: BTreeSet<String>,
) -> HandlerResult {
    let name = call.target(key_id).await?.name;
    let result = call.dispatch(&SetTags { name, set, remove }).await;
    result.map(|_| Reply::Empty).map_err(|error| match error.service() {
        Some(quota @ pipeline::Error::QuotaExceeded(_)) => Code::Tag.with(quota.to_string()),
        Some(_) | None => error.for_fields(&["set", "remove"], Code::Tag),
    })
}

pub(super) async fn list(call: &mut Call<'_>) -> HandlerResult {
    let page = call.input::<PageInput>()?.page(call.operation.name, 50, 50)?;
    let mut tags = super::keys::show(call).await?.tags;
    tags.retain(|name, _| Some(name) > page.after.as_ref());
    let next = tags.keys().nth(page.size - 1).filter(|_| tags.len() > page.size).cloned();
    let items =
        tags.iter().take(page.size).map(|(name, value)| json!({"TagKey": name, "TagValue": value}));
    Ok(call.page("Tags", items.collect::<Value>(), next))
}

pub(super) fn parse_tags(tags: Vec<Tag>) -> Result<BTreeMap<String, String>, AwsError> {
    if tags.len() > KEY_TAGS_MAX {
        return Err(Code::Tag.invalid(format!("A key may have at most {KEY_TAGS_MAX} tags.")));
    }
    let mut parsed = BTreeMap::new();
    for Tag { tag_key, tag_value } in tags {
        check_length("TagKey", tag_key.chars().count(), 1..=TAG_NAME_MAX)?;
        check_length("TagValue", tag_value.chars().count(), 0..=TAG_VALUE_MAX)?;
        if tag_key.starts_with("aws:") {
            return Err(Code::Tag.invalid("Tag keys that start with aws: are reserved."));
        }
        if parsed.insert(tag_key, tag_value).is_some() {
            return Err(Code::Tag.invalid("Duplicate tag keys"));
        }
    }
    Ok(parsed)
}
