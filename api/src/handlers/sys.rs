//! Unauthenticated health endpoints under `/v1/sys`. They do not say why a node is unhealthy; the
//! authenticated `/v1/cluster` endpoint does.

use axum::http::StatusCode;
use gateway::{DiskStatus, Dispatcher, NodeHealth, Phase, Role, Services, StorageState};
use wire::{HsmKind, HsmSlot, HsmState};

use crate::parse::request::RestRequest;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

/// The liveness probe, which succeeds whenever the process responds.
pub(crate) async fn live(_: Dispatcher<Services>, _: RestRequest) -> HandlerResult {
    Reply::json(&wire::Live { live: true })
}

/// The readiness probe for load balancers.
pub(crate) async fn ready(dispatcher: Dispatcher<Services>, _: RestRequest) -> HandlerResult {
    let ready = dispatcher.report_ready();
    Ok(unavailable_unless(ready, Reply::json(&wire::Ready { ready })?))
}

/// The health probe that tells a rolling update whether it may restart the next node. It can also
/// serve as a readiness probe.
pub(crate) async fn settled(dispatcher: Dispatcher<Services>, _: RestRequest) -> HandlerResult {
    let settled = dispatcher.report_settled();
    Ok(unavailable_unless(settled, Reply::json(&wire::Settled { settled })?))
}

pub(crate) async fn health(dispatcher: Dispatcher<Services>, _: RestRequest) -> HandlerResult {
    Ok(unavailable_unless(
        dispatcher.is_ready(),
        Reply::json(&health_response(dispatcher.health()))?,
    ))
}

fn unavailable_unless(is_available: bool, reply: Reply) -> Reply {
    if is_available {
        return reply;
    }
    Reply { retry_after: Some(1), ..reply.status(StatusCode::SERVICE_UNAVAILABLE) }
}

/// Renders the body of `GET /v1/sys/health`.
pub fn health_response(health: NodeHealth) -> wire::Health {
    wire::Health {
        node_id: Some(health.node_id.0),
        name: Some(health.name),
        cluster_id: health.cluster.map(|cluster| cluster.to_string()),
        phase: phase(health.phase),
        role: Some(role(health.role)),
        leader: health.leader.map(|leader| leader.0),
        leader_name: health.leader_name,
        hsm: HsmSlot { kind: hsm_kind(health.hsm_kind), state: hsm_state(health.hsm_healthy) },
        storage: Some(storage_state(health.storage.state)),
        version: health.version,
        removed: health.removed,
    }
}

pub(crate) fn storage(DiskStatus { state, free_bytes }: DiskStatus) -> wire::Storage {
    wire::Storage { state: storage_state(state), free_bytes }
}

fn storage_state(state: StorageState) -> wire::StorageState {
    match state {
        StorageState::Ok => wire::StorageState::Ok,
        StorageState::Low => wire::StorageState::Low,
        StorageState::Full => wire::StorageState::Full,
    }
}

pub(crate) fn phase(phase: Phase) -> wire::Phase {
    match phase {
        Phase::Joining => wire::Phase::Joining,
        Phase::Recovering => wire::Phase::Recovering,
        Phase::Serving => wire::Phase::Serving,
        Phase::Draining => wire::Phase::Draining,
    }
}

pub(crate) fn role(role: Role) -> wire::Role {
    match role {
        Role::Leader => wire::Role::Leader,
        Role::Caretaker => wire::Role::Caretaker,
        Role::Follower => wire::Role::Follower,
        Role::Learner => wire::Role::Learner,
    }
}

/// Parses the kind of HSM. Any HSM other than the embedded software token uses PKCS#11.
pub(crate) fn hsm_kind(kind: &str) -> HsmKind {
    kind.parse().unwrap_or(HsmKind::Pkcs11)
}

pub(crate) fn hsm_state(healthy: bool) -> HsmState {
    if healthy { HsmState::Healthy } else { HsmState::Unhealthy }
}
