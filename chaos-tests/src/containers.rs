//! Test harness for the Docker images and the Compose cluster.
//!
//! `cargo xtask test --full` starts a private Docker engine in its own network namespace. The
//! repository's files are built and run unchanged. Only the Rust base image is a stub, whose
//! `cargo` outputs the binary under test.

use std::env;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use client::Client;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use wire::{Health, Phase, Role};

use crate::dev_cluster::binary;
use crate::isolated::run_test_under;
use crate::program::{self, ProgramError};
use crate::requirements::tool;
use crate::workload::WorkloadTarget;

/// The Dockerfile's default base image for compiling.
const BUILD_BASE: &str = "rust:1.100-bookworm";
const SERVE_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Re-runs the calling test in the Docker engine's network namespace, where the published ports are
/// reachable. Returns `true` in that inner run, and `false` in the outer run once the inner one has
/// passed.
///
/// `module` is `module_path!()` and `test` is the test function's name.
#[must_use]
pub fn enter(module: &str, test: &str) -> bool {
    let network = tool("CHAOS_ENGINE_NETWORK");
    let current_namespace = fs::read_link("/proc/self/ns/net").expect("a process has a network");
    if fs::read_link(&network).expect("the engine runs") == current_namespace {
        return true;
    }
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", network.display()));
    run_test_under(command, module, test);
    false
}

/// Runs a program without input and returns its output.
pub fn try_run(command: &mut Command) -> Result<String, ProgramError> {
    program::run(command.stdin(Stdio::null()))
}

/// Runs a program and returns its output. Panics on failure.
pub fn run(command: &mut Command) -> String {
    try_run(command).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns a command for `/usr/bin/<program>`, so that Debian's version is used regardless of
/// `PATH`.
fn debian(program: &str) -> Command {
    let path = env::var("PATH").unwrap_or_default();
    let mut command = Command::new(Path::new("/usr/bin").join(program));
    command.env("PATH", format!("/usr/bin:{path}"));
    command
}

/// Returns a `docker` command with these arguments.
pub fn docker(arguments: &[&str]) -> Command {
    let mut command = debian("docker");
    command.args(arguments);
    command
}

/// A fresh clone of the repository. Dropping it removes its containers and volumes.
#[derive(Debug)]
pub struct Checkout {
    folder: TempDir,
    compose_files: Vec<&'static str>,
}

impl Checkout {
    /// Copies the working tree's tracked and new files into a new temporary directory.
    pub fn fresh() -> Self {
        build_stub_base_image();
        let folder = TempDir::with_prefix("strongroom-checkout-").expect("a temporary folder");
        let root =
            Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a folder of the checkout");
        let copy = "git ls-files -z --cached --others --exclude-standard --deduplicate \
                    | tar --create --null --ignore-failed-read --files-from=- \
                    | tar --extract --directory=\"$1\"";
        run(Command::new("sh").args(["-ec", copy, "sh"]).arg(folder.path()).current_dir(root));
        Self { folder, compose_files: vec!["docker-compose.yml"] }
    }

    /// Adds the Compose override file that gives each node a SoftHSM token.
    #[must_use]
    pub fn with_softhsm(mut self) -> Self {
        self.compose_files.push("docker-compose.softhsm.yml");
        self
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Returns a `docker-compose` command that runs in this checkout.
    pub fn compose(&self, arguments: &[&str]) -> Command {
        let mut command = debian("docker-compose");
        command.args(self.compose_files.iter().flat_map(|file| ["--file", file])).args(arguments);
        command.current_dir(self.path()).env("COMPOSE_PROJECT_NAME", PROJECT);
        command
    }

    /// Returns a `docker build` command for one Dockerfile target.
    pub fn build(&self, target: &str, tag: &str) -> Command {
        let mut command = docker(&["build", "--quiet", "--target", target, "--tag", tag, "."]);
        command.current_dir(self.path());
        command
    }

    /// Runs shell commands in the checkout, where `strongroom` is the program under test.
    pub fn run_script(&self, lines: &str) -> String {
        // Debian installs Compose as `docker-compose`.
        let lines = lines.replace("docker compose ", "docker-compose ");
        let programs = self.path().join("programs");
        if !programs.exists() {
            fs::create_dir(&programs).expect("a folder");
            let program = programs.join("strongroom");
            std::os::unix::fs::symlink(binary(), program).expect("a link");
        }
        let mut shell = debian("bash");
        shell.args(["-eu", "-c", &lines]).current_dir(self.path());
        let path = env::var("PATH").unwrap_or_default();
        shell.env("PATH", format!("{}:/usr/bin:{path}", programs.display()));
        let files = self.compose_files.join(":");
        run(shell.env("COMPOSE_PROJECT_NAME", PROJECT).env("COMPOSE_FILE", files))
    }

    /// Waits for the Compose service named `ready` to exit successfully, and returns its log.
    pub fn await_ready(&self) -> String {
        let container = run(&mut self.compose(&["ps", "--quiet", "ready"]));
        let code = run(docker(&["wait"]).arg(container.trim()));
        let output = run(&mut self.compose(&["logs", "--no-color", "--no-log-prefix", "ready"]));
        assert_eq!(code.trim(), "0", "`ready` failed:\n{output}");
        output
    }
}

impl Drop for Checkout {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!(
                "{}",
                try_run(&mut self.compose(&["ps"])).unwrap_or_else(|error| error.to_string())
            );
            let logs = ["logs", "--no-color", "--tail", "30"];
            println!(
                "{}",
                try_run(&mut self.compose(&logs)).unwrap_or_else(|error| error.to_string())
            );
        }
        if let Err(error) = try_run(&mut self.compose(&["down", "--volumes", "--timeout", "1"])) {
            println!("{error}");
        }
    }
}

const PROJECT: &str = "strongroom";
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// The running node containers of a Compose cluster.
#[derive(Debug)]
pub struct Containers<'a> {
    checkout: &'a Checkout,
    ca: PathBuf,
    token: String,
}

impl WorkloadTarget for Containers<'_> {
    fn client_with(&self, attempt: Duration) -> Client {
        Client::builder([8443, 8453, 8463].map(|port| format!("https://localhost:{port}")))
            .ca_file(&self.ca)
            .expect("the CA file is readable")
            .token(self.token.clone())
            .attempt_timeout(attempt)
            .build()
            .expect("the addresses are valid")
    }
}

impl<'a> Containers<'a> {
    /// Connects using the CA certificate and token that the Compose cluster wrote to `folder`.
    pub fn new(checkout: &'a Checkout, folder: &str) -> Self {
        let folder = checkout.path().join(folder);
        let token = fs::read_to_string(folder.join("token")).expect("a token for callers");
        Self { checkout, ca: folder.join("ca.pem"), token: token.trim().to_owned() }
    }

    pub fn client(&self) -> Client {
        self.client_with(Duration::from_secs(5))
    }

    /// Waits until a node reports itself as leader, and returns its index.
    pub async fn leader(&self) -> usize {
        let client = self.client_with(Duration::from_millis(500));
        let deadline = Instant::now() + SERVE_TIMEOUT;
        loop {
            for node in 0..NODES.len() {
                let node_alone = client.pinned(node).with_deadline(Duration::from_millis(500));
                if let Ok(Health { role: Some(Role::Leader), .. }) = node_alone.health().await {
                    return node;
                }
            }
            assert!(Instant::now() < deadline, "no leader within {SERVE_TIMEOUT:?}");
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the node serves requests and knows a leader.
    pub async fn await_serving(&self, node: usize) {
        let client = self.client().pinned(node).with_deadline(Duration::from_secs(1));
        let deadline = Instant::now() + SERVE_TIMEOUT;
        loop {
            let health = client.health().await;
            if let Ok(Health { phase: Phase::Serving, leader: Some(_), .. }) = health {
                return;
            }
            assert!(Instant::now() < deadline, "{} is not serving: {health:?}", NODES[node]);
            sleep(POLL_INTERVAL).await;
        }
    }

    fn container(&self, node: usize) -> String {
        run(&mut self.checkout.compose(&["ps", "--quiet", NODES[node]])).trim().to_owned()
    }

    /// Sends SIGKILL to the node's container. Docker does not restart it.
    pub fn kill(&self, node: usize) {
        run(docker(&["kill"]).arg(self.container(node)));
    }

    pub fn start(&self, node: usize) {
        run(docker(&["start"]).arg(self.container(node)));
    }

    /// Disconnects the node's container from the other nodes and from clients.
    pub fn disconnect(&self, node: usize) {
        run(docker(&["network", "disconnect", NETWORK]).arg(self.container(node)));
    }

    /// Reconnects the node's container under its original host name.
    pub fn connect(&self, node: usize) {
        let connect = ["network", "connect", "--alias", NODES[node], NETWORK];
        run(docker(&connect).arg(self.container(node)));
    }
}

const NETWORK: &str = "strongroom_default";

/// Builds a Docker base image with this machine's Rust toolchain and Debian's C compiler, and
/// returns its name. Unlike the stub image that other tests use, it can compile the server.
pub fn toolchain() -> &'static str {
    const NAME: &str = "strongroom-toolchain";
    let folder = tempfile::tempdir().expect("a temporary folder");
    let copy = "mkdir \"$1/toolchain\"
        cp /etc/ssl/certs/ca-certificates.crt \"$1\"
        cd \"$(rustc --print sysroot)\"
        host=$(rustc --print host-tuple)
        cp -aL --parents bin/cargo bin/rustc lib/*.so* lib/rustlib/$host \"$1/toolchain\"";
    run(Command::new("sh").args(["-ec", copy, "sh"]).arg(folder.path()));
    let text = "FROM debian:bookworm-slim
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates g++ make
COPY ca-certificates.crt /etc/ssl/certs/
COPY toolchain /usr/local/
";
    fs::write(folder.path().join("Dockerfile"), text).expect("a file");
    run(docker(&["build", "--quiet", "--tag", NAME]).arg(folder.path()));
    NAME
}

/// Builds a stub for the Dockerfile's Rust base image. Its `cargo` outputs the binary under test
/// instead of compiling.
fn build_stub_base_image() {
    if try_run(&mut docker(&["image", "inspect", BUILD_BASE])).is_ok() {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let write = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).expect("a file");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("permissions are set");
    };
    write("cargo", include_str!("tools/cargo.sh"));
    write(
        "Dockerfile",
        "FROM debian:bookworm-slim\nCOPY cargo /usr/local/bin/\nCOPY strongroom /\n",
    );
    // Strip the binary, because symbols make up most of a test build's size.
    let mut strip = Command::new("strip");
    run(strip.arg("-o").arg(folder.path().join("strongroom")).arg(binary()));
    run(docker(&["build", "--quiet", "--tag", BUILD_BASE]).arg(folder.path()));
}
