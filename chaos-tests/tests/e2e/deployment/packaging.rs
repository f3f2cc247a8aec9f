//! Tests the files in `packaging` with real third-party programs. The scripts are in
//! `chaos-tests/packaging`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use chaos_tests::dev_cluster::binary;
use chaos_tests::requirements::tool;
use tempfile::TempDir;

#[test]
fn a_real_api_server_stores_secrets_through_the_provider() {
    run("kubernetes-secrets.sh", &["KUBERNETES_PATH"]);
}

#[test]
fn a_backup_is_restored_from_its_copy_in_s3() {
    run("backup-copy.sh", &["STRONGROOM_S3_PATH", "STRONGROOM_PYTHON"]);
}

#[test]
fn the_release_files_install_on_a_clean_debian() {
    run("release.sh", &["STRONGROOM_DIST", "STRONGROOM_DEBIAN_ROOT"]);
}

#[test]
fn a_release_is_signed_and_published_to_a_registry() {
    run("publish.sh", &["STRONGROOM_DIST", "STRONGROOM_PUBLISHING_PATH", "REGISTRY_BIN"]);
}

#[test]
fn cargo_install_from_git_runs_the_tour() {
    run("cargo-install.sh", &[]);
}

/// Returns the image archive that `cargo xtask dist` has written.
pub(super) fn release_image() -> PathBuf {
    let version = env!("CARGO_PKG_VERSION");
    let name = format!("strongroom-{version}-linux-{}.oci.tar", std::env::consts::ARCH);
    tool("STRONGROOM_DIST").join(name)
}

/// Runs a script in its own network, mount and process namespaces, which end with the test.
fn run(script: &str, variables: &[&str]) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging").join(script);
    let folder = TempDir::with_prefix("strongroom-packaging-").expect("a temporary folder");
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare", "--net", "--mount", "--pid", "--mount-proc"]);
    command.arg("--kill-child").arg(script).current_dir(&folder).stdin(Stdio::null());
    command.envs(variables.iter().map(|name| (name, tool(name)))).env("STRONGROOM_BIN", binary());
    let status = command.status().expect("setpriv runs");
    assert!(status.success(), "{status}; the logs are in {}", folder.keep().display());
}
