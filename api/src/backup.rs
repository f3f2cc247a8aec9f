//! `/v1/cluster/backup` and `/v1/cluster/tombstones`.

use axum::body::Body;
use futures_util::stream;
use gateway::asks::ListTombstones;
use gateway::{Backup, Edge, Forbidding, Services};
use model::{Forbidden, Phase, Tombstone};

use crate::answer::Answer;
use crate::call::Call;
use crate::problem::Refusal;
use crate::reply::{Reply, Streamed};
use crate::{page, render};

pub(crate) async fn make(edge: Edge<Services>, call: Call) -> Result<Streamed, Refusal> {
    let wire::MakeBackup { recipients } = call.json()?;
    let Backup { index, bytes, pieces } = edge.backup(&call.request, &recipients).await?;
    let pieces = stream::unfold(pieces, |mut pieces| async move {
        let piece = pieces.recv().await?;
        Some((piece, pieces))
    });
    Ok(Streamed {
        index: Some(index),
        media_type: wire::OCTETS,
        bytes: Some(bytes),
        body: Body::from_stream(pieces),
    })
}

pub(crate) async fn tombstones(edge: Edge<Services>, call: Call) -> Answer {
    let page = page::page(&call)?;
    let seen = edge.ask(&call.request, &ListTombstones { page }).await?;
    let index = seen.index;
    Reply::seen(seen, |Forbidding { cluster, lineage, tombstones, last, has_phases }| {
        Reply::json(&wire::Tombstones {
            version: has_phases.then_some(wire::Tombstones::VERSION),
            index,
            cluster_id: cluster.to_string(),
            lineage_id: lineage.to_string(),
            tombstones: tombstones.iter().map(rendered).collect(),
            next_page_token: page::token(last),
        })
    })
}

fn rendered(tombstone: &Tombstone) -> wire::Tombstone {
    let (state, destroy_at) = match tombstone.forbidden {
        Forbidden::Disabled => (wire::TombstoneState::Disabled, None),
        Forbidden::DestructionScheduled { at } => {
            (wire::TombstoneState::DestructionScheduled, Some(render::time(at)))
        }
        Forbidden::Destroyed => (wire::TombstoneState::Destroyed, None),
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
