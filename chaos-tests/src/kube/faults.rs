//! Kills Strongroom's pods, loses their volumes and disconnects them.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep};

use super::{Namespace, entries};

/// The number of hosts and the subnet of all pods, as in `common.sh`.
pub(super) const HOSTS: usize = 5;
const POD_SUBNET: &str = "10.201.0.0/16";
/// Covers the kubelet's back-off, which doubles from 10 seconds with every crash.
const START_TIMEOUT: Duration = Duration::from_mins(3);

impl Namespace {
    /// Sends SIGKILL to a pod's server, as the kernel does when memory runs out. The kubelet
    /// restarts it.
    pub async fn kill(&self, ordinal: usize) {
        self.signal_server(ordinal, Signal::KILL).await;
    }

    /// Has the effect of a lost host: the server dies without SIGTERM, and the pod is recreated
    /// with the same volume and another address.
    pub async fn lose_host(&self, ordinal: usize) {
        let server = self.signal_server(ordinal, Signal::STOP).await;
        self.replace_pod(ordinal, server).await;
    }

    /// Like [`lose_host`](Self::lose_host), but the new pod gets an empty volume.
    pub async fn lose_host_and_volume(&self, ordinal: usize) {
        let server = self.signal_server(ordinal, Signal::STOP).await;
        // The old pod's mount follows the renamed directory.
        let volume = self.folder.join(format!("volume{}", ordinal + 1));
        let lost = volume.with_extension(format!("lost-{}", server.as_raw_nonzero()));
        fs::rename(&volume, lost).expect("the volume is moved");
        fs::create_dir(volume).expect("the directory is created");
        self.replace_pod(ordinal, server).await;
    }

    /// Disconnects a pod from all other pods, or reconnects it. The kubelet and callers from
    /// outside can still reach it.
    pub async fn set_partitioned(&self, ordinal: usize, partitioned: bool) {
        self.run(&partition_script(ordinal, partitioned)).await;
    }

    /// Waits until a pod's server process exists, and returns its id.
    pub async fn await_server(&self, ordinal: usize) -> Pid {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            if let Some(server) = self.find_server(ordinal) {
                return server;
            }
            assert!(Instant::now() < deadline, "pod {ordinal} runs no server");
            sleep(Duration::from_millis(100)).await;
        }
    }

    async fn signal_server(&self, ordinal: usize, signal: Signal) -> Pid {
        let server = self.await_server(ordinal).await;
        kill_process(server, signal).expect("the server is running");
        self.keep_logs(ordinal);
        server
    }

    /// Deletes the pod of a stopped server. Killing the server first would make the kubelet restart
    /// it in the old pod.
    async fn replace_pod(&self, ordinal: usize, server: Pid) {
        let pod = self.pod_name(ordinal);
        self.run(&format!("kubectl delete pod {pod} --grace-period 1 --wait=false")).await;
        // This fails if the grace period is over and the kubelet has killed the server.
        let _ = kill_process(server, Signal::KILL);
        while self.find_server(ordinal) == Some(server) {
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Searches `/proc`, which shows only the cluster's processes, for the server that has this
    /// pod's configuration and a volume of this namespace.
    fn find_server(&self, ordinal: usize) -> Option<Pid> {
        let arguments =
            format!("server\0--config\0/etc/strongroom/config/{}.toml", self.pod_name(ordinal));
        entries(Path::new("/proc"), "").iter().find_map(|process| {
            let id = Pid::from_raw(process.file_name()?.to_str()?.parse().ok()?)?;
            let contains = |file: &str, text: &str| {
                fs::read_to_string(process.join(file)).is_ok_and(|content| content.contains(text))
            };
            (contains("cmdline", &arguments) && contains("mountinfo", &self.name)).then_some(id)
        })
    }
}

/// Returns a script that makes a pod's host drop or forward packets between pods.
pub(super) fn partition_script(ordinal: usize, partitioned: bool) -> String {
    let rule = if partitioned {
        format!("ip saddr {POD_SUBNET} ip daddr {POD_SUBNET} drop;")
    } else {
        String::new()
    };
    format!(
        "nsenter --net=/run/netns/host{} nft 'add table ip partition; flush table ip partition; \
         add chain ip partition forward {{ type filter hook forward priority 0; {rule} }}'\n",
        ordinal + 1
    )
}
