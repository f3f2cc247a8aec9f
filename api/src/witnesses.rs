//! `/v1/audit/witnesses`: who cosigns the audit log from outside.

use gateway::asks::{ListWitnesses, UpdateWitnesses};
use gateway::{Edge, Services};

use crate::answer::Answer;
use crate::call::Call;
use crate::reply::Reply;

pub(crate) async fn list(edge: Edge<Services>, call: Call) -> Answer {
    Reply::seen(edge.ask(&call.request, &ListWitnesses {}).await?, rendered)
}

pub(crate) async fn update(edge: Edge<Services>, call: Call) -> Answer {
    let wire::UpdateWitnesses { witnesses } = call.json()?;
    Reply::changed(edge.ask(&call.request, &UpdateWitnesses { witnesses }).await?, rendered)
}

fn rendered(witnesses: Vec<wire::Witness>) -> Answer {
    Reply::json(&wire::Witnesses { witnesses })
}
