//! `/v1/aliases` and `/v1/keys/{name}/tags`.

use gateway::requests::{DeleteAlias, ListAliases, PutAlias, SetTags, ShowAlias};
use gateway::{AliasCondition, Dispatcher, Services};

use crate::parse::pagination;
use crate::parse::request::{RestRequest, key_name};
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;
use crate::routes::route::Parameter;

pub(crate) const LIST: &[Parameter] = &[
    pagination::SIZE,
    pagination::TOKEN,
    Parameter { name: "key", values: &[], description: "Only the aliases of this key" },
];

pub(crate) async fn put(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = key_name("key", &call.json::<wire::PutAlias>()?.key)?;
    let alias = call.segment("alias").to_owned();
    let request = PutAlias { name, alias, condition: AliasCondition::Any };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |alias| {
        Reply::json(&alias)
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let key = call.parameter("key").map(|key| key_name("key", key)).transpose()?;
    let request = ListAliases { key, has_key_names: false, page: pagination::page(&call)? };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |(aliases, last)| {
        Reply::json(&wire::Aliases { aliases, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = ShowAlias { alias: call.segment("alias").to_owned() };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |alias| {
        Reply::json(&alias)
    })
}

pub(crate) async fn delete(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let request = DeleteAlias { alias: call.segment("alias").to_owned() };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |()| {
        Ok(Reply::no_content())
    })
}

pub(crate) async fn set_tags(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let (name, wire::SetTags { set, remove }) = (call.key_name()?, call.json()?);
    Reply::from_change(
        dispatcher.dispatch(&call.request, &SetTags { name, set, remove }).await?,
        |details| {
            let key = render::key(details);
            Ok(Reply::json(&key)?.with_revision(key.revision))
        },
    )
}
