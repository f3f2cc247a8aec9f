//! The admin socket server.

use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use tokio::net::UnixListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tracing::error;

use super::error::AdminError;
use super::socket_path::SocketPath;
use super::{
    BootstrapRequest, BootstrapResponse, BootstrapStatement, ClaimRequest, ClaimResponse,
    DrainOptions, DrainResponse, Join, NextRecovery, NodeView, RecoveredToken, SignedRecovery,
};
use crate::logging;
use crate::slot::{AcceptedLogin, FileMonitor, SealMonitor};

/// The error for an `init` or `join` request to a node that is already a member.
pub(crate) const ALREADY_MEMBER: &str = "this node belongs to a cluster already";

/// The node's lifecycle state, published for the admin socket and health probes.
#[derive(Clone, Debug, Default)]
pub(crate) struct LifecycleState {
    pub(crate) phase: &'static str,
    pub(crate) node_id: Option<u64>,
    pub(crate) note: Option<String>,
    /// Whether `GET /v1/sys/settled` succeeds while this node is not yet a cluster member.
    /// Deployment tools wait for that endpoint before they restart the next node.
    pub(crate) settled: bool,
    /// Whether the node is ready to receive API requests.
    pub(crate) ready: bool,
    pub(crate) removed: bool,
}

/// A request from the admin socket to the node, with the channel for its reply.
pub(crate) enum AdminRequest {
    Prepare(oneshot::Sender<Result<BootstrapStatement, AdminError>>),
    Bootstrap(BootstrapRequest, oneshot::Sender<Result<BootstrapResponse, AdminError>>),
    Join(Join, oneshot::Sender<Result<(), AdminError>>),
    /// One step of `strongroom init` on a cluster that bootstrapped itself, such as installing the
    /// user's operator keys or fetching the first API token.
    Claim(ClaimRequest, oneshot::Sender<Result<ClaimResponse, AdminError>>),
    /// Asks whether the node can safely stop. `drain` repeats this until it can.
    Drain(oneshot::Sender<Result<DrainResponse, AdminError>>),
    /// Retries the HSM login with a PIN that was rejected before.
    RetryPin(oneshot::Sender<Result<(), AdminError>>),
    /// Lets this node vote again although a peer reports that it has lost Raft votes or log
    /// entries. The reply is that peer's id.
    Unfence(oneshot::Sender<Result<Option<String>, AdminError>>),
    NextRecovery(oneshot::Sender<Result<NextRecovery, AdminError>>),
    /// Creates a token with every role, authorized by operator signatures.
    RecoverAccess(SignedRecovery, oneshot::Sender<Result<RecoveredToken, AdminError>>),
}

impl AdminRequest {
    /// Returns whether this is a `join --replace` request.
    pub(crate) fn replaces(&self) -> bool {
        matches!(self, Self::Join(join, _) if join.replace)
    }

    /// Replies with an error. It is dropped if the requester has disconnected.
    pub(crate) fn reject(self, error: impl Into<String>) {
        let error = AdminError::new(error);
        match self {
            Self::Prepare(reply) => drop(reply.send(Err(error))),
            Self::Bootstrap(_, reply) => drop(reply.send(Err(error))),
            Self::Join(_, reply) | Self::RetryPin(reply) => drop(reply.send(Err(error))),
            Self::Claim(_, reply) => drop(reply.send(Err(error))),
            Self::Unfence(reply) => drop(reply.send(Err(error))),
            Self::NextRecovery(reply) => drop(reply.send(Err(error))),
            Self::RecoverAccess(_, reply) => drop(reply.send(Err(error))),
            Self::Drain(reply) => drop(reply.send(Err(error))),
        }
    }
}

#[derive(Clone)]
pub(crate) struct AdminState {
    pub(crate) name: String,
    pub(crate) fingerprint: String,
    pub(crate) unattended: bool,
    pub(crate) stage: watch::Receiver<LifecycleState>,
    pub(crate) requests: mpsc::Sender<AdminRequest>,
    /// Set once a sealed node has opened its token.
    pub(crate) seal: Option<Arc<SealMonitor>>,
    /// Set once the node has opened its token.
    pub(crate) files: Option<Arc<FileMonitor>>,
}

/// Spawns the admin socket server, which runs until the process exits or the task is aborted.
pub(crate) fn spawn(path: PathBuf, admin: AdminState) -> JoinHandle<()> {
    tokio::spawn(async move {
        if let Err(error) = serve(&path, admin).await {
            error!(%error, path = %path.display(), "the admin socket is closed");
        }
    })
}

async fn serve(path: &Path, admin: AdminState) -> std::io::Result<()> {
    // This process has locked the data directory, so any existing socket is stale and can be
    // replaced.
    let listener = bind_private(path)?;
    let router = Router::new()
        .route("/v1/node", get(node))
        .route("/v1/init/prepare", post(prepare))
        .route("/v1/init", post(bootstrap))
        .route("/v1/join", post(join))
        .route("/v1/claim", post(claim))
        .route("/v1/leave", post(drain))
        .route("/v1/retry-pin", post(retry_pin))
        .route("/v1/accepted-login", post(accept_login))
        .route("/v1/reseal", post(reseal))
        .route("/v1/end-doubt", post(unfence))
        .route("/v1/recover-access", get(next_recovery).post(recover_access))
        .route("/v1/log-level", post(log_level))
        .with_state(admin);
    axum::serve(listener, router).await
}

/// Binds the socket in a private directory, restricts its mode, then moves it into place. Otherwise
/// it would be as open as the umask allows between `bind` and `chmod`.
fn bind_private(path: &Path) -> std::io::Result<UnixListener> {
    let temp_dir = path.with_extension("new");
    if temp_dir.exists() {
        std::fs::remove_dir_all(&temp_dir)?;
    }
    std::fs::DirBuilder::new().mode(0o700).create(&temp_dir)?;
    let temp_path = temp_dir.join("s");
    let address = SocketPath::new(&temp_path)?;
    let listener = UnixListener::bind(&address)?;
    std::fs::set_permissions(&temp_path, std::fs::Permissions::from_mode(0o600))?;
    std::fs::rename(&temp_path, path)?;
    std::fs::remove_dir(&temp_dir)?;
    Ok(listener)
}

async fn node(State(admin): State<AdminState>) -> Json<NodeView> {
    let LifecycleState { phase, node_id, note, ready, removed, .. } = admin.stage.borrow().clone();
    let AdminState { name, fingerprint, unattended, .. } = admin;
    let phase = phase.into();
    Json(NodeView { name, phase, node_id, fingerprint, note, unattended, ready, removed })
}

async fn prepare(State(admin): State<AdminState>) -> Response {
    dispatch(&admin, AdminRequest::Prepare).await
}

async fn bootstrap(
    State(admin): State<AdminState>,
    Json(request): Json<BootstrapRequest>,
) -> Response {
    dispatch(&admin, |reply| AdminRequest::Bootstrap(request, reply)).await
}

async fn join(State(admin): State<AdminState>, Json(join): Json<Join>) -> Response {
    dispatch(&admin, |reply| AdminRequest::Join(join, reply)).await
}

async fn claim(State(admin): State<AdminState>, Json(claim): Json<ClaimRequest>) -> Response {
    dispatch(&admin, |reply| AdminRequest::Claim(claim, reply)).await
}

async fn drain(
    State(admin): State<AdminState>,
    Json(DrainOptions { force }): Json<DrainOptions>,
) -> Response {
    let is_member = {
        let stage = admin.stage.borrow();
        stage.node_id.is_some() && !stage.removed
    };
    if let Some(seal) = admin.seal.clone().filter(|_| is_member && !force)
        && let Some(why) = seal.drain_blocker().await
    {
        return Json(DrainResponse { may_go: false, why: Some(why) }).into_response();
    }
    let problem = match admin.files.as_ref().filter(|_| is_member) {
        Some(files) => files.check().await.err(),
        None => None,
    };
    if let Some(problem) = problem.as_ref().filter(|problem| problem.is_certain() && !force) {
        let why =
            format!("the node could not start again: {problem}. Repair that, or pass --force");
        return Json(DrainResponse { may_go: false, why: Some(why) }).into_response();
    }
    let mut response = send(&admin, AdminRequest::Drain).await;
    if let Ok(DrainResponse { may_go: true, why }) = &mut response {
        let seal = admin.seal.as_ref().filter(|_| is_member);
        let credential_warning = seal.and_then(|seal| seal.finish_drain());
        *why = problem.map(|problem| problem.to_string()).or(credential_warning);
    }
    respond(response)
}

async fn accept_login(
    State(admin): State<AdminState>,
    Json(login): Json<AcceptedLogin>,
) -> Json<()> {
    if let Some(files) = &admin.files {
        files.accept_login(login).await;
    }
    Json(())
}

async fn reseal(State(admin): State<AdminState>, Json(key): Json<Option<String>>) -> Response {
    let Some(seal) = admin.seal else {
        let reason = "the node must have started with [hsm.seal], and have unsealed its PIN";
        return (StatusCode::CONFLICT, reason).into_response();
    };
    match seal.reseal_to(key.as_deref()).await {
        Ok(key) => Json(key).into_response(),
        Err(error) => (StatusCode::CONFLICT, error.to_string()).into_response(),
    }
}

async fn retry_pin(State(admin): State<AdminState>) -> Response {
    dispatch(&admin, AdminRequest::RetryPin).await
}

async fn unfence(State(admin): State<AdminState>) -> Response {
    dispatch(&admin, AdminRequest::Unfence).await
}

async fn next_recovery(State(admin): State<AdminState>) -> Response {
    dispatch(&admin, AdminRequest::NextRecovery).await
}

async fn recover_access(
    State(admin): State<AdminState>,
    Json(signed): Json<SignedRecovery>,
) -> Response {
    dispatch(&admin, |reply| AdminRequest::RecoverAccess(signed, reply)).await
}

async fn log_level(Json(level): Json<Option<String>>) -> Response {
    match level.as_deref().map_or(Ok(()), logging::set_level) {
        Ok(()) => Json(logging::level()).into_response(),
        Err(error) => (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
    }
}

async fn dispatch<T: serde::Serialize>(
    admin: &AdminState,
    make_request: impl FnOnce(oneshot::Sender<Result<T, AdminError>>) -> AdminRequest,
) -> Response {
    respond(send(admin, make_request).await)
}

async fn send<T>(
    admin: &AdminState,
    make_request: impl FnOnce(oneshot::Sender<Result<T, AdminError>>) -> AdminRequest,
) -> Result<T, AdminError> {
    let (reply, receiver) = oneshot::channel();
    match admin.requests.send(make_request(reply)).await {
        Ok(()) => receiver.await.unwrap_or_else(|_| {
            Err(AdminError::new("the server dropped the request without completing it"))
        }),
        Err(_) => Err(AdminError::new(ALREADY_MEMBER)),
    }
}

fn respond(outcome: Result<impl serde::Serialize, AdminError>) -> Response {
    match outcome {
        Ok(value) => Json(value).into_response(),
        Err(error) => (StatusCode::CONFLICT, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn socket_is_owner_only_and_replaces_a_stale_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("admin.sock");
        for _ in 0..2 {
            let _listener = bind_private(&path).unwrap();
            assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
            tokio::net::UnixStream::connect(&path).await.unwrap();
            assert_eq!(
                std::fs::read_dir(dir.path()).unwrap().count(),
                1,
                "the temporary directory must be removed"
            );
        }
    }
}
