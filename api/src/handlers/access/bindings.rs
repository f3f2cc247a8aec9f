//! `/v1/bindings` and `/v1/cluster/bindings`: role bindings.

use axum::http::StatusCode;
use gateway::requests::{CreateBinding, DeleteBinding, ListBindings};
use gateway::{Dispatcher, Services};
use model_types::BindingId;

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;
use crate::routes::route::Parameter;

pub(crate) const LIST: &[Parameter] = &[
    pagination::SIZE,
    pagination::TOKEN,
    Parameter {
        name: "subject",
        values: &[],
        description: "Only bindings of this principal or group",
    },
    Parameter {
        name: "role",
        values: &merkle_log::ROLES,
        description: "Only bindings of this role",
    },
];

pub(crate) async fn create(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let change = CreateBinding { place: call.scope()?, new: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |created| {
        Ok(Reply::json(&created)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let subject = call.parameter("subject").map(str::to_owned);
    let role = call.parameter("role").and_then(|it| it.parse().ok());
    let request =
        ListBindings { place: call.scope()?, subject, role, page: pagination::page(&call)? };
    let response = dispatcher.dispatch(&call.request, &request).await?;
    Reply::from_read(response, |(bindings, last)| {
        Reply::json(&wire::Bindings { bindings, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn delete(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let id = BindingId::parse(call.segment("id"))
        .ok_or_else(|| ApiError::not_found("no such binding"))?;
    Reply::from_change(
        dispatcher.dispatch(&call.request, &DeleteBinding { place: call.scope()?, id }).await?,
        |()| Ok(Reply::no_content()),
    )
}
