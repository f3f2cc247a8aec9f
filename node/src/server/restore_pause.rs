//! Pauses a server that belongs to no cluster while `strongroom restore` fills its data directory.

use std::path::Path;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::failure::ServerError;
use super::listeners::ReservedPort;
use super::waiting::StartupApi;
use crate::admin::LifecycleState;
use crate::config::Config;
use crate::data_dir::RestoreLock;
use crate::slot;
use crate::tls::ApiCertificate;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Completes when a restore asks for the data directory.
pub(super) async fn requested(data_dir: &Path) {
    while !RestoreLock::is_held(data_dir) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until no restore runs, or until shutdown. Liveness probes succeed meanwhile, because a
/// restart of the container would kill the restore.
pub(super) async fn wait_for_end(
    config: &Config,
    api: &ReservedPort,
    connections_max: usize,
    stop: &CancellationToken,
) -> Result<(), ServerError> {
    if !RestoreLock::is_held(&config.data_dir) {
        return Ok(());
    }
    info!("the server waits for `strongroom restore` to finish");
    let (_sender, stage) = watch::channel(LifecycleState::default());
    let name = config.name.clone();
    let startup_api =
        StartupApi { name, kind: slot::kind(config), slot: None, stage, connections_max };
    let certificate = ApiCertificate::self_signed("localhost")?;
    let listener = startup_api.serve(api, &certificate, &config.api_proxies)?;
    while RestoreLock::is_held(&config.data_dir) && !stop.is_cancelled() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    listener.shutdown().await;
    Ok(())
}
