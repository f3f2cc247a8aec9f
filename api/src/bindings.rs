//! `/v1/bindings` and `/v1/cluster/bindings`: who holds which role.

use axum::http::StatusCode;
use gateway::asks::{CreateBinding, DeleteBinding, ListBindings};
use gateway::{Edge, Services};
use model_types::BindingId;

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::problem::Refusal;
use crate::reply::Reply;
use crate::route::Parameter;

pub(crate) const LIST: &[Parameter] = &[
    page::SIZE,
    page::TOKEN,
    Parameter { name: "subject", words: &[], describe: "Only those of this principal or group" },
    Parameter { name: "role", words: &merkle_log::ROLES, describe: "Only those of this role" },
];

pub(crate) async fn create(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(
        edge.ask(&call.request, &CreateBinding { place: call.place()?, new: call.json()? }).await?,
        |made| Ok(Reply::json(&made)?.status(StatusCode::CREATED)),
    )
}

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let (subject, role) = (
        call.parameter("subject").map(str::to_owned),
        call.parameter("role").and_then(|it| it.parse().ok()),
    );
    let ask = ListBindings { place: call.place()?, subject, role, page: page::page(&call)? };
    let seen = edge.ask(&call.request, &ask).await?;
    Reply::seen(seen, |(bindings, last)| {
        Reply::json(&wire::Bindings { bindings, next_page_token: page::token(last) })
    })
}

pub(crate) async fn delete(edge: Edge<Services>, call: Call) -> Answer {
    let id = BindingId::parse(call.segment("id"))
        .ok_or_else(|| Refusal::not_found("no such binding"))?;
    Reply::changed(
        edge.ask(&call.request, &DeleteBinding { place: call.place()?, id }).await?,
        |()| Ok(Reply::done()),
    )
}
