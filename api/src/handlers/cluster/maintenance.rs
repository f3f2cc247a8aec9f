//! Handlers for KEK rotation, the cluster CA, operator keys and Raft snapshots.

use gateway::requests::{
    DropFormerClusterCa, MakeSnapshot, PurgeCopies, RotateClusterCa, RotateKek, RotateOperators,
    ShowCluster, ShowClusterCa, ShowOperators,
};
use gateway::{Dispatcher, Services};

use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;

pub(crate) async fn rotate_kek(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    call.no_body()?;
    let changed = dispatcher.dispatch(&call.request, &RotateKek {}).await?;
    // Read the cluster status to report how many key versions need rewrapping. That number is only
    // informational, so the KEK rotation succeeds even if this read fails.
    let status = dispatcher.dispatch(&call.request, &ShowCluster {}).await;
    let total = status.map_or(0, |response| response.value.kek.total);
    Reply::from_change(changed, |epoch| {
        Reply::json(&wire::Kek {
            pending: None,
            epoch: epoch.epoch.0,
            state: render::kek_state(epoch.state),
            copies: u32::try_from(epoch.acknowledged.len()).unwrap_or(u32::MAX),
            sites: 0,
            rewrapped: 0,
            total,
            wraps: None,
            made_at: Some(render::time(epoch.made_at)),
            rotates_at: None,
            absent: Vec::new(),
            outgoing: Vec::new(),
        })
    })
}

pub(crate) async fn show_operators(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    Reply::from_read(dispatcher.dispatch(&call.request, &ShowOperators {}).await?, |response| {
        let bytes = |list: Vec<Vec<u8>>| list.into_iter().map(Into::into).collect();
        Reply::json(&wire::ClusterOperators {
            lineage_id: response.lineage.to_string(),
            number: response.number,
            operators: response.operators.keys.iter().map(|key| key.to_vec().into()).collect(),
            threshold: response.operators.threshold.into(),
            members: bytes(response.members),
            recovery_kits: bytes(response.kits),
            names: response.names,
        })
    })
}

pub(crate) async fn rotate_operators(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let wire::RotateOperators { statement, signatures } = call.json()?;
    let statement = statement.0;
    let signatures = signatures.0;
    let rotated =
        dispatcher.dispatch(&call.request, &RotateOperators { statement, signatures }).await?;
    Reply::from_change(rotated, |()| Ok(Reply::no_content()))
}

pub(crate) async fn name_operators(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let wire::NameOperators { statement, signatures } = call.json()?;
    let consent = pipeline::OperatorConsent { statement: statement.0, signatures: signatures.0 };
    let named =
        dispatcher.dispatch(&call.request, &gateway::requests::NameOperators { consent }).await?;
    Reply::from_change(named, |()| Ok(Reply::no_content()))
}

pub(crate) async fn show_ca(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_read(dispatcher.dispatch(&call.request, &ShowClusterCa {}).await?, |authority| {
        Reply::json(&wire::ClusterCa {
            bundle: authority.trusted.concat(),
            next_issues_from: authority.next_issues_from.map(render::time),
            former_until: authority.former_until.map(render::time),
        })
    })
}

pub(crate) async fn rotate_ca(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let wire::RotateCa { after } = call.json_or_default()?;
    let after = render::span(after.unwrap_or(wire::Span::from_days(1)));
    let rotated = dispatcher.dispatch(&call.request, &RotateClusterCa { after }).await?;
    Reply::from_change(rotated, |()| Ok(Reply::no_content()))
}

pub(crate) async fn drop_former_ca(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let dropped = dispatcher.dispatch(&call.request, &DropFormerClusterCa {}).await?;
    Reply::from_change(dropped, |()| Ok(Reply::no_content()))
}

pub(crate) async fn snapshot(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    call.no_body()?;
    let response = dispatcher.dispatch(&call.request, &MakeSnapshot {}).await?;
    Reply::from_read(response, |index| Reply::json(&wire::Snapshot { index }))
}

pub(crate) async fn purge(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    call.no_body()?;
    let requested = dispatcher.dispatch(&call.request, &PurgeCopies {}).await?;
    Reply::from_change(requested, |()| Ok(Reply::no_content()))
}
