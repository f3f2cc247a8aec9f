//! Handlers for `/v1/cluster/recovery-kits`.

use axum::http::StatusCode;
use gateway::requests::{DropRecoveryKit, ListRecoveryKits, PinRecoveryKit};
use gateway::{Dispatcher, EscrowedKek, KitSummary, KitView, Services};
use trust::KitStatement;

use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;

pub(crate) async fn list(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::from_read(dispatcher.dispatch(&call.request, &ListRecoveryKits {}).await?, |kits| {
        Reply::json(&wire::RecoveryKits {
            recovery_kits: kits.into_iter().map(to_response).collect(),
        })
    })
}

pub(crate) async fn pin(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::PinRecoveryKit { statement, signatures } = call.json()?;
    let statement = statement.0;
    let signatures = signatures.0;
    let pinned =
        dispatcher.dispatch(&call.request, &PinRecoveryKit { statement, signatures }).await?;
    Reply::from_change(pinned, |kit| {
        Ok(Reply::json(&statement_response(kit))?.status(StatusCode::CREATED))
    })
}

pub(crate) async fn drop(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let id = call.kit_id()?;
    let dropped = dispatcher.dispatch(&call.request, &DropRecoveryKit { id }).await?;
    Reply::from_change(dropped, |_| Ok(Reply::no_content()))
}

pub(crate) fn summary(kit: KitSummary) -> wire::RecoveryKitStatus {
    let KitSummary { id, name, threshold, shares, escrowed } = kit;
    wire::RecoveryKitStatus { id: id.to_string(), name, threshold, shares, escrowed }
}

fn to_response(view: KitView) -> wire::RecoveryKit {
    wire::RecoveryKit {
        pinned_at: Some(render::time(view.pinned_at)),
        escrow: view.escrow.into_iter().map(escrow).collect(),
        ..statement_response(view.statement)
    }
}

fn statement_response(kit: KitStatement) -> wire::RecoveryKit {
    wire::RecoveryKit {
        id: kit.id.to_string(),
        fingerprint: kit.fingerprint(),
        name: kit.name,
        threshold: kit.threshold,
        shares: kit.shares,
        pinned_at: None,
        escrow: Vec::new(),
    }
}

fn escrow(escrowed: EscrowedKek) -> wire::Escrow {
    let EscrowedKek { epoch, state, kek, share, canary, second_share } = escrowed;
    wire::Escrow {
        second_share: second_share.map(Into::into),
        epoch: epoch.0,
        state: render::kek_state(state),
        kek_id: kek.to_string(),
        share: share.into(),
        canary: canary.into(),
    }
}
