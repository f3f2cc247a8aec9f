//! Runs third-party client generators and validators against the `OpenAPI` document.
//!
//! Each tool has a folder of scripts in `tours/`. `cargo xtask` installs the tools and passes their
//! paths in environment variables.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::time::Duration;

use client::Request;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

use crate::dev_cluster::DevCluster;
use crate::joining_node::{output_text, run_within};

/// The timeout for one run of a third-party `OpenAPI` tool or generated client. It is long because
/// the Go client must be compiled first.
const TOOL_TIMEOUT: Duration = Duration::from_mins(50);

/// A working directory with one third-party tool's test scripts and the cluster's `OpenAPI`
/// document.
#[derive(Debug)]
pub struct ToolWorkspace {
    folder: TempDir,
    environment: Vec<(&'static str, String)>,
}

impl ToolWorkspace {
    pub async fn new(cluster: &DevCluster, name: &str) -> Self {
        let folder = TempDir::with_prefix("strongroom-tour-").expect("a temporary folder");
        let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tours").join(name);
        for file in fs::read_dir(scripts).expect("the scripts are there").flatten() {
            fs::copy(file.path(), folder.path().join(file.file_name())).expect("copied");
        }
        let text = serde_json::to_vec(&document(cluster).await).expect("JSON");
        fs::write(folder.path().join("openapi.json"), text).expect("written");
        let environment = vec![
            ("STRONGROOM_ADDR", address(cluster)),
            ("STRONGROOM_TOKEN", cluster.token.clone()),
            ("STRONGROOM_CACERT", cluster.ca.display().to_string()),
            // Node.js reads additional CA certificates from its own variable.
            ("NODE_EXTRA_CA_CERTS", cluster.ca.display().to_string()),
        ];
        Self { folder, environment }
    }

    #[must_use]
    pub fn with_env(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.environment.push((name, value.into()));
        self
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Runs a program in the working directory and returns its output. Panics on failure.
    pub async fn run(&self, program: impl AsRef<OsStr>, arguments: &[&str]) -> String {
        let mut command = Command::new(&program);
        command.args(arguments).current_dir(self.folder.path());
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        let output = run_within(TOOL_TIMEOUT, &mut command).await;
        let program = program.as_ref().display();
        let printed = output_text(&output);
        assert!(output.status.success(), "{program} {arguments:?}: {}\n{printed}", output.status);
        printed
    }
}

/// Returns the first node's address as a URL, which third-party tools require.
pub fn address(cluster: &DevCluster) -> String {
    format!("https://{}", cluster.nodes[0].address)
}

/// Fetches the `OpenAPI` document from the cluster.
pub async fn document(cluster: &DevCluster) -> Value {
    let request = Request::get("/v1/openapi.json");
    cluster.client().call::<Value>(request).await.expect("the node responds").value
}
