//! `/v1/namespaces`: tenants.

use axum::http::StatusCode;
use gateway::asks::{
    CreateNamespace, DeleteNamespace, FreezeNamespace, ListNamespaces, ShowNamespace,
    ThawNamespace, UpdateNamespace,
};
use gateway::{Edge, Services};

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::reply::Reply;

pub(crate) async fn create(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(edge.ask(&call.request, &CreateNamespace { new: call.json()? }).await?, |made| {
        Ok(Reply::json(&made)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let seen = edge.ask(&call.request, &ListNamespaces { page: page::page(&call)? }).await?;
    Reply::seen(seen, |(namespaces, last)| {
        Reply::json(&wire::Namespaces { namespaces, next_page_token: page::token(last) })
    })
}

pub(crate) async fn show(edge: Edge<Services>, call: Call) -> Answer {
    Reply::seen(edge.ask(&call.request, &ShowNamespace {}).await?, |shown| {
        Ok(Reply::json(&shown)?.at(shown.revision))
    })
}

pub(crate) async fn update(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(
        edge.ask(&call.request, &UpdateNamespace { patch: call.json()? }).await?,
        |changed| Ok(Reply::json(&changed)?.at(changed.revision)),
    )
}

pub(crate) async fn freeze(edge: Edge<Services>, call: Call) -> Answer {
    call.no_body()?;
    Reply::changed(edge.ask(&call.request, &FreezeNamespace {}).await?, |changed| {
        Ok(Reply::json(&changed)?.at(changed.revision))
    })
}

pub(crate) async fn thaw(edge: Edge<Services>, call: Call) -> Answer {
    call.no_body()?;
    Reply::changed(edge.ask(&call.request, &ThawNamespace {}).await?, |changed| {
        Ok(Reply::json(&changed)?.at(changed.revision))
    })
}

pub(crate) async fn delete(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(edge.ask(&call.request, &DeleteNamespace {}).await?, |()| Ok(Reply::done()))
}
