//! `/v1/audit/sinks`: the external systems that receive audit records.

use axum::http::StatusCode;
use gateway::requests::{CreateSink, DeleteSink, ListSinks, ShowSink, UpdateSink};
use gateway::{Dispatcher, Services};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn create(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::CreateSink { id, kind, options, filter, position, transport } = call.json()?;
    let new = values::audit::CreateSink { id, kind, options, filter, position };
    let created = dispatcher.dispatch(&call.request, &CreateSink { new, transport }).await?;
    Reply::from_change(created, |sink| Ok(Reply::json(&sink)?.status(StatusCode::CREATED)))
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let response =
        dispatcher.dispatch(&call.request, &ListSinks { page: pagination::page(&call)? }).await?;
    Reply::from_read(response, |(sinks, last)| {
        Reply::json(&wire::Sinks { sinks, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let response =
        dispatcher.dispatch(&call.request, &ShowSink { id: call.segment("id").into() }).await?;
    Reply::from_read(response, |sink| Reply::json(&sink))
}

pub(crate) async fn update(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::UpdateSink { options, filter, position, transport } = call.json()?;
    let patch = values::audit::UpdateSink { options, filter, position };
    let update = UpdateSink { id: call.segment("id").into(), patch, transport };
    Reply::from_change(dispatcher.dispatch(&call.request, &update).await?, |sink| {
        Reply::json(&sink)
    })
}

pub(crate) async fn delete(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let deleted =
        dispatcher.dispatch(&call.request, &DeleteSink { id: call.segment("id").into() }).await?;
    Reply::from_change(deleted, |()| Ok(Reply::no_content()))
}
