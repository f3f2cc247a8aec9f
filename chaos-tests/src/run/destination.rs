//! What survives a total loss: the bucket and the recovery kit, from which a new node is restored.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use client::Client;
use tempfile::TempDir;
use tokio::task::block_in_place;
use wire::{Health, Phase, Role};

use super::cluster::Cluster;
use super::poller::Poller;
use super::process::NodeProcess;
use super::{RECOVERY_TIMEOUT, RunError, RunOptions};
use crate::bucket::{Bucket, BucketProxy};
use crate::dev_cluster::Hsm;
use crate::joining_node::NodeFiles;
use crate::program;

const PREFIX: &str = "chaos";

/// The destination of a cluster's backups. The nodes reach it through the proxy.
pub(super) struct Destination {
    pub(super) proxy: BucketProxy,
    bucket: Bucket,
    restored_node: NodeProcess,
    /// Holds the recovery kit and the restored node.
    folder: TempDir,
}

impl Destination {
    /// Starts an empty bucket.
    pub(super) async fn start() -> Result<Self, RunError> {
        let bucket = Bucket::start().await?;
        let proxy = BucketProxy::start(bucket.address).await?;
        let folder = TempDir::with_prefix("strongroom-restored-")?;
        Ok(Self { proxy, bucket, restored_node: NodeProcess::default(), folder })
    }

    /// Adds the bucket to a node's configuration file, which the node reads at its next start.
    pub(super) fn configure(&self, config: &Path) -> io::Result<()> {
        let sections = self.bucket.node_config_through(self.proxy.address, PREFIX);
        fs::write(config, fs::read_to_string(config)? + &sections)
    }

    /// Creates the recovery kit, and waits until the default of `backup_before_use` acts.
    pub(super) async fn await_backup_before_use(&self, cluster: &Cluster) -> Result<(), RunError> {
        let out = format!("--out={}", self.folder.path().join("kit").display());
        cluster
            .run_cli(0, &["recovery-kit", "create", "--shares=2", "--threshold=2", &out])
            .await?;
        let poller = Poller::new(RECOVERY_TIMEOUT);
        while self.count_full_backups().await? == 0 {
            poller.retry("the bucket has no full backup").await?;
        }
        while !cluster.client.settings().await.is_ok_and(|settings| settings.backup_before_use) {
            poller.retry("`backup_before_use` does not act").await?;
        }
        Ok(())
    }

    pub(super) async fn count_full_backups(&self) -> Result<usize, RunError> {
        let files = self.bucket.list(PREFIX, ".age").await?;
        Ok(files.keys().filter(|name| !name.contains("/audit-")).count())
    }

    /// Restores onto a node with an empty HSM, starts it, and resumes the backup's credentials, so
    /// that a lost revocation shows. Returns a client with the new cluster's first token.
    pub(super) async fn restore(
        &self,
        options: &RunOptions,
        operator_key: &Path,
        ca: &Path,
    ) -> Result<Client, RunError> {
        let node = NodeFiles::create(&self.folder.path().join("node"), "restored", Hsm::Embedded);
        let strongroom = |arguments: &[&str]| {
            let mut command = Command::new(&options.binary);
            // The user's own variables may point to a real cluster.
            command.args(arguments).env_clear().env("STRONGROOM_CONFIG", &node.config);
            command
        };
        let mut restore = strongroom(&["restore", "--suspend-credentials"]);
        restore.args(["--from", &Bucket::url(PREFIX)]).arg("--operator-key").arg(operator_key);
        restore.arg("--identity").arg(&self.bucket.identity);
        for share in fs::read_dir(self.folder.path().join("kit"))? {
            restore.arg("--kit-share").arg(share?.path());
        }
        self.bucket.grant_read_access(&mut restore);
        let output = program::succeeded("strongroom restore", block_in_place(|| restore.output()))?;
        let report: serde_json::Value = serde_json::from_str(&output).unwrap_or_default();
        let token = report["token"].as_str();
        let token = token.ok_or_else(|| RunError::Start("the restore printed no token".into()))?;

        self.restored_node
            .start(&mut strongroom(&["server"]), &options.out.join("restored.log"))?;
        let address = node.listen_addresses[0].to_string();
        let client = Client::builder([&address]).ca_file(ca)?.token(token).build()?;
        let poller = Poller::new(RECOVERY_TIMEOUT);
        while !matches!(
            client.health().await,
            Ok(Health { phase: Phase::Serving, role: Some(Role::Leader), .. })
        ) {
            poller.retry("the restored node does not serve: see restored.log").await?;
        }
        let mut resume = strongroom(&["credential", "resume", "--all"]);
        resume.env("STRONGROOM_ADDR", address).env("STRONGROOM_CACERT", ca);
        resume.env("STRONGROOM_TOKEN", token);
        program::succeeded("strongroom credential resume", block_in_place(|| resume.output()))?;
        Ok(client)
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        self.restored_node.kill();
    }
}
