//! Installs Helm charts on the real Kubernetes cluster of `chaos-tests/kubernetes`, and injects
//! faults into their pods.
//!
//! A test [`enter`]s the cluster's Linux namespaces, where it reaches every Service and sees every
//! process. It then works in a Kubernetes [`Namespace`] of its own.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

use crate::dev_cluster::binary;
use crate::isolated::run_test_under;
use crate::program::{self, succeeded};
use crate::requirements::tool;

pub mod callers;
mod faults;

/// Names the folder with the cluster's files and logs. It is set only inside the cluster.
const FOLDER_VARIABLE: &str = "KUBERNETES_FOLDER";
/// The name of the Helm release that tests install.
const RELEASE: &str = "demo";
/// The limit for a script, which may wait for a rollout.
const SCRIPT_TIMEOUT: Duration = Duration::from_mins(10);

/// Returns the path of a script in `chaos-tests/kubernetes`.
pub fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("kubernetes").join(name)
}

/// Calls `run` with a command that starts a new cluster and runs its further arguments there. The
/// cluster's logs are kept if `run` panics.
pub fn with_cluster(run: impl FnOnce(Command)) {
    let mut folder = TempDir::with_prefix("strongroom-kubernetes-").expect("a temporary folder");
    println!("the cluster's logs are in {}", folder.path().display());
    // `--pdeathsig` shuts the Kubernetes cluster down even if this test process is killed.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "TERM"]).arg(script("with-cluster.sh")).arg(folder.path());
    command.env("KUBERNETES_PATH", tool("KUBERNETES_PATH")).env("STRONGROOM_BIN", binary());
    command.stdin(Stdio::null());
    folder.disable_cleanup(true);
    run(command);
    folder.disable_cleanup(false);
}

/// Re-runs the calling test inside a new cluster. Returns `true` inside a cluster, and `false` in
/// the outer run once the inner one has passed.
///
/// `module` is `module_path!()` and `test` is the test function's name. `extra_image` is an image
/// archive that every host loads besides the chart's images.
#[must_use]
pub fn enter(module: &str, test: &str, extra_image: Option<&Path>) -> bool {
    if env::var_os(FOLDER_VARIABLE).is_some() {
        return true;
    }
    with_cluster(|mut command| {
        command.envs(extra_image.map(|archive| ("EXTRA_IMAGE", archive)));
        run_test_under(command, module, test);
    });
    false
}

/// A Kubernetes namespace for one Helm release with one `StatefulSet`. Pod N runs on host N + 1.
#[derive(Debug)]
pub struct Namespace {
    name: String,
    stateful_set: String,
    /// Holds the volumes, and is the working directory of scripts.
    folder: PathBuf,
}

impl Namespace {
    /// Creates a namespace, and empty volumes for the `StatefulSet` that a chart will install.
    pub async fn create(stateful_set: &str) -> Self {
        let name = format!("kms-{:08x}", getrandom::u32().expect("randomness"));
        let folder = tool(FOLDER_VARIABLE).join(&name);
        fs::create_dir_all(folder.join("logs")).expect("the directory is created");
        let namespace = Self { name, stateful_set: stateful_set.to_owned(), folder };
        let create = format!(
            "cp \"$SHARED_KUBECONFIG\" \"$KUBECONFIG\"\n\
             kubectl config set-context --current --namespace {name}\n\
             kubectl create namespace {name}\n\
             \"$SCRIPTS/volumes.sh\" {name} {stateful_set}",
            name = namespace.name
        );
        namespace.run(&create).await;
        namespace
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the working directory of scripts.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Installs or upgrades the release without waiting for its pods, and returns Helm's output,
    /// which ends with the chart's notes.
    pub async fn helm(&self, chart: &Path, values: &Value) -> String {
        fs::write(self.folder.join("values.json"), values.to_string()).expect("written");
        let chart = chart.display();
        self.run(&format!(
            "helm upgrade --install {RELEASE} '{chart}' --reset-values --values values.json"
        ))
        .await
    }

    /// Runs `helm uninstall`, and waits until the pods are gone.
    pub async fn uninstall(&self) {
        // Helm 4's default way of waiting sometimes gives up while resources are still terminating.
        self.run(&format!("helm uninstall {RELEASE} --cascade foreground --wait=legacy")).await;
    }

    /// Waits until exactly the desired pods exist, all up to date and ready. Returns how long that
    /// took.
    pub async fn await_rollout(&self, limit: Duration) -> Duration {
        let started = Instant::now();
        let wait = format!(
            "set=statefulset/{name}\n\
             kubectl rollout status $set --timeout {seconds}s\n\
             replicas=$(kubectl get $set --output 'jsonpath={{.spec.replicas}}')\n\
             kubectl wait $set --for \"jsonpath={{.status.replicas}}=$replicas\" --timeout {seconds}s",
            name = self.stateful_set,
            seconds = limit.as_secs()
        );
        self.run(&wait).await;
        assert!(started.elapsed() < limit, "the rollout took {:?}", started.elapsed());
        started.elapsed()
    }

    /// Returns a `localhost:PORT` address that forwards each connection to a Service, where
    /// kube-proxy chooses its pod. Every chart's certificates are valid for that host name.
    pub async fn forward(&self, service: &str, port: u16) -> String {
        let get = format!("kubectl get service {service} --output 'jsonpath={{.spec.clusterIP}}'");
        let target = format!("{}:{port}", self.run(&get).await);
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = format!("localhost:{}", listener.local_addr().expect("it is bound").port());
        tokio::spawn(async move {
            loop {
                let (mut caller, _) = listener.accept().await.expect("a connection");
                let target = target.clone();
                tokio::spawn(async move {
                    let mut pod = TcpStream::connect(target).await?;
                    caller.set_nodelay(true)?;
                    pod.set_nodelay(true)?;
                    copy_bidirectional(&mut caller, &mut pod).await
                });
            }
        });
        address
    }

    /// Runs a shell script in which `kubectl` and `helm` default to this namespace. Returns its
    /// stdout, and panics if it fails.
    pub async fn run(&self, script: &str) -> String {
        succeeded(script, Ok(self.try_run(script).await)).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Like [`run`](Self::run), for a script that may fail.
    pub async fn try_run(&self, script: &str) -> Output {
        let mut command = tokio::process::Command::from(self.shell(script));
        let output = tokio::time::timeout(SCRIPT_TIMEOUT, command.kill_on_drop(true).output());
        output.await.unwrap_or_else(|_| panic!("timed out: {script}")).expect("there is a shell")
    }

    fn shell(&self, script: &str) -> Command {
        // Kill background jobs on exit, or they would keep the output pipe open.
        let script = format!("trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{script}");
        let mut command = Command::new("bash");
        command.args(["-euo", "pipefail", "-c", &script]).current_dir(&self.folder);
        command.env("SHARED_KUBECONFIG", tool("KUBECONFIG"));
        command.env("KUBECONFIG", self.folder.join("kubeconfig")).stdin(Stdio::null());
        command
    }

    fn pod_name(&self, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.stateful_set)
    }

    /// Returns a pod's logs, including those of earlier containers and pods with the same name.
    pub fn log(&self, ordinal: usize) -> String {
        self.keep_logs(ordinal);
        let files = entries(&self.folder.join("logs"), &format!("{ordinal}_"));
        files.iter().filter_map(|file| fs::read_to_string(file).ok()).collect()
    }

    /// Links a pod's log files into this namespace's folder, because the kubelet deletes them with
    /// their container.
    fn keep_logs(&self, ordinal: usize) {
        let pods = tool(FOLDER_VARIABLE).join(format!("host{}/log/pods", ordinal + 1));
        for pod in entries(&pods, &format!("{}_{}_", self.name, self.pod_name(ordinal))) {
            for file in entries(&pod, "").iter().flat_map(|container| entries(container, "")) {
                let name = file.strip_prefix(&pods).expect("it is below").to_string_lossy();
                let kept = format!("logs/{ordinal}_{}", name.replace('/', "_"));
                // This fails if the link exists, or if the file was just deleted.
                let _ = fs::hard_link(&file, self.folder.join(kept));
            }
        }
    }
}

impl Drop for Namespace {
    /// Frees the hosts for the next namespace. Without the short grace period, a pod would wait
    /// until its cluster can spare it.
    fn drop(&mut self) {
        let mut script = String::new();
        if std::thread::panicking() {
            for ordinal in 0..faults::HOSTS {
                self.keep_logs(ordinal);
            }
            script += "kubectl get pods --output wide\nkubectl events | tail -n 30\n";
        }
        script.extend((0..faults::HOSTS).map(|ordinal| faults::partition_script(ordinal, false)));
        script += "kubectl delete statefulset --all --cascade=orphan >/dev/null\n\
                   kubectl delete pods --all --grace-period 1 --timeout 1m >/dev/null\n";
        match program::run(&mut self.shell(&script)) {
            Ok(output) => print!("{output}"),
            Err(error) => println!("cannot clean up {}: {error}", self.name),
        }
    }
}

/// Lists the entries of a directory whose names start with `prefix`. A missing directory has none.
fn entries(directory: &Path, prefix: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(directory).into_iter().flatten().flatten();
    all.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .map(|entry| entry.path())
        .collect()
}
