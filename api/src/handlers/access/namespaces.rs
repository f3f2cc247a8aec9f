//! `/v1/namespaces`: namespaces, which isolate tenants from each other.

use axum::http::StatusCode;
use gateway::requests::{
    CreateNamespace, DeleteNamespace, FreezeNamespace, ListNamespaces, ShowNamespace,
    ThawNamespace, UpdateNamespace,
};
use gateway::{Dispatcher, Services};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn create(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let change = CreateNamespace { new: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |created| {
        Ok(Reply::json(&created)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let response = dispatcher
        .dispatch(&call.request, &ListNamespaces { page: pagination::page(&call)? })
        .await?;
    Reply::from_read(response, |(namespaces, last)| {
        Reply::json(&wire::Namespaces { namespaces, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_read(
        dispatcher.dispatch(&call.request, &ShowNamespace {}).await?,
        reply_with_revision,
    )
}

pub(crate) async fn update(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let change = UpdateNamespace { patch: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, reply_with_revision)
}

pub(crate) async fn freeze(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    call.no_body()?;
    Reply::from_change(
        dispatcher.dispatch(&call.request, &FreezeNamespace {}).await?,
        reply_with_revision,
    )
}

pub(crate) async fn thaw(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    call.no_body()?;
    Reply::from_change(
        dispatcher.dispatch(&call.request, &ThawNamespace {}).await?,
        reply_with_revision,
    )
}

pub(crate) async fn delete(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_change(dispatcher.dispatch(&call.request, &DeleteNamespace {}).await?, |()| {
        Ok(Reply::no_content())
    })
}

#[expect(clippy::needless_pass_by_value, reason = "`Reply` passes the response by value")]
fn reply_with_revision(namespace: wire::Namespace) -> HandlerResult {
    Ok(Reply::json(&namespace)?.with_revision(namespace.revision))
}
