//! Simulates Kubernetes service discovery: the DNS names of pods, and the pods to which each
//! Service routes.
//!
//! Changes take effect after a delay, as in a real cluster.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::objects::Objects;
use super::pod::Pod;
use super::service::{self, Targets};
use super::world::{NAMESPACE, World};
use crate::machine::SERVICES;
use crate::sync::lock;

const DOMAIN: &str = "cluster.local";
/// How long a change of a pod's readiness or address takes to reach kube-proxy and DNS. A real
/// caching name server can take up to 30 s.
const PROPAGATION_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Discovery {
    pub(super) services: BTreeMap<String, ClusterIpService>,
    /// Queued DNS and endpoint updates, each with the time at which it takes effect.
    updates: VecDeque<(Instant, View)>,
}

/// A Kubernetes Service that has a cluster IP.
#[derive(Debug)]
pub(super) struct ClusterIpService {
    address: Ipv4Addr,
    /// Maps each Service port to the loopback address where clients outside the cluster reach it.
    pub(super) outside: BTreeMap<u16, SocketAddr>,
    pub(super) targets: BTreeMap<u16, Targets>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct View {
    hosts: String,
    targets: BTreeMap<(String, u16), Vec<SocketAddr>>,
}

impl Discovery {
    /// Queues the current DNS names and Service endpoints, and applies earlier updates whose
    /// propagation delay has passed.
    pub(super) fn publish(&mut self, pods: &[Arc<Pod>], world: &World) {
        let view = self.view(pods, &lock(&world.objects));
        let now = Instant::now();
        if self.updates.back().is_none_or(|(_, last)| *last != view) {
            self.updates.push_back((now + PROPAGATION_DELAY, view));
        }
        // Apply the DNS and endpoint updates that are due. The last one stays in the queue, because
        // the next call compares against it to detect changes.
        while self.updates.len() > 1 && self.updates[1].0 <= now {
            self.updates.pop_front();
            self.updates[0].1.apply(&self.services, world);
        }
    }

    fn view(&self, pods: &[Arc<Pod>], objects: &Objects) -> View {
        let mut view =
            View { hosts: "127.0.0.1 localhost\n::1 localhost\n".into(), ..View::default() };
        for (name, service) in &objects.services {
            let selected = pods.iter().filter(|pod| {
                let labels = &pod.fields.labels;
                service.selector.iter().all(|(label, value)| labels.get(label) == Some(value))
            });
            let serves = |pod: &&Arc<Pod>| pod.state().ready && !pod.is_terminating();
            if let Some(published) = self.services.get(name) {
                view.name(published.address, name);
                let all: Vec<_> = selected.collect();
                let mut ready: Vec<_> = all.iter().copied().filter(serves).collect();
                if ready.is_empty() {
                    // If no other pod is ready, route to terminating pods, like Kubernetes'
                    // `ProxyTerminatingEndpoints`.
                    ready = all.into_iter().filter(|pod| pod.state().ready).collect();
                }
                for port in &service.ports {
                    let target = |pod: &Arc<Pod>| {
                        let port = port
                            .target_port
                            .as_ref()
                            .map_or(port.port, |target| pod.template.container().port(target));
                        SocketAddr::from((pod.address, port))
                    };
                    let targets = ready.iter().map(|pod| target(pod)).collect();
                    view.targets.insert((name.clone(), port.port), targets);
                }
            } else {
                let open = service.publish_not_ready_addresses;
                // Pods get individual DNS names only in the Service named by the `StatefulSet`'s
                // `serviceName`.
                let own = objects.set.as_ref().is_some_and(|set| set.service_name == *name);
                for pod in selected.filter(|pod| open || serves(pod)) {
                    if own {
                        view.name(pod.address, &format!("{}.{name}", pod.name));
                    }
                    view.name(pod.address, name);
                }
            }
        }
        view
    }
}

impl View {
    /// Adds an `/etc/hosts` line with every form of a Kubernetes DNS name, from the bare `name` to
    /// the fully qualified one.
    fn name(&mut self, address: Ipv4Addr, name: &str) {
        let _ = writeln!(
            self.hosts,
            "{address} {name}.{NAMESPACE}.svc.{DOMAIN} {name}.{NAMESPACE}.svc {name}.{NAMESPACE} {name}"
        );
    }

    fn apply(&self, services: &BTreeMap<String, ClusterIpService>, world: &World) {
        let etc = world.folder.join("etc");
        fs::write(etc.join("hosts.new"), &self.hosts).expect("written");
        fs::rename(etc.join("hosts.new"), etc.join("hosts")).expect("moved");
        for ((name, port), targets) in &self.targets {
            if let Some(known) = services.get(name).and_then(|service| service.targets.get(port)) {
                known.set(targets.clone());
            }
        }
    }
}

impl ClusterIpService {
    pub(super) async fn new(world: &World, known: usize, ports: &[u16]) -> Self {
        let [high, low] = SERVICES;
        let last = u8::try_from(known + 10).expect("few Services");
        let address = Ipv4Addr::new(high, low, 0, last);
        let script = format!("ip addr add {address}/32 dev lo");
        world.machine.run(&script).await.unwrap_or_else(|error| panic!("{error}"));
        let mut published = Self { address, outside: BTreeMap::new(), targets: BTreeMap::new() };
        for port in ports.iter().copied() {
            let targets = Targets::default();
            let inside = async move { TcpListener::bind((address, port)) };
            let inside = world.machine.in_network(inside).await.expect("an address of its own");
            let outside = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
            let known = outside.local_addr().expect("the listener is bound");
            for listener in [inside, outside] {
                world.machine.serve(service::balance(listener, targets.clone()));
            }
            published.outside.insert(port, known);
            published.targets.insert(port, targets);
        }
        published
    }
}
