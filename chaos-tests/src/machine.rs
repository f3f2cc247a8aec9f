//! A simulated machine: one set of network, mount and process namespaces that contains everything a
//! test starts.
//!
//! Its first process reads from a pipe that this program holds. However this program ends, that
//! process ends too, and the kernel then ends every process in the namespace and removes the
//! networks and mounts. Nothing has to be cleaned up.

use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Mutex, PoisonError};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::program::{ProgramError, succeeded};

/// The subnet of the simulated hosts.
const SUBNET: &str = "10.244.0.0/16";
const HOST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 1);

#[derive(Debug)]
pub(crate) struct Machine {
    /// The process id of `unshare`, used to enter its namespaces through `/proc/PID/ns`.
    id: u32,
    init_process: Mutex<Child>,
}

impl Machine {
    pub(crate) fn start() -> Result<Self, ProgramError> {
        assert!(rustix::process::geteuid().is_root(), "this test needs root, for namespaces");
        let failed = || ProgramError::io("unshare");
        let script = format!(
            "set -e\nmount -t tmpfs none /run\nip link set lo up\n\
             ip link add name pods type bridge\nip addr add {HOST_ADDRESS}/16 dev pods\nip link set pods up\n\
             echo 1 >/proc/sys/net/ipv4/ip_forward\n\
             echo started\nexec cat"
        );
        let mut init_process = Command::new("unshare")
            .args(["--net", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-c", &script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(failed())?;
        let mut line = String::new();
        let output = init_process.stdout.take().expect("the stream is piped");
        BufReader::new(output).read_line(&mut line).map_err(failed())?;
        if line != "started\n" {
            let Output { status, stderr, .. } = init_process.wait_with_output().map_err(failed())?;
            let printed = String::from_utf8_lossy(&stderr).trim().to_owned();
            return Err(ProgramError::Failed {
                program: "unshare".into(),
                status,
                output: printed,
            });
        }
        Ok(Self { id: init_process.id(), init_process: Mutex::new(init_process) })
    }

    /// The command prefix that runs a program on the machine.
    pub(crate) fn prefix(&self) -> Vec<String> {
        let id = self.id;
        let enter = |namespace: &str, file: &str| format!("--{namespace}=/proc/{id}/ns/{file}");
        vec![
            "nsenter".into(),
            enter("net", "net"),
            enter("mount", "mnt"),
            enter("pid", "pid_for_children"),
            "--".into(),
        ]
    }

    /// Returns the `nsenter` option that enters only the machine's network namespace.
    pub(crate) fn network_option(&self) -> String {
        format!("--net=/proc/{}/ns/net", self.id)
    }

    /// Listens on an address that everything on the machine can reach.
    pub(crate) fn listen(&self, port: u16) -> std::io::Result<std::net::TcpListener> {
        let network = std::fs::File::open(format!("/proc/{}/ns/net", self.id))?;
        // Only this thread enters the namespace, and the socket stays there.
        let bind = || {
            move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
            std::net::TcpListener::bind((HOST_ADDRESS, port))
        };
        std::thread::scope(|scope| scope.spawn(bind).join().expect("binding does not panic"))
    }

    /// Runs a shell script on the simulated machine and waits for it to finish.
    pub(crate) async fn run(&self, script: &str) -> Result<(), ProgramError> {
        let prefix = self.prefix();
        let mut shell = tokio::process::Command::new(&prefix[0]);
        shell.args(&prefix[1..]).args(["sh", "-ec", script]).stdin(Stdio::null());
        succeeded(script, shell.output().await).map(drop)
    }

    /// Creates a network namespace with this address and attaches it to the machine's bridge.
    /// `number` names the veth device and must be unique.
    pub(crate) async fn attach_network(&self, network: &str, number: usize, address: Ipv4Addr) {
        let script = format!(
            "ip netns add {network}\n\
             ip link add name veth{number} type veth peer name eth0 netns {network}\n\
             ip link set veth{number} master pods up\n\
             ip -n {network} link set lo up\n\
             ip -n {network} addr add {address}/32 dev eth0\n\
             ip -n {network} link set eth0 up\n\
             ip -n {network} route add {HOST_ADDRESS}/32 dev eth0\n\
             ip -n {network} route add {SUBNET} dev eth0\n\
             ip -n {network} route add default via {HOST_ADDRESS}"
        );
        self.run(&script).await.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Kills every process on the simulated machine.
    pub(crate) fn shut_down(&self) {
        let mut init_process = self.init_process.lock().unwrap_or_else(PoisonError::into_inner);
        // Closing stdin makes the namespace's PID 1 exit, and the kernel then kills the other
        // processes.
        drop(init_process.stdin.take());
        let _ = init_process.wait();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.shut_down();
    }
}

/// Quotes a word for the shell.
pub(crate) fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

pub(crate) fn quoted_path(path: &Path) -> String {
    quoted(path.to_str().expect("the test's folders have plain names"))
}
