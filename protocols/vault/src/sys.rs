//! The `sys` paths that tell a client whether the server works, and the help texts.

pub(crate) mod mounts;
pub(crate) mod policies;

use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use model_types::{KeyId, Time};
use serde_json::json;

use crate::call::{Call, HandlerResult, query};
use crate::error::VaultError;
use crate::reply::Reply;
use crate::routes::{Endpoint, Engine, Location, Mounts, Route};

/// Clients decide by this version which features to use.
const VERSION: &str = concat!("1.17.0+strongroom.", env!("CARGO_PKG_VERSION"));

/// What the status paths report.
#[derive(Default)]
struct ServerStatus {
    /// `None` until the node belongs to a cluster.
    cluster_id: Option<String>,
    is_ready: bool,
    is_leader: bool,
    leader_address: String,
    now: Time,
}

pub(crate) fn status(call: &Call<'_>) -> HandlerResult {
    let dispatcher = call.gateway.dispatcher();
    let leader = dispatcher.health().leader;
    let leader_address = leader
        .and_then(|node| vault_address(&dispatcher.api_address(node)?, call.options.port_offset));
    let status = ServerStatus {
        cluster_id: Some(KeyId(dispatcher.lineage().0).to_uuid()),
        is_ready: dispatcher.is_ready(),
        is_leader: leader == Some(dispatcher.node_id()),
        leader_address: leader_address.unwrap_or_default(),
        now: call.now(),
    };
    status.reply(call.matched.route.endpoint, call.head)
}

/// Responds on a node that belongs to no cluster yet.
pub(crate) fn before_init(head: &Parts) -> Response {
    let status = ServerStatus { now: Time(values::Time::now().0), ..ServerStatus::default() };
    let reply = match head.uri.path() {
        "/v1/sys/health" => status.reply(Endpoint::Health, head),
        "/v1/sys/seal-status" => status.reply(Endpoint::SealStatus, head),
        "/v1/sys/init" if head.method.is_safe() => status.reply(Endpoint::InitStatus, head),
        _ => Err(VaultError::Final(StatusCode::SERVICE_UNAVAILABLE, "Vault is sealed".into())),
    };
    reply.map_or_else(VaultError::into_response, |reply| reply.into_response("", ""))
}

impl ServerStatus {
    #[expect(clippy::wildcard_enum_match_arm, reason = "only four endpoints report the status")]
    fn reply(self, endpoint: Endpoint, head: &Parts) -> HandlerResult {
        let initialized = self.cluster_id.is_some();
        let sealed = !self.is_ready;
        let mut status = StatusCode::OK;
        let id = self.cluster_id.unwrap_or_default();
        let name = format!("strongroom-{}", id.get(..8).unwrap_or_default());
        let body = match endpoint {
            Endpoint::Health => {
                status = health_status(initialized, sealed, head)?;
                json!({
                    "initialized": initialized, "sealed": sealed, "standby": false, "performance_standby": false,
                    "replication_performance_mode": "disabled", "replication_dr_mode": "disabled",
                    "server_time_utc": self.now.0 / 1_000, "version": VERSION, "cluster_name": name, "cluster_id": id,
                })
            }
            Endpoint::SealStatus => json!({
                "type": "strongroom", "initialized": initialized, "sealed": sealed, "t": 0, "n": 0, "progress": 0,
                "nonce": "", "version": VERSION, "build_date": "", "migration": false, "cluster_name": name,
                "cluster_id": id, "recovery_seal": false, "storage_type": "raft",
            }),
            Endpoint::Leader => json!({
                "ha_enabled": true, "is_self": self.is_leader, "leader_address": self.leader_address,
                "leader_cluster_address": "", "performance_standby": false,
            }),
            _ => json!({ "initialized": initialized }),
        };
        Ok(Reply::without_envelope(status, body))
    }
}

/// No node is a standby, so the query parameters about standbys change nothing.
fn health_status(initialized: bool, sealed: bool, head: &Parts) -> Result<StatusCode, VaultError> {
    let (parameter, default) = match (initialized, sealed) {
        (false, _) => ("uninitcode", StatusCode::NOT_IMPLEMENTED),
        (true, true) => ("sealedcode", StatusCode::SERVICE_UNAVAILABLE),
        (true, false) => ("activecode", StatusCode::OK),
    };
    let Some(chosen) = query(head, parameter) else { return Ok(default) };
    let status = chosen.parse::<StatusCode>().ok().filter(|status| !status.is_informational());
    status.ok_or_else(|| {
        VaultError::rejected(format!("`{parameter}` must be an HTTP status from 200 on"))
    })
}

fn vault_address(api_address: &str, port_offset: i32) -> Option<String> {
    let (host, port) =
        api_address.trim_start_matches("https://").trim_end_matches('/').rsplit_once(':')?;
    Some(format!(
        "https://{host}:{}",
        u16::try_from(port.parse::<i32>().ok()?.checked_add(port_offset)?).ok()?
    ))
}

pub(crate) fn mount_type(engine: Engine) -> &'static str {
    match engine {
        Engine::System => "system",
        Engine::Auth => "token",
        Engine::Login(method) => method.name(),
        Engine::Transit => "transit",
        Engine::Kv => "kv",
        Engine::Pki => "pki",
    }
}

/// Lists the operations of a path with their fields, or all of its mount if it has none.
pub(crate) fn help(location: &Location<'_>, mounts: &Mounts) -> Reply {
    let describe = |mount: &str, route: &Route| {
        let path = route.pattern.replace("{}", "<name>").replace("/[]", "[/<option>]");
        format!("{:?} {mount}/{path}\n    {}", route.verb, route.fields).trim_end().to_owned()
    };
    let mount = match location.engine {
        Engine::Login(_) => format!("auth/{}", location.mount),
        Engine::System | Engine::Auth | Engine::Transit | Engine::Kv | Engine::Pki => {
            location.mount.to_owned()
        }
    };
    let mut lines: Vec<_> = location.routes().map(|found| describe(&mount, found.route)).collect();
    if lines.is_empty() {
        lines.extend(location.engine.table().iter().map(|route| describe(&mount, route)));
        for (name, method) in mounts.auth_mounts().filter(|_| location.engine == Engine::Auth) {
            let logins = Engine::Login(method).table().iter();
            lines.extend(logins.map(|route| describe(&format!("auth/{name}"), route)));
        }
    }
    let help = format!("Strongroom serves these operations and fields:\n\n{}", lines.join("\n"));
    Reply::without_envelope(StatusCode::OK, json!({ "help": help, "see_also": null }))
}
