//! Handlers for `/v1/cluster/backup`, `/v1/cluster/drills` and `/v1/cluster/tombstones`, which lists
//! the keys that must stay unusable after a backup is restored.

use axum::body::Body;
use futures_util::stream;
use gateway::requests::{ListTombstones, RecordDrill, RequestBackup};
use gateway::{Dispatcher, Services, TombstonePage};
use model::{MaterialId, Phase, Tombstone, TombstoneState};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::{Reply, StreamedReply};
use crate::routes::route::Parameter;

pub(crate) const FILE: Parameter = Parameter {
    name: "file",
    values: &[],
    description: "The name under which you will store the backup. The audit log records it as plain text",
};

pub(crate) async fn create(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let wire::MakeBackup { recipients } = call.json()?;
    let backup = dispatcher.backup(&call.request, &recipients, call.parameter(FILE.name)).await?;
    Ok(StreamedReply {
        index: Some(backup.index),
        flag: backup.lacks_kit().then_some(wire::header::WITHOUT_KIT),
        media_type: wire::OCTETS,
        bytes: Some(backup.bytes),
        body: Body::from_stream(stream::unfold(backup, |mut backup| async move {
            let chunk = backup.next_chunk().await?;
            Some((chunk, backup))
        })),
    })
}

pub(crate) async fn request(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::RequestBackup { new_folder } = call.json_or_default()?;
    let requested = dispatcher.dispatch(&call.request, &RequestBackup { new_folder }).await?;
    Reply::from_change(requested, |index| Reply::json(&wire::RequestedBackup { index }))
}

pub(crate) async fn record_drill(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let request = RecordDrill { result: call.json()? };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |drill| {
        Reply::json(&drill)
    })
}

pub(crate) async fn tombstones(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let page = pagination::page(&call)?;
    let response = dispatcher.dispatch(&call.request, &ListTombstones { page }).await?;
    let index = response.index;
    Reply::from_read(response, |TombstonePage { cluster, lineage, tombstones, last, .. }| {
        Reply::json(&wire::Tombstones {
            version: Some(wire::Tombstones::VERSION),
            index,
            cluster_id: cluster.to_string(),
            lineage_id: lineage.to_string(),
            tombstones: tombstones.iter().map(to_response).collect(),
            next_page_token: pagination::token(last),
        })
    })
}

fn to_response(tombstone: &Tombstone) -> wire::Tombstone {
    let (state, destroy_at) = match tombstone.forbidden {
        TombstoneState::Disabled => (wire::TombstoneState::Disabled, None),
        TombstoneState::DestructionScheduled { at } => {
            (wire::TombstoneState::DestructionScheduled, Some(render::time(at)))
        }
        TombstoneState::Destroyed => (wire::TombstoneState::Destroyed, None),
    };
    let version = tombstone.version.map(|version| version.0);
    wire::Tombstone {
        key_id: tombstone.key.to_string(),
        version,
        state,
        destroy_at,
        destroyed_at: tombstone.destroyed_at.map(render::time),
        compromised: tombstone.final_phase.as_ref().and_then(render::compromise),
        deactivated: tombstone.final_phase == Some(Phase::Deactivated),
        still_processes: tombstone.still_processes,
        material: tombstone.material.iter().map(render_material).collect(),
        awaits_import: tombstone.awaits_import,
    }
}

fn render_material(material: &MaterialId) -> wire::TombstoneMaterial {
    wire::TombstoneMaterial {
        version: material.version.0,
        created_at: render::time(material.created_at),
        import_fingerprint: material.import_fingerprint.map(hex::encode),
    }
}
