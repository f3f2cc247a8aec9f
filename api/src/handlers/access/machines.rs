//! `/v1/machines`: workloads that log in with a secret.

use axum::http::StatusCode;
use gateway::requests::{
    CreateMachine, CreateMachineSecret, ListMachines, RevokeMachine, RevokeMachineSecret,
    ShowMachine,
};
use gateway::{Dispatcher, Recipient, Services};
use model_types::TokenId;

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn create(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let change = CreateMachine { new: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, |created| {
        Ok(Reply::json(&created)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let response = dispatcher
        .dispatch(&call.request, &ListMachines { page: pagination::page(&call)? })
        .await?;
    Reply::from_read(response, |(machines, last)| {
        Reply::json(&wire::Machines { machines, next_page_token: pagination::token(last) })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_read(
        dispatcher
            .dispatch(&call.request, &ShowMachine { name: call.path_name("machine")? })
            .await?,
        reply_with_revision,
    )
}

pub(crate) async fn revoke(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_change(
        dispatcher
            .dispatch(&call.request, &RevokeMachine { name: call.path_name("machine")? })
            .await?,
        |()| Ok(Reply::no_content()),
    )
}

pub(crate) async fn create_secret(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let mut new: wire::CreateMachineSecret = call.json_or_default()?;
    let recipient = new.recipient.take().map(|public| Recipient::new(public.0, &[]));
    let request = CreateMachineSecret { name: call.path_name("machine")?, new, recipient };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |(id, secret)| {
        let created = wire::CreatedMachineSecret { id: id.to_string(), secret: None, sealed: None };
        Ok(Reply::with_text(&created, "secret", secret)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn revoke_secret(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let id =
        TokenId::parse(call.segment("id")).ok_or_else(|| ApiError::not_found("no such secret"))?;
    let request = RevokeMachineSecret { name: call.path_name("machine")?, id };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |()| {
        Ok(Reply::no_content())
    })
}

#[expect(clippy::needless_pass_by_value, reason = "`Reply` passes the response by value")]
fn reply_with_revision(machine: wire::Machine) -> HandlerResult {
    Ok(Reply::json(&machine)?.with_revision(machine.revision))
}
