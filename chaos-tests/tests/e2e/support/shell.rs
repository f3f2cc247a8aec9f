//! Runs shell scripts, such as those of the manual, against a cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::{output_text, run};
use tokio::process::Command;

/// A cluster and a working directory for running shell scripts and storing login sessions.
pub(crate) struct ShellFixture {
    pub(crate) cluster: DevCluster,
    pub(crate) folder: tempfile::TempDir,
}

impl ShellFixture {
    pub(crate) async fn new() -> Self {
        Self::with_cluster(DevCluster::start(&ClusterOptions::default()).await)
    }

    pub(crate) fn with_cluster(cluster: DevCluster) -> Self {
        let folder = tempfile::tempdir().unwrap();
        symlink(binary(), folder.path().join("strongroom")).unwrap();
        Self { cluster, folder }
    }

    pub(crate) fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Runs a shell script with the cluster's initial admin token, checks its exit code and returns
    /// its output.
    pub(crate) async fn admin(&self, script: &str, code: i32) -> String {
        self.run_script(&self.cluster.token, script, code).await
    }

    /// Runs a script without a token, so that commands use the saved login session, if any.
    pub(crate) async fn caller(&self, script: &str, code: i32) -> String {
        self.run_script("", script, code).await
    }

    pub(crate) fn command(&self, token: &str, script: &str) -> Command {
        let directory: &Path = self.folder.path();
        let addresses: Vec<_> = self.cluster.nodes.iter().map(|it| it.address.as_str()).collect();
        let mut shell = Command::new("bash");
        shell.args(["-eo", "pipefail", "-c", script]).current_dir(directory).env_clear();
        shell.env("PATH", format!("{}:/usr/bin:/bin", directory.display()));
        shell.env("XDG_RUNTIME_DIR", directory.join("run")).env("STRONGROOM_TOKEN", token);
        shell
            .env("STRONGROOM_ADDR", addresses.join(","))
            .env("STRONGROOM_CACERT", &self.cluster.ca);
        shell.env("OPERATOR", &self.cluster.operator_key);
        shell
    }

    pub(crate) async fn run_script(&self, token: &str, script: &str, code: i32) -> String {
        let output = run(&mut self.command(token, script)).await;
        let printed = output_text(&output);
        println!("$ {script}\n{printed}");
        assert_eq!(output.status.code(), Some(code), "{script}\n{printed}");
        printed
    }
}

pub(crate) fn blocks<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("```{language}\n");
    text.split(&fence).skip(1).filter_map(|block| block.split("```").next()).collect()
}
