//! Runs a private Docker daemon, from Debian's packages, for the container tests.
//!
//! The daemon has its own data folder and its own network, mount and PID namespaces. It therefore
//! affects neither the host's firewall nor another Docker daemon, and its containers die with it.
//! The base image is built from Debian packages instead of being pulled.
//!
//! Tests find the daemon through `DOCKER_HOST`. To reach published ports, they enter the network
//! namespace named by `CHAOS_ENGINE_NETWORK`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::shell::{Failure, Outcome, is_root, program, read, run};
use crate::tools;

/// The Debian packages to install, each with a program that shows whether it is installed.
const PACKAGES: [(&str, &str); 5] = [
    ("docker.io", "dockerd"),
    ("docker-compose", "docker-compose"),
    ("slirp4netns", "slirp4netns"),
    ("tini", "tini"),
    ("iproute2", "ip"),
];

/// The Dockerfile's default base image.
const BASE: &str = "debian:bookworm-slim";
const RELEASE: &str = "bookworm";

const START_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A private Docker engine. Dropping it stops the engine and all its containers.
#[derive(Debug)]
pub(crate) struct Engine {
    /// The `unshare` process that created the Docker daemon's namespaces. Its child is PID 1 inside
    /// them.
    unshare: Child,
    /// The `slirp4netns` process through which containers reach the package registries. It needs no
    /// route or firewall rule on the host.
    uplink: Option<Child>,
    name: String,
    folder: PathBuf,
}

impl Engine {
    pub(crate) fn start() -> Outcome<Self> {
        if !is_root() {
            return Err(Failure("it needs root, for a Docker engine".into()));
        }
        tools::system_packages(&PACKAGES)?;
        let base = base()?;
        remove_stale_folders()?;
        let name = format!("{PREFIX}{}", std::process::id());
        let folder = std::env::temp_dir().join(&name);
        fs::create_dir_all(&folder)?;
        println!("Starting a Docker engine in {}", folder.display());
        let log = File::create(folder.join("dockerd.log"))?;
        // Set a parent-death signal, so that `unshare` and the Docker daemon below it are killed
        // even if xtask crashes.
        let mut command = program("setpriv", &["--pdeathsig", "KILL", "unshare"]);
        command.args(["--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child=TERM"]);
        command.args([
            "tini",
            "-g",
            "--",
            "sh",
            "-c",
            "ip link set lo up && exec dockerd \"$@\"",
            "sh",
        ]);
        command.arg(format!("--host=unix://{}", folder.join(SOCKET).display()));
        command.arg(format!("--cgroup-parent=/{name}"));
        for (option, place) in
            [("data-root", "data"), ("exec-root", "exec"), ("pidfile", "docker.pid")]
        {
            command.arg(format!("--{option}={}", folder.join(place).display()));
        }
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let unshare = command.spawn()?;
        let mut engine = Self { unshare, uplink: None, name, folder };
        engine.connect()?;
        engine.wait_until_ready()?;
        let mut import = engine.docker(&["import", "--change", "CMD [\"bash\"]"]);
        run(import.arg(base).arg(BASE))?;
        Ok(engine)
    }

    /// The environment variables that point the tests to this engine.
    pub(crate) fn environment(&self) -> [(&'static str, String); 2] {
        [
            ("DOCKER_HOST", format!("unix://{}", self.folder.join(SOCKET).display())),
            ("CHAOS_ENGINE_NETWORK", format!("/proc/{}/ns/net", self.unshare.id())),
        ]
    }

    /// Gives the engine's network outbound access through `slirp4netns`. The host's loopback
    /// services stay unreachable.
    fn connect(&mut self) -> Outcome {
        let process = self.unshare.id().to_string();
        let own = fs::read_link("/proc/self/ns/net")?;
        let network = format!("/proc/{process}/ns/net");
        self.wait("namespaces", || fs::read_link(&network).is_ok_and(|network| network != own))?;
        let mut uplink = program("setpriv", &["--pdeathsig", "KILL", "slirp4netns"]);
        uplink.args(["--configure", "--mtu=65520", "--disable-host-loopback", &process, "tap0"]);
        let log = File::create(self.folder.join("uplink.log"))?;
        uplink.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.uplink = Some(uplink.spawn()?);
        let routes = format!("/proc/{process}/net/route");
        self.wait("a network", || {
            fs::read_to_string(&routes).is_ok_and(|routes| routes.contains("tap0"))
        })
    }

    fn wait_until_ready(&mut self) -> Outcome {
        let mut info = self.docker(&["info"]);
        info.stdout(Stdio::null()).stderr(Stdio::null());
        self.wait("an answer", || info.status().is_ok_and(|status| status.success()))
    }

    fn wait(&mut self, what: &str, mut holds: impl FnMut() -> bool) -> Outcome {
        let began = Instant::now();
        while !holds() {
            let ended = self.unshare.try_wait()?;
            if ended.is_some() || began.elapsed() > START_TIMEOUT {
                let log = fs::read_to_string(self.folder.join("dockerd.log")).unwrap_or_default();
                let lines: Vec<_> = log.lines().collect();
                let end = lines[lines.len().saturating_sub(20)..].join("\n");
                return Err(Failure(format!(
                    "the Docker engine did not start (waiting for {what}):\n{end}"
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn docker(&self, arguments: &[&str]) -> Command {
        let mut command = program("docker", arguments);
        command.envs(self.environment());
        command
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // On SIGTERM the engine stops its containers. The kernel then kills any process left in its
        // PID namespace.
        if let Some(first) = child_of(self.unshare.id()) {
            let _ = read(&mut program("kill", &["-TERM", &first.to_string()]));
        } else {
            let _ = self.unshare.kill();
        }
        let _ = self.unshare.wait();
        if let Some(uplink) = &mut self.uplink {
            let _ = uplink.kill();
            let _ = uplink.wait();
        }
        if let Err(Failure(why)) = remove(&self.name) {
            eprintln!("could not remove {}: {why}", self.folder.display());
        }
    }
}

/// The name prefix of the Docker daemon's data folder. xtask's process ID is appended, so that
/// folders left by dead processes can be recognized.
const PREFIX: &str = "strongroom-engine-";
const SOCKET: &str = "docker.sock";

/// Removes the engine folders of earlier runs that were killed.
fn remove_stale_folders() -> Outcome {
    for entry in fs::read_dir(std::env::temp_dir())?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let process = name.strip_prefix(PREFIX).and_then(|process| process.parse::<u32>().ok());
        if process.is_some_and(|process| !Path::new("/proc").join(process.to_string()).exists()) {
            remove(&name)?;
        }
    }
    Ok(())
}

/// Removes the engine's folder and the control groups of its containers.
fn remove(name: &str) -> Outcome {
    let root = Path::new("/sys/fs/cgroup");
    let hierarchies = fs::read_dir(root).into_iter().flatten().flatten().map(|entry| entry.path());
    for hierarchy in hierarchies.chain([root.to_path_buf()]) {
        // Remove the `buildkit` cgroup that image builds leave behind, so that its parent cgroup
        // can be removed. No processes remain in either.
        let _ = fs::remove_dir(hierarchy.join(name).join("buildkit"));
        let _ = fs::remove_dir(hierarchy.join(name));
    }
    Ok(fs::remove_dir_all(std::env::temp_dir().join(name))?)
}

/// A tar file with a minimal root file system, made once from Debian's packages.
pub(crate) fn base() -> Outcome<PathBuf> {
    tools::system_packages(&[("debootstrap", "debootstrap")])?;
    let home = tools::cache()?.join("engine");
    let base = home.join(format!("{RELEASE}.tar"));
    if !base.is_file() {
        println!("Making {} of Debian's packages", base.display());
        fs::create_dir_all(&home)?;
        let root = home.join("root");
        let fresh = home.join("fresh.tar");
        if root.exists() {
            fs::remove_dir_all(&root)?;
        }
        let mut bootstrap = program("debootstrap", &["--variant=minbase", RELEASE]);
        run(bootstrap.arg(&root).stdout(File::create(home.join("debootstrap.log"))?))?;
        let mut pack = program("tar", &["--create"]);
        let unwanted = [
            "var/cache/apt/archives/*",
            "var/lib/apt/lists/*",
            "usr/share/locale",
            "usr/share/man",
        ];
        pack.args(unwanted.map(|path| format!("--exclude=./{path}")));
        run(pack.arg("--file").arg(&fresh).arg("--directory").arg(&root).arg("."))?;
        fs::remove_dir_all(&root)?;
        // Rename the archive into place only once it is complete, so that an interrupted run leaves
        // no partial file in the cache.
        fs::rename(fresh, &base)?;
    }
    Ok(base)
}

fn child_of(parent: u32) -> Option<u32> {
    let wanted = format!("PPid:\t{parent}\n");
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        let process = entry.file_name().to_str()?.parse().ok()?;
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        status.contains(&wanted).then_some(process)
    })
}
