//! A Kubernetes simulator for testing the Helm chart. It models the controllers and the kubelet,
//! but no API server.
//!
//! A test applies the rendered chart ([`helm`]). The `StatefulSet` controller ([`controller`],
//! `set`) creates and deletes pods. The kubelet (`pod`, `container`, `volumes`, `probe`) runs each
//! pod as a process with its own address, names and volumes. Services (`service`, `discovery`)
//! route clients to ready pods. Everything runs in Linux namespaces that end with the test.
//!
//! Scheduling, evictions, resources and network policies are not modelled.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tokio::task::{AbortHandle, JoinHandle};

pub mod callers;
pub mod controller;
pub mod helm;

mod container;
mod discovery;
mod kubectl;
mod objects;
mod pod;
mod probe;
mod service;
mod set;
mod template;
mod volumes;
mod world;

use self::discovery::ClusterIpService;
use self::helm::{Chart, Part, SetStatus};
use self::pod::{Pod, Termination};
pub use self::set::KubernetesVersion;
use self::set::SimulatedStatefulSet;
pub use self::world::NAMESPACE;
use self::world::World;
use crate::machine::Machine;
use crate::program::ProgramError;
use crate::sync::lock;

const TICK: Duration = Duration::from_millis(50);

/// A simulated Kubernetes namespace with at most one Helm release.
#[derive(Debug)]
pub struct Kubernetes {
    world: Arc<World>,
    set: Arc<Mutex<SimulatedStatefulSet>>,
    controller: JoinHandle<()>,
    folder: Option<TempDir>,
}

impl Kubernetes {
    /// Starts a simulator that behaves like this Kubernetes version. Needs root.
    pub fn start(version: KubernetesVersion) -> Self {
        let folder = TempDir::with_prefix("strongroom-kube-").expect("a temporary folder");
        let path = folder.path().to_path_buf();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("permissions are set");
        let machine = Machine::start().unwrap_or_else(|error| panic!("{error}"));
        let world = Arc::new(World::new(machine, path));
        kubectl::install(&world.folder);
        let set = Arc::new(Mutex::new(SimulatedStatefulSet::default()));
        let controller = tokio::spawn({
            let (world, set) = (Arc::clone(&world), Arc::clone(&set));
            async move {
                loop {
                    lock(&set).sync(&world, &version);
                    kubectl::handle_requests(&world, &set);
                    tokio::time::sleep(TICK).await;
                }
            }
        });
        Self { world, set, controller, folder: Some(folder) }
    }

    /// Runs `helm upgrade --install` without `--wait`. Fails when the chart rejects the values.
    pub async fn helm(&self, chart: &Chart, values: &Value) -> Result<(), ProgramError> {
        let rendered = helm::render(chart, values, &self.existing_objects(), Part::Objects).await?;
        let rendered = serde_json::from_str(&rendered).expect("the renderer prints JSON");
        // Point the `strongroom` command in test scripts at the same binary that this chart's pods
        // run.
        let own = self.world.folder.join("bin/strongroom");
        let _ = fs::remove_file(&own);
        std::os::unix::fs::symlink(&chart.program, own).expect("the link is created");
        let services = {
            // Lock both the `StatefulSet` and the API objects, so that the controller never sees
            // the new binary together with the old pod template.
            let mut set = lock(&self.set);
            let mut objects = lock(&self.world.objects);
            set.program.clone_from(&chart.program);
            objects.apply(rendered);
            self.world.log_event("helm", "applied");
            objects.services.clone()
        };
        for (name, service) in services {
            let known = {
                let set = lock(&self.set);
                if set.discovery.services.contains_key(&name) {
                    None
                } else {
                    Some(set.discovery.services.len())
                }
            };
            let Some(known) = known.filter(|_| service.cluster_ip.as_deref() != Some("None"))
            else {
                continue;
            };
            let ports: Vec<_> = service.ports.iter().map(|port| port.port).collect();
            let published = ClusterIpService::new(&self.world, known, &ports).await;
            lock(&self.set).discovery.services.insert(name, published);
        }
        Ok(())
    }

    /// Renders the chart's `NOTES.txt`, which Helm prints after an install or an upgrade.
    pub async fn notes(&self, chart: &Chart, values: &Value) -> String {
        let notes = helm::render(chart, values, &self.existing_objects(), Part::Notes).await;
        notes.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Returns the existing Kubernetes objects, which Helm templates can read with `lookup`.
    fn existing_objects(&self) -> Vec<Value> {
        let ready = lock(&self.set).pods.iter().filter(|pod| pod.state().ready).count();
        let mut objects: Vec<_> = lock(&self.world.objects).all().cloned().collect();
        for set in objects.iter_mut().filter(|object| object["kind"] == "StatefulSet") {
            set["status"]["readyReplicas"] = ready.into();
        }
        objects
    }

    /// Simulates `helm uninstall`. Persistent volume claims and objects with the resource policy
    /// `keep` remain.
    pub async fn uninstall(&self) {
        {
            let mut set = lock(&self.set);
            lock(&self.world.objects).uninstall();
            set.pods.iter().for_each(|pod| pod.delete(Termination::Graceful));
            set.revisions.clear();
        }
        self.until("no pod is left", Duration::from_mins(2), |set| set.pods.is_empty()).await;
    }

    /// Waits as `helm --wait` does, and returns how long it took.
    pub async fn wait(&self, limit: Duration) -> Duration {
        let started = Instant::now();
        let world = Arc::clone(&self.world);
        self.until("helm --wait", limit, move |set| set.status(&world).is_ready()).await;
        started.elapsed()
    }

    pub fn status(&self) -> SetStatus {
        lock(&self.set).status(&self.world)
    }

    async fn until(
        &self,
        description: &str,
        limit: Duration,
        condition: impl Fn(&SimulatedStatefulSet) -> bool,
    ) {
        let deadline = Instant::now() + limit;
        while !condition(&lock(&self.set)) {
            assert!(
                Instant::now() < deadline,
                "{description}: not within {limit:?}: {:?}",
                self.status()
            );
            tokio::time::sleep(TICK).await;
        }
    }

    /// Returns the `localhost:PORT` address at which clients outside the cluster reach a Service.
    pub fn external_address(&self, service: &str, port: u16) -> String {
        let set = lock(&self.set);
        let published =
            set.discovery.services.get(service).unwrap_or_else(|| panic!("no Service {service}"));
        format!("localhost:{}", published.outside[&port].port())
    }

    /// Runs a command in a pod with `kubectl exec`. Fails if the pod's container is not running.
    pub async fn exec(&self, pod: &str, args: &[&str]) -> Output {
        let mut command = tokio::process::Command::new(self.world.folder.join("bin/kubectl"));
        command.args(["-n", NAMESPACE, "exec", pod, "--"]).args(args);
        command.stdin(Stdio::null()).kill_on_drop(true).output().await.expect("there is a shell")
    }

    /// Returns the directory behind a pod's persistent volume claim. It outlives the pod.
    pub fn claim(&self, claim: &str, pod: &str) -> PathBuf {
        self.world.folder.join("claims").join(format!("{claim}-{pod}"))
    }

    /// Simulates `kubectl scale --replicas=0` and waits until all pods are gone.
    pub async fn scale_to_zero(&self) {
        lock(&self.world.objects).scale(0);
        self.until("no pod is left", Duration::from_mins(2), |set| set.pods.is_empty()).await;
    }

    /// Runs a shell script in the operator's working directory, with the `kubectl` stub on `PATH`
    /// and in a private network namespace.
    pub async fn run_script(&self, script: &str) -> Output {
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}:{path}", self.world.folder.join("bin").display());
        let mut command = tokio::process::Command::new("nsenter");
        command.arg(self.world.machine.network_option()).args(["--", "bash", "-euo", "pipefail"]);
        // Kill background jobs on exit, or they would keep the output pipe open.
        let script = format!("trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{script}");
        command.args(["-c", &script]).env("PATH", path).current_dir(self.operator_dir());
        command.stdin(Stdio::null()).kill_on_drop(true).output().await.expect("there is a shell")
    }

    /// Returns the working directory of the shell scripts that tests run in place of a human
    /// administrator.
    pub fn operator_dir(&self) -> PathBuf {
        self.world.folder.join("operator")
    }

    /// Names of the existing pods, by ordinal.
    pub fn pods(&self) -> Vec<String> {
        lock(&self.set).pods.iter().map(|pod| pod.name.clone()).collect()
    }

    /// Ordinals of the pods that are ready and not terminating.
    pub fn ready(&self) -> Vec<usize> {
        let set = lock(&self.set);
        let observed = set.pods.iter().map(|pod| pod.observe());
        observed.filter(|pod| pod.ready && !pod.terminating).map(|pod| pod.ordinal).collect()
    }

    /// Whether a Service routes new connections to this pod.
    pub fn receives_traffic(&self, ordinal: usize) -> bool {
        let address = self.pod(ordinal).address.into();
        let set = lock(&self.set);
        set.discovery
            .services
            .values()
            .flat_map(|service| service.targets.values())
            .any(|it| it.contains(address))
    }

    /// Deletes a pod gracefully, like `kubectl delete pod`.
    pub fn delete(&self, ordinal: usize) {
        self.pod(ordinal).delete(Termination::Graceful);
    }

    /// Simulates the loss of a pod's host: the process dies without SIGTERM, and the pod is
    /// recreated with the same volume.
    pub fn lose_host(&self, ordinal: usize) {
        self.world.log_event("test", &format!("the machine of pod {ordinal} is lost"));
        self.pod(ordinal).delete(Termination::Now);
    }

    /// Simulates the loss of a pod's host together with its persistent volume.
    pub fn lose_host_and_volume(&self, ordinal: usize) {
        let pod = self.pod(ordinal);
        lock(&self.set).lost_claims.extend(pod.claims.values().cloned());
        self.lose_host(ordinal);
    }

    /// Sends SIGKILL to the container's process 1, as the kernel does when memory runs out. The
    /// kubelet restarts it.
    pub fn kill(&self, ordinal: usize) {
        self.world.log_event("test", &format!("the container of pod {ordinal} is killed"));
        self.pod(ordinal).signal(Signal::KILL);
    }

    /// Disconnects a pod from all other pods, or reconnects it.
    pub async fn set_partitioned(&self, ordinal: usize, cut: bool) {
        self.world.log_event(
            "test",
            &format!("pod {ordinal} is {}", if cut { "cut off" } else { "back" }),
        );
        self.pod(ordinal).set_partitioned(&self.world, cut).await;
    }

    /// How many times a container of this pod was started.
    pub fn starts(&self, ordinal: usize) -> usize {
        self.pod(ordinal).state().starts
    }

    /// Returns the pod's container logs, including those of earlier pods with the same name.
    pub fn log(&self, pod: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.world.log(pod)).unwrap_or_default()).into_owned()
    }

    fn pod(&self, ordinal: usize) -> Arc<Pod> {
        let set = lock(&self.set);
        let pod = set.pods.iter().find(|pod| pod.ordinal == ordinal);
        Arc::clone(pod.unwrap_or_else(|| panic!("there is no pod {ordinal}")))
    }
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        self.controller.abort();
        lock(&self.set).pod_tasks.iter().for_each(AbortHandle::abort);
        self.world.machine.shut_down();
        if std::thread::panicking()
            && let Some(folder) = self.folder.take()
        {
            let folder = folder.keep();
            println!("kept: {}", folder.display());
            print_log_tail(&folder.join("logs/events"), 60);
            for pod in self.pods() {
                print_log_tail(&folder.join("logs").join(pod), 20);
            }
        }
    }
}

fn print_log_tail(log: &Path, lines: usize) {
    let text = fs::read_to_string(log).unwrap_or_default();
    let all: Vec<_> = text.lines().collect();
    println!("the end of {}:", log.display());
    for line in &all[all.len().saturating_sub(lines)..] {
        println!("  {line}");
    }
}
