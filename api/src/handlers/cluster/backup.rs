//! Handlers for `/v1/cluster/backup`, and for `/v1/cluster/tombstones`, which lists the keys that
//! must stay unusable after a backup is restored.

use axum::body::Body;
use futures_util::stream;
use gateway::requests::ListTombstones;
use gateway::{BackupStream, Dispatcher, Services, TombstonePage};
use model::{Phase, Tombstone, TombstoneState};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::{Reply, StreamedReply};

pub(crate) async fn create(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let wire::MakeBackup { recipients } = call.json()?;
    let BackupStream { index, bytes, chunks } =
        dispatcher.backup(&call.request, &recipients).await?;
    let chunks = stream::unfold(chunks, |mut chunks| async move {
        let chunk = chunks.recv().await?;
        Some((chunk, chunks))
    });
    Ok(StreamedReply {
        index: Some(index),
        media_type: wire::OCTETS,
        bytes: Some(bytes),
        body: Body::from_stream(chunks),
    })
}

pub(crate) async fn tombstones(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let page = pagination::page(&call)?;
    let response = dispatcher.dispatch(&call.request, &ListTombstones { page }).await?;
    let index = response.index;
    Reply::from_read(
        response,
        |TombstonePage { cluster, lineage, tombstones, last, has_phases }| {
            Reply::json(&wire::Tombstones {
                version: has_phases.then_some(wire::Tombstones::VERSION),
                index,
                cluster_id: cluster.to_string(),
                lineage_id: lineage.to_string(),
                tombstones: tombstones.iter().map(to_response).collect(),
                next_page_token: pagination::token(last),
            })
        },
    )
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
        compromised: tombstone.final_phase.as_ref().and_then(render::compromise),
        deactivated: tombstone.final_phase == Some(Phase::Deactivated),
        still_processes: tombstone.still_processes,
    }
}
