//! A SoftHSM token with users' private keys, which several nodes share like a network HSM.
//!
//! It needs `softhsm2-util`, and `pkcs11-tool` from the package `opensc`.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use super::process::or_panic;
use super::{DevCluster, POLL_INTERVAL};
use crate::metrics;
use crate::program::{ProgramError, run};
use crate::run::poller::Poller;

/// The paths where Linux distributions install the SoftHSM library.
const MODULES: [&str; 3] = [
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
];
/// The name under which the token's owner, and not a node, uses the token.
const OWNER: &str = "owner";
const HEALTH_TIMEOUT: Duration = Duration::from_mins(1);

/// A token in a temporary folder, which is deleted on drop. Nodes are identified by their names.
#[derive(Debug)]
pub struct SigningToken {
    name: String,
    module: PathBuf,
    folder: TempDir,
}

impl SigningToken {
    /// The PIN of the token's user.
    pub const PIN: &str = "signing-pin-1";

    /// Creates an empty token. `name` is its label, and its name in the nodes' configuration.
    pub fn create(name: &str) -> Result<Self, ProgramError> {
        let module = MODULES.iter().map(PathBuf::from).find(|path| path.exists());
        let module = module.ok_or_else(|| ProgramError::io(MODULES[0])(ErrorKind::NotFound.into()));
        let folder = TempDir::with_prefix("strongroom-token-").map_err(ProgramError::io(name))?;
        let token = Self { name: name.to_owned(), module: module?, folder };
        fs::create_dir(token.path("shared")).map_err(ProgramError::io(name))?;
        token.write_files(OWNER)?;
        run(Command::new("softhsm2-util")
            .args(["--init-token", "--free", "--label", name])
            .args(["--pin", Self::PIN, "--so-pin", Self::PIN])
            .env("SOFTHSM2_CONF", token.softhsm2_conf()))?;
        Ok(token)
    }

    /// Generates a key pair that cannot be extracted. `kind` is `rsa:2048`, `rsa:3072`,
    /// `EC:prime256v1`, `EC:secp384r1` or the like, and `id` is in hexadecimal.
    pub fn generate(&self, kind: &str, label: &str, id: &str) -> Result<(), ProgramError> {
        let mut command = self.pkcs11_tool();
        command.args(["--keypairgen", "--usage-sign", "--sensitive", "--key-type", kind]);
        run(command.args(["--label", label, "--id", id])).map(drop)
    }

    /// Returns a `pkcs11-tool` command that logs in to the token.
    pub fn pkcs11_tool(&self) -> Command {
        let mut command = Command::new("pkcs11-tool");
        command.arg("--module").arg(&self.module).args(["--token-label", &self.name]);
        command.args(["--login", "--pin", Self::PIN]).env("SOFTHSM2_CONF", self.softhsm2_conf());
        command
    }

    /// Writes the node's files, and returns the text to append to its configuration. The token
    /// serves the namespace `default`.
    pub fn section(&self, node: &str) -> Result<String, ProgramError> {
        self.section_with(node, "namespaces = [\"default\"]")
    }

    /// Like [`Self::section`], with lines of `settings` that must include `namespaces`.
    pub fn section_with(&self, node: &str, settings: &str) -> Result<String, ProgramError> {
        self.write_files(node)?;
        let name = &self.name;
        Ok(format!(
            "\n[signing_tokens.{name}]\nmodule = \"{}\"\ntoken_label = \"{name}\"\n\
             pin_file = \"{}\"\n{settings}\n\
             [signing_tokens.{name}.environment]\nSOFTHSM2_CONF = \"{}\"\n",
            self.module.display(),
            self.pin_file(node).display(),
            self.config_file(node).display(),
        ))
    }

    /// Makes the token unreachable for one node. It does nothing if the token is already away.
    pub fn take_away(&self, node: &str) -> Result<(), ProgramError> {
        match fs::remove_file(self.token_directory(node)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result.map_err(ProgramError::io(node)),
        }
    }

    /// Undoes [`Self::take_away`]. It does nothing if the node has the token.
    pub fn give_back(&self, node: &str) -> Result<(), ProgramError> {
        match symlink(self.path("shared"), self.token_directory(node)) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            result => result.map_err(ProgramError::io(node)),
        }
    }

    pub fn module(&self) -> &Path {
        &self.module
    }

    /// The value of `SOFTHSM2_CONF` for a program that uses the token directly.
    pub fn softhsm2_conf(&self) -> PathBuf {
        self.config_file(OWNER)
    }

    /// The file from which this node reads the PIN.
    pub fn pin_file(&self, node: &str) -> PathBuf {
        self.path(&format!("{node}.pin"))
    }

    fn write_files(&self, node: &str) -> Result<(), ProgramError> {
        let config = format!(
            "directories.tokendir = {}\nobjectstore.backend = file\nlog.level = ERROR\n",
            self.token_directory(node).display()
        );
        fs::write(self.config_file(node), config)
            .and_then(|()| fs::write(self.pin_file(node), Self::PIN))
            .and_then(|()| {
                fs::set_permissions(self.pin_file(node), PermissionsExt::from_mode(0o600))
            })
            .map_err(ProgramError::io(node))?;
        self.give_back(node)
    }

    fn config_file(&self, node: &str) -> PathBuf {
        self.path(&format!("{node}.conf"))
    }

    /// A symbolic link to the shared directory.
    fn token_directory(&self, node: &str) -> PathBuf {
        self.path(&format!("{node}.tokens"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

impl DevCluster {
    /// Appends to each node's configuration the text that `section` returns for the node's name, and
    /// restarts all nodes at once.
    pub async fn restart_with_sections(&mut self, section: impl Fn(&str) -> String) {
        let nodes = 0..self.nodes.len();
        for node in nodes.clone() {
            let config = &self.nodes[node].config;
            let text = fs::read_to_string(config).expect("a configuration");
            fs::write(config, text + &section(&self.nodes[node].name)).expect("written");
            self.kill(node);
        }
        for node in nodes.clone() {
            self.respawn(node).await;
        }
        for node in nodes {
            self.await_serving(node).await;
        }
    }

    /// Waits until the node reports this health for its only signing token.
    pub async fn await_signing_token(&self, node: usize, is_healthy: bool) {
        let node = &self.nodes[node];
        let poller = Poller::with_interval(HEALTH_TIMEOUT, POLL_INTERVAL);
        loop {
            let page = metrics::scrape(&node.admin_address).await.unwrap_or_default();
            let health = metrics::value(&page, "strongroom_signing_token_healthy");
            if health == Some(u64::from(is_healthy)) {
                return;
            }
            let reason = format!("the signing token of {} has the health {health:?}", node.name);
            or_panic(poller.retry(reason).await);
        }
    }
}
