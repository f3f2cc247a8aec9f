//! `/v1/audit/witnesses`: who cosigns the audit log from outside.

use gateway::requests::{ListWitnesses, UpdateWitnesses};
use gateway::{Dispatcher, Services};

use crate::convert::Convert;
use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::seen(dispatcher.dispatch(&call.request, &ListWitnesses {}).await?, rendered)
}

pub(crate) async fn update(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::UpdateWitnesses { witnesses } = call.json()?;
    Reply::changed(
        dispatcher
            .dispatch(&call.request, &UpdateWitnesses { witnesses: witnesses.convert() })
            .await?,
        rendered,
    )
}

fn rendered(witnesses: Vec<gateway::audit::Witness>) -> HandlerResult {
    Reply::json(&wire::Witnesses { witnesses: witnesses.convert() })
}
