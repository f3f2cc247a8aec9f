//! Gives `restore` the sole use of an empty node's data directory and HSM.

use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use rustix::process::geteuid;
use tokio::time::{Instant, sleep};

use crate::admin::{self, AWAITING_PIN, AWAITING_SEAL, AdminClient, NodeView};
use crate::commands::shared::text;
use crate::commands::sysexits::CommandError;
use crate::config::Config;
use crate::data_dir::{DataDir, DataDirError, RestoreLock};

/// How long a running server may take to close its HSM and release the data directory.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A node that belongs to no cluster. If its server was running, it continues once this is dropped.
pub(super) struct EmptyNode {
    // Fields are dropped in order, so the directory is free by the time that the server locks it.
    dir: DataDir,
    pause: Option<RestoreLock>,
}

impl EmptyNode {
    /// Fails if the node's server is running and has a cluster. It does not pause the server, so
    /// call it before the long read of a backup.
    pub(super) async fn check_server(config: &Config) -> Result<(), CommandError> {
        let server = AdminClient::new(&config.data_dir).node().await;
        server.map_or(Ok(()), |server| check_has_no_cluster(&server, config))
    }

    pub(super) async fn take(config: &Config) -> Result<Self, CommandError> {
        let node = match DataDir::lock(&config.data_dir) {
            Err(in_use @ DataDirError::InUse(_)) => {
                let server = AdminClient::new(&config.data_dir).node().await.map_err(|_| in_use)?;
                Self::borrow_from(&server, config).await?
            }
            dir => Self { dir: dir?, pause: None },
        };
        if node.dir.read(&config.name)?.is_some() || node.dir.has_replica() {
            let dir = config.data_dir.display();
            return Err(format!("{dir} belongs to a node already: restore on an empty one").into());
        }
        Ok(node)
    }

    async fn borrow_from(server: &NodeView, config: &Config) -> Result<Self, CommandError> {
        let path = &config.data_dir;
        let in_use = DataDirError::InUse(path.clone());
        check_has_no_cluster(server, config)?;
        if [AWAITING_PIN, AWAITING_SEAL].contains(&server.phase.as_str()) {
            let reason = server.note.as_ref().unwrap_or(&server.phase);
            return Err(format!("{in_use}, which cannot open its HSM: {reason}").into());
        }
        let socket = admin::socket(path).metadata().map_err(text)?;
        if socket.uid() != geteuid().as_raw() {
            let advice = "which could not read your files: run this as the server's user";
            return Err(format!("{in_use}, {advice}").into());
        }
        let pause = Some(RestoreLock::acquire(path)?);
        let deadline = Instant::now() + RELEASE_TIMEOUT;
        loop {
            match DataDir::lock(path) {
                Err(DataDirError::InUse(_)) if Instant::now() < deadline => {
                    sleep(POLL_INTERVAL).await;
                }
                dir => return Ok(Self { dir: dir?, pause }),
            }
        }
    }

    pub(super) fn dir(&self) -> &DataDir {
        &self.dir
    }

    pub(super) fn has_server(&self) -> bool {
        self.pause.is_some()
    }
}

fn check_has_no_cluster(server: &NodeView, config: &Config) -> Result<(), CommandError> {
    if server.node_id.is_some() || server.phase == admin::AWAITING_REPLACEMENT {
        let in_use = DataDirError::InUse(config.data_dir.clone());
        return Err(format!("{in_use}, which has a cluster: restore on an empty node").into());
    }
    Ok(())
}
