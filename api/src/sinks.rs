//! `/v1/audit/sinks`: where the audit log is sent.

use axum::http::StatusCode;
use gateway::asks::{CreateSink, DeleteSink, ListSinks, ShowSink, UpdateSink};
use gateway::{Edge, Services};
use wire::Extended;

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::reply::Reply;

pub(crate) async fn create(edge: Edge<Services>, call: Call) -> Answer {
    let Extended { base: new, extension: transport } = call.json()?;
    let created = edge.ask(&call.request, &CreateSink { new, transport }).await?;
    Reply::changed(created, |sink| Ok(Reply::json(&sink)?.status(StatusCode::CREATED)))
}

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let seen = edge.ask(&call.request, &ListSinks { page: page::page(&call)? }).await?;
    Reply::seen(seen, |(sinks, last)| {
        Reply::json(&wire::Sinks { sinks, next_page_token: page::token(last) })
    })
}

pub(crate) async fn show(edge: Edge<Services>, call: Call) -> Answer {
    let seen = edge.ask(&call.request, &ShowSink { id: call.segment("id").into() }).await?;
    Reply::seen(seen, |sink| Reply::json(&sink))
}

pub(crate) async fn update(edge: Edge<Services>, call: Call) -> Answer {
    let Extended { base: patch, extension: transport } = call.json()?;
    let update = UpdateSink { id: call.segment("id").into(), patch, transport };
    Reply::changed(edge.ask(&call.request, &update).await?, |sink| Reply::json(&sink))
}

pub(crate) async fn delete(edge: Edge<Services>, call: Call) -> Answer {
    let deleted = edge.ask(&call.request, &DeleteSink { id: call.segment("id").into() }).await?;
    Reply::changed(deleted, |()| Ok(Reply::done()))
}
