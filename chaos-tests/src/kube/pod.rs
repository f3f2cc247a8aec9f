//! The lifecycle of a pod, as the kubelet runs it.
//!
//! Network and volumes are created once. The container is restarted whenever it ends or its
//! liveness probe fails. When the pod is deleted, `preStop` runs, then SIGTERM is sent, and SIGKILL
//! at the end of the grace period, which includes the hook
//! (`pkg/kubelet/kuberuntime/kuberuntime_container.go`, `killContainer`).

mod mounted;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::process::Signal;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use self::mounted::{REFRESH_INTERVAL, Volumes};
use super::container::{Container, ContainerConfig, ENTRY_POINT, Mount, expand};
use super::controller::{ObservedPod, Revision};
use super::probe::{self, ProbeState};
use super::template::{Hook, HttpGet, Probe, ProbeHandler, Template, ValueFrom};
use super::volumes::PodFields;
use super::world::World;
use crate::machine::POD_SUBNET;

/// The minimum time between SIGTERM and SIGKILL, however long the `preStop` hook took. This is the
/// kubelet's `minimumGracePeriodInSeconds`.
const GRACE_MIN: Duration = Duration::from_secs(2);
/// The delay before a container's second restart. The first is immediate, and later delays double
/// up to five minutes.
const BACK_OFF: Duration = Duration::from_secs(10);
const BACK_OFF_MAX: Duration = Duration::from_mins(5);
#[derive(Debug)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) ordinal: usize,
    pub(super) revision: Revision,
    pub(super) address: Ipv4Addr,
    pub(super) template: Template,
    pub(super) program: PathBuf,
    pub(super) fields: PodFields,
    /// The directories of the pod's persistent volume claims, by volume name.
    pub(super) claims: BTreeMap<String, PathBuf>,
    pub(super) number: usize,
    pub(super) runtime: PodRuntime,
}

/// A pod's runtime state, and the channels used to delete or signal it.
#[derive(Debug, Default)]
pub(super) struct PodRuntime {
    state: Mutex<State>,
    end: watch::Sender<Option<Termination>>,
    signal: watch::Sender<Option<Signal>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct State {
    pub(super) ready: bool,
    /// Whether the pod's process and network namespace have been removed.
    pub(super) gone: bool,
    pub(super) starts: usize,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Termination {
    /// A normal `kubectl delete pod`, with a grace period.
    Graceful,
    /// Immediate termination, as with `--grace-period=0 --force` or the loss of the pod's host.
    Now,
}

/// Why a container ended.
enum ExitReason {
    Exited,
    Deleted,
}

impl Pod {
    pub(super) fn state(&self) -> State {
        *self.runtime.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.runtime.state.lock().unwrap_or_else(PoisonError::into_inner));
    }

    pub(super) fn is_terminating(&self) -> bool {
        self.runtime.end.borrow().is_some()
    }

    pub(super) fn observe(&self) -> ObservedPod {
        let (ordinal, revision, ready) = (self.ordinal, self.revision, self.state().ready);
        ObservedPod { ordinal, revision, ready, terminating: self.is_terminating() }
    }

    pub(super) fn delete(&self, termination: Termination) {
        self.runtime.end.send_if_modified(|end| {
            let sooner = end.is_none() || termination == Termination::Now;
            if sooner {
                *end = Some(termination);
            }
            sooner
        });
    }

    /// Signals the container's process 1 from outside, as the kernel does when memory runs out.
    pub(super) fn signal(&self, signal: Signal) {
        self.runtime.signal.send_replace(Some(signal));
    }

    fn network(&self) -> String {
        format!("pod{}", self.number)
    }

    /// Runs the pod until it is deleted.
    pub(super) async fn run_until_deleted(self: Arc<Self>, world: Arc<World>) {
        let folder = self.folder(&world);
        self.connect(&world).await;
        let volumes = tokio::select! {
            volumes = Volumes::mount(&self.name, &self.template.spec, &self.fields, &world, &folder) => {
                Some(volumes)
            }
            _ = self.await_deletion() => None,
        };
        if let Some(mut volumes) = volumes {
            let refreshed = async {
                loop {
                    sleep(REFRESH_INTERVAL).await;
                    volumes.refresh(&world);
                }
            };
            tokio::select! {
                () = refreshed => unreachable!("the refresh loop never returns"),
                () = self.run_containers(&world, &folder) => {}
            }
        }
        self.disconnect(&world).await;
        self.change(|state| state.gone = true);
    }

    /// Returns the path of the script that runs a command inside this pod's container, like
    /// `kubectl exec`.
    fn exec(&self, world: &World) -> PathBuf {
        world.folder.join("exec").join(&self.name)
    }

    fn folder(&self, world: &World) -> PathBuf {
        let folder = world.folder.join("pods").join(format!("{}.{}", self.name, self.number));
        for name in ["root", "volumes"] {
            fs::create_dir_all(folder.join(name)).expect("the directory is created");
        }
        folder
    }

    async fn connect(&self, world: &World) {
        world.machine.attach_network(&self.network(), self.number, self.address).await;
    }

    async fn disconnect(&self, world: &World) {
        let script = format!("ip netns del {}", self.network());
        world.machine.run(&script).await.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Disconnects the pod from all other pods, or reconnects it. The kubelet and the Service's
    /// load balancer can still reach it.
    pub(super) async fn set_partitioned(&self, world: &World, cut: bool) {
        let (network, kind) = (self.network(), if cut { "blackhole " } else { "" });
        let through = if cut { "" } else { " dev eth0" };
        let script = format!(
            "ip -n {network} route del {POD_SUBNET} || ip -n {network} route del blackhole {POD_SUBNET}\n\
             ip -n {network} route add {kind}{POD_SUBNET}{through}"
        );
        world.machine.run(&script).await.unwrap_or_else(|error| panic!("{error}"));
    }

    async fn run_containers(&self, world: &World, folder: &Path) {
        let mut pause = Duration::ZERO;
        loop {
            let config = self.container_config(world, folder);
            let mut container = Container::start(&world.machine, &config).await;
            self.change(|state| state.starts += 1);
            let ended = self.run(world, &mut container).await;
            let _ = fs::remove_file(&config.exec);
            self.change(|state| state.ready = false);
            if matches!(ended, ExitReason::Deleted) || self.is_terminating() {
                return;
            }
            world.log_event(
                &self.name,
                &format!("the container ended; the next starts in {pause:?}"),
            );
            tokio::select! {
                () = sleep(pause) => {}
                _ = self.await_deletion() => return,
            }
            pause = (pause * 2).clamp(BACK_OFF, BACK_OFF_MAX);
        }
    }

    /// Supervises one container until it ends.
    async fn run(&self, world: &World, container: &mut Container) -> ExitReason {
        let started = watch::Sender::new(false);
        let mut signals = self.runtime.signal.subscribe();
        signals.mark_unchanged();
        let readiness = self.watch_readiness(world, started.subscribe());
        let liveness = self.watch_liveness(world, &started);
        tokio::pin!(readiness, liveness);
        let (grace, deleted) = loop {
            tokio::select! {
                () = container.wait() => return ExitReason::Exited,
                () = &mut readiness => unreachable!("the readiness loop never returns"),
                grace = &mut liveness => {
                    world.log_event(&self.name, "liveness probe failed: restarting");
                    break (grace, false);
                }
                end = self.await_deletion() => break match end {
                    Termination::Graceful => (self.grace(None), true),
                    Termination::Now => (Duration::ZERO, true),
                },
                Ok(()) = signals.changed() => {
                    let signal = *signals.borrow_and_update();
                    if let Some(signal) = signal {
                        container.signal(signal);
                    }
                }
            }
        };
        // While the container shuts down, only the readiness probe keeps running.
        tokio::select! {
            () = self.stop(world, container, grace) => {}
            () = &mut readiness => unreachable!("the readiness loop never returns"),
        }
        if deleted { ExitReason::Deleted } else { ExitReason::Exited }
    }

    async fn stop(&self, world: &World, container: &mut Container, grace: Duration) {
        if !grace.is_zero() {
            let mut end = self.runtime.end.subscribe();
            tokio::select! {
                () = self.stop_gracefully(world, container, grace) => {}
                _ = end.wait_for(|end| *end == Some(Termination::Now)) => {}
            }
        }
        container.signal(Signal::KILL);
        container.wait().await;
    }

    /// Runs the `preStop` hook and sends SIGTERM. Returns when the container exits or the grace
    /// period ends.
    async fn stop_gracefully(&self, world: &World, container: &mut Container, grace: Duration) {
        let started = Instant::now();
        if let Some(hook) = &self.template.container().lifecycle.pre_stop {
            let outcome = match hook {
                Hook::Sleep { seconds } => {
                    let slept = timeout(grace, sleep(Duration::from_secs(*seconds))).await;
                    slept.map(|()| "sleep finished".to_owned())
                }
                // Kubernetes does not expand `$(NAME)` variables in a lifecycle hook's command, so
                // run it unchanged.
                Hook::Exec { command } => {
                    let output = timeout(grace, container.command(command).output()).await;
                    output.map(|output| describe_output(&output.expect("nsenter is there")))
                }
            };
            let outcome =
                outcome.unwrap_or_else(|_| "it did not end within the grace period".into());
            world.log_event(
                &self.name,
                &format!("preStop, after {:.1?}: {outcome}", started.elapsed()),
            );
        }
        container.signal(Signal::TERM);
        let left = grace.saturating_sub(started.elapsed()).max(GRACE_MIN);
        let signalled_at = Instant::now();
        let outcome = match timeout(left, container.wait()).await {
            Ok(()) => "exited",
            Err(_) => "still running, sending SIGKILL",
        };
        world.log_event(
            &self.name,
            &format!("{:.1?} after SIGTERM: {outcome}", signalled_at.elapsed()),
        );
    }

    /// Returns the termination grace period: the failed probe's override if it has one, otherwise
    /// the pod's.
    fn grace(&self, probe: Option<&Probe>) -> Duration {
        let own = probe.and_then(|probe| probe.termination_grace_period_seconds);
        Duration::from_secs(own.unwrap_or(self.template.spec.termination_grace_period_seconds))
    }

    async fn await_deletion(&self) -> Termination {
        let mut end = self.runtime.end.subscribe();
        let end = end.wait_for(Option::is_some).await.expect("the pod holds the sender");
        end.expect("the value was awaited")
    }

    /// Runs the startup and liveness probes until one fails, then returns the grace period for the
    /// restart.
    async fn watch_liveness(&self, world: &World, started: &watch::Sender<bool>) -> Duration {
        let container = self.template.container();
        if let Some(probe) = &container.startup_probe {
            // The startup probe passes on its first success and fails after `failure_threshold`
            // failures.
            let mut failures = 0;
            sleep(Duration::from_secs(probe.initial_delay_seconds)).await;
            while !self.run_probe(world, probe).await {
                failures += 1;
                if failures >= probe.failure_threshold {
                    return self.grace(Some(probe));
                }
                sleep(Duration::from_secs(probe.period_seconds)).await;
            }
        }
        started.send_replace(true);
        let Some(probe) = &container.liveness_probe else { return std::future::pending().await };
        sleep(Duration::from_secs(probe.initial_delay_seconds)).await;
        let mut probe_state = ProbeState::new(true);
        loop {
            probe_state.add(
                self.run_probe(world, probe).await,
                probe.success_threshold,
                probe.failure_threshold,
            );
            if !probe_state.passes {
                return self.grace(Some(probe));
            }
            sleep(Duration::from_secs(probe.period_seconds)).await;
        }
    }

    async fn watch_readiness(&self, world: &World, mut started: watch::Receiver<bool>) {
        if started.wait_for(|started| *started).await.is_err() {
            return std::future::pending().await;
        }
        let Some(probe) = &self.template.container().readiness_probe else {
            self.change(|state| state.ready = true);
            return std::future::pending().await;
        };
        sleep(Duration::from_secs(probe.initial_delay_seconds)).await;
        let mut probe_state = ProbeState::new(false);
        loop {
            probe_state.add(
                self.run_probe(world, probe).await,
                probe.success_threshold,
                probe.failure_threshold,
            );
            if self.state().ready != probe_state.passes {
                world.log_event(&self.name, if probe_state.passes { "ready" } else { "not ready" });
            }
            self.change(|state| state.ready = probe_state.passes);
            sleep(Duration::from_secs(probe.period_seconds)).await;
        }
    }

    async fn run_probe(&self, world: &World, probe: &Probe) -> bool {
        let limit = Duration::from_secs(probe.timeout_seconds);
        match &probe.asks {
            ProbeHandler::HttpGet(HttpGet { path, port, scheme }) => {
                assert_eq!(scheme, "HTTPS", "only HTTPS probes are simulated");
                let port = self.template.container().port(port);
                world.machine.in_network(probe::get(self.address, port, path.clone(), limit)).await
            }
            ProbeHandler::Exec { command } => {
                let mut probe_command = Command::new(self.exec(world));
                probe_command.args(command).stdin(Stdio::null()).kill_on_drop(true);
                let output = timeout(limit, probe_command.output()).await;
                matches!(output, Ok(Ok(output)) if output.status.success())
            }
        }
    }

    fn container_config(&self, world: &World, folder: &Path) -> ContainerConfig {
        let container = self.template.container();
        let mut env = BTreeMap::new();
        for variable in &container.env {
            let value = match &variable.value_from {
                None => Some(expand(&variable.value, &env)),
                Some(ValueFrom::FieldRef(field)) => Some(self.fields.value(&field.field_path)),
                Some(ValueFrom::SecretKeyRef(key)) => world.text(|objects| &objects.secrets, key),
                Some(ValueFrom::ConfigMapKeyRef(key)) => {
                    world.text(|objects| &objects.config_maps, key)
                }
            };
            env.extend(value.map(|value| (variable.name.clone(), value)));
        }
        let entry = if container.command.is_empty() {
            vec![ENTRY_POINT.to_owned()]
        } else {
            container.command.clone()
        };
        let args = entry.iter().chain(&container.args).map(|word| expand(word, &env)).collect();
        let mut mounts: Vec<_> = container
            .volume_mounts
            .iter()
            .map(|mount| {
                let volume = folder.join("volumes").join(&mount.name);
                let source = self.claims.get(&mount.name).cloned().unwrap_or(volume);
                let (target, read_only) = (mount.mount_path.clone(), mount.read_only);
                assert!(mount.sub_path.is_empty(), "subPath is not simulated");
                Mount { source, target, read_only }
            })
            .collect();
        mounts.sort_by(|one, other| one.target.cmp(&other.target));
        let mut user = self.template.spec.security_context.clone();
        user.read_only_root_filesystem = container.security_context.read_only_root_filesystem;
        user.run_as_user = container.security_context.run_as_user.or(user.run_as_user);
        user.run_as_group = container.security_context.run_as_group.or(user.run_as_group);
        ContainerConfig {
            pod: self.name.clone(),
            network: self.network(),
            program: self.program.clone(),
            argv: args,
            env,
            mounts,
            user,
            root: folder.join("root"),
            etc: world.folder.join("etc"),
            log: world.log(&self.name),
            exec: self.exec(world),
        }
    }
}

fn describe_output(output: &Output) -> String {
    let text = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text)).concat();
    format!("{}: {}", output.status, text.trim())
}
