//! `/v1/machines`: workloads that log in with a secret.

use axum::http::StatusCode;
use gateway::requests::{
    CreateMachine, CreateMachineSecret, ListMachines, RevokeMachine, RevokeMachineSecret,
    ShowMachine,
};
use gateway::{Dispatcher, Recipient, Services};
use model_types::TokenId;

use crate::convert::Convert;
use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn create(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let change = CreateMachine { new: call.json::<wire::CreateMachine>()?.convert() };
    Reply::changed(dispatcher.dispatch(&call.request, &change).await?, |made| {
        Ok(Reply::json(&made.convert())?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let seen = dispatcher
        .dispatch(&call.request, &ListMachines { page: pagination::page(&call)? })
        .await?;
    Reply::seen(seen, |(machines, last)| {
        Reply::json(&wire::Machines {
            machines: machines.convert(),
            next_page_token: pagination::token(last),
        })
    })
}

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::seen(
        dispatcher.dispatch(&call.request, &ShowMachine { name: call.name_of("machine")? }).await?,
        reply_with_revision,
    )
}

pub(crate) async fn revoke(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::changed(
        dispatcher
            .dispatch(&call.request, &RevokeMachine { name: call.name_of("machine")? })
            .await?,
        |()| Ok(Reply::done()),
    )
}

pub(crate) async fn create_secret(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let mut new: wire::CreateMachineSecret = call.json_or_default()?;
    let recipient = new.recipient.take().map(|public| Recipient::new(public.0, &[]));
    let request =
        CreateMachineSecret { name: call.name_of("machine")?, new: new.convert(), recipient };
    Reply::changed(dispatcher.dispatch(&call.request, &request).await?, |(id, secret)| {
        let made = wire::CreatedMachineSecret { id: id.to_string(), secret: None, sealed: None };
        Ok(Reply::with_text(&made, "secret", secret)?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn revoke_secret(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let id =
        TokenId::parse(call.segment("id")).ok_or_else(|| ApiError::not_found("no such secret"))?;
    let request = RevokeMachineSecret { name: call.name_of("machine")?, id };
    Reply::changed(dispatcher.dispatch(&call.request, &request).await?, |()| Ok(Reply::done()))
}

fn reply_with_revision(machine: gateway::access::Machine) -> HandlerResult {
    let machine = machine.convert();
    Ok(Reply::json(&machine)?.at(machine.revision))
}
