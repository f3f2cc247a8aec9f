//! `/v1/machines`: workloads that log in with a secret.

use axum::http::StatusCode;
use gateway::asks::{
    CreateMachine, CreateMachineSecret, ListMachines, RevokeMachine, RevokeMachineSecret,
    ShowMachine,
};
use gateway::{Edge, Recipient, Services};
use model_types::TokenId;

use crate::answer::Answer;
use crate::call::Call;
use crate::page;
use crate::problem::Refusal;
use crate::reply::Reply;

pub(crate) async fn create(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(edge.ask(&call.request, &CreateMachine { new: call.json()? }).await?, |made| {
        Ok(Reply::json(&made)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    let seen = edge.ask(&call.request, &ListMachines { page: page::page(&call)? }).await?;
    Reply::seen(seen, |(machines, last)| {
        Reply::json(&wire::Machines { machines, next_page_token: page::token(last) })
    })
}

pub(crate) async fn show(edge: Edge<Services>, call: Call) -> Answer {
    Reply::seen(
        edge.ask(&call.request, &ShowMachine { name: call.name_of("machine")? }).await?,
        |shown| Ok(Reply::json(&shown)?.at(shown.revision)),
    )
}

pub(crate) async fn revoke(edge: Edge<Services>, call: Call) -> Answer {
    Reply::changed(
        edge.ask(&call.request, &RevokeMachine { name: call.name_of("machine")? }).await?,
        |()| Ok(Reply::done()),
    )
}

pub(crate) async fn create_secret(edge: Edge<Services>, call: Call) -> Answer {
    let mut new: wire::CreateMachineSecret = call.json_or_default()?;
    let recipient = new.recipient.take().map(|public| Recipient::new(public.0, &[]));
    let ask = CreateMachineSecret { name: call.name_of("machine")?, new, recipient };
    Reply::changed(edge.ask(&call.request, &ask).await?, |(id, secret)| {
        let made = wire::CreatedMachineSecret { id: id.to_string(), secret: None, sealed: None };
        Ok(Reply::with_text(&made, "secret", secret)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn revoke_secret(edge: Edge<Services>, call: Call) -> Answer {
    let id =
        TokenId::parse(call.segment("id")).ok_or_else(|| Refusal::not_found("no such secret"))?;
    let ask = RevokeMachineSecret { name: call.name_of("machine")?, id };
    Reply::changed(edge.ask(&call.request, &ask).await?, |()| Ok(Reply::done()))
}
