//! `/v1/audit/witnesses`: external services that cosign checkpoints of the audit log.

use gateway::requests::{ListWitnesses, UpdateWitnesses};
use gateway::{Dispatcher, Services};

use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_read(dispatcher.dispatch(&call.request, &ListWitnesses {}).await?, to_response)
}

pub(crate) async fn update(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::UpdateWitnesses { witnesses } = call.json()?;
    let change = UpdateWitnesses { witnesses };
    Reply::from_change(dispatcher.dispatch(&call.request, &change).await?, to_response)
}

fn to_response(witnesses: Vec<wire::Witness>) -> HandlerResult {
    Reply::json(&wire::Witnesses { witnesses })
}
