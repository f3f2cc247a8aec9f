//! Simulated hosts for running the manual's shell commands. Each has its own root file system,
//! users, host name and address, and is reachable by `ssh`.
//!
//! `sudo` and `systemctl` are stubs. The latter implements only what the manual's systemd unit
//! needs.

use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};

use crate::machine::{Machine, quoted, quoted_path};

const SUDO: &str = include_str!("hosts/sudo.sh");
const SYSTEMCTL: &str = include_str!("hosts/systemctl.sh");
const SSH: &str = include_str!("hosts/ssh.sh");
const SCP: &str = include_str!("hosts/scp.sh");

/// A set of simulated hosts and an operator's workstation.
#[derive(Debug)]
pub struct Hosts {
    machine: Machine,
    folder: Option<TempDir>,
}

impl Hosts {
    /// Starts one host per name, with `program` installed as `strongroom`.
    pub async fn start(names: &[&str], program: &Path) -> Self {
        let folder = TempDir::with_prefix("strongroom-hosts-").expect("a temporary folder");
        let machine = Machine::start().unwrap_or_else(|error| panic!("{error}"));
        let path = folder.path().to_path_buf();
        let programs = path.join("programs");
        for name in ["programs", "bin", "desk"] {
            fs::create_dir(path.join(name)).expect("the directory is created");
        }
        fs::copy(program, programs.join("strongroom")).expect("the program can be copied");
        std::os::unix::fs::symlink(programs.join("strongroom"), path.join("bin/strongroom"))
            .expect("the link is created");
        let head = format!("#!/bin/bash\nhosts={}\n", quoted_path(&path));
        for (folder, name, script) in [
            ("programs", "sudo", SUDO),
            ("programs", "systemctl", SYSTEMCTL),
            ("bin", "ssh", SSH),
            ("bin", "scp", SCP),
        ] {
            install(&path.join(folder).join(name), &format!("{head}{script}"));
        }
        let hosts = Self { machine, folder: Some(folder) };
        let mut addresses = String::from("127.0.0.1 localhost\n::1 localhost\n");
        for (number, name) in (10..).zip(names) {
            let _ = writeln!(addresses, "10.244.1.{number} {name}");
        }
        for (number, name) in (10..).zip(names) {
            hosts.connect(number, name, &addresses).await;
        }
        // The operator's workstation must resolve the host names too.
        fs::write(path.join("hosts"), addresses).expect("written");
        hosts
    }

    async fn connect(&self, number: u8, name: &str, addresses: &str) {
        let network = format!("host{number}");
        let address = Ipv4Addr::new(10, 244, 1, number);
        self.machine.attach_network(&network, number.into(), address).await;
        let root = self.root(name);
        let script = format!(
            "mkdir -p {root}\ncd {root}\nmkdir -p usr dev proc tmp run root var/lib var/log\n\
             chmod 1777 tmp\ncp -a /etc .\n\
             for dir in bin sbin lib lib32 lib64; do if [ -L /$dir ]; then cp -P /$dir .; fi; done",
            root = quoted_path(&root),
        );
        self.machine.run(&script).await.unwrap_or_else(|error| panic!("{error}"));
        fs::write(root.join("etc/hosts"), addresses).expect("written");
        fs::write(root.join("etc/nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files\n")
            .expect("written");
        // Every command on this host runs in the same chroot, with the real `/usr` and the test's
        // programs mounted.
        let inside = format!(
            "set -e\ncd {root}\nmount --bind -o ro /usr usr\nmount --bind -o ro {programs} usr/local/bin\n\
             mount --bind /dev dev\nmount -t proc proc proc\nhostname {name}\n\
             exec chroot . /usr/bin/env -i HOME=/root LANG=C.UTF-8 \
             PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
             bash -euo pipefail -c \"cd; $1\"",
            root = quoted_path(&root),
            programs = quoted_path(&self.path().join("programs")),
            name = quoted(name),
        );
        let args: Vec<_> = self.machine.prefix().iter().map(|word| quoted(word)).collect();
        let enter = format!(
            "#!/bin/sh\nexec {} nsenter --net=/run/netns/{network} -- unshare --mount --uts sh -c {} sh \
             \"$*\"\n",
            args.join(" "),
            quoted(&inside)
        );
        install(&self.path().join(name).join("enter"), &enter);
    }

    /// Lets the hosts and the workstation reach a server of the test. Returns its address for them.
    pub fn expose(&self, server: SocketAddr) -> SocketAddr {
        let listener = self.machine.listen(server.port()).expect("the port is free");
        listener.set_nonblocking(true).expect("the socket is open");
        let listener = TcpListener::from_std(listener).expect("the test has a runtime");
        let address = listener.local_addr().expect("the socket is bound");
        tokio::spawn(async move {
            while let Ok((mut caller, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let mut server = TcpStream::connect(server).await?;
                    tokio::io::copy_bidirectional(&mut caller, &mut server).await
                });
            }
        });
        address
    }

    /// Returns the directory that holds a host's root file system.
    pub fn root(&self, name: &str) -> PathBuf {
        self.path().join(name).join("root")
    }

    /// Returns the working directory of the operator's workstation.
    pub fn workstation(&self) -> PathBuf {
        self.path().join("desk")
    }

    fn path(&self) -> &Path {
        self.folder.as_ref().expect("set until drop").path()
    }

    /// Runs a shell script as root on the named host.
    pub async fn run_on(&self, name: &str, script: &str) -> Output {
        let enter = self.path().join(name).join("enter");
        let mut command = tokio::process::Command::new(enter);
        command.arg(script).stdin(Stdio::null()).kill_on_drop(true);
        command.output().await.expect("there is a shell")
    }

    /// Runs a shell script on the simulated operator workstation, which has `ssh` and `scp`.
    pub async fn run_on_workstation(&self, script: &str) -> Output {
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}:{path}", self.path().join("bin").display());
        let names = quoted_path(&self.path().join("hosts"));
        let script = format!("mount --bind {names} /etc/hosts\n{script}");
        let mut command = tokio::process::Command::new("nsenter");
        command.arg(self.machine.network_option()).args(["--", "unshare", "--mount"]);
        command.args(["bash", "-euo", "pipefail", "-c", &script]).env("PATH", path);
        command.current_dir(self.workstation()).stdin(Stdio::null()).kill_on_drop(true);
        command.output().await.expect("there is a shell")
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        self.machine.shut_down();
        if std::thread::panicking()
            && let Some(folder) = self.folder.take()
        {
            println!("kept: {}", folder.keep().display());
        }
    }
}

fn install(path: &Path, script: &str) {
    fs::write(path, script).expect("written");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("permissions are set");
}
