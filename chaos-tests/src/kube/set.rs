//! The simulated `StatefulSet`, which creates and deletes pods as [`controller`] decides.

use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::Value;
use tokio::task::AbortHandle;

use super::controller::{self, DesiredState, Revision, RolloutRules, Step, UpdateStrategy};
use super::discovery::Discovery;
use super::helm::SetStatus;
use super::objects::StatefulSet;
use super::pod::{Pod, PodRuntime, Termination};
use super::template::Template;
use super::volumes::{self, PodFields};
use super::world::{NAMESPACE, World};
use crate::sync::lock;

/// The simulator settings that differ between Kubernetes versions: rolling update rules and zone
/// labels.
#[derive(Clone, Debug)]
pub struct KubernetesVersion {
    pub rules: RolloutRules,
    /// The zone label of each pod, by ordinal, as Kubernetes 1.35 and later set it. Empty for no
    /// labels.
    pub zones: &'static [&'static str],
}

impl Default for KubernetesVersion {
    fn default() -> Self {
        Self { rules: RolloutRules::Before137, zones: &[] }
    }
}

#[derive(Debug, Default)]
pub(super) struct SimulatedStatefulSet {
    /// The binary that stands in for the container image of the most recently applied Helm chart.
    pub(super) program: PathBuf,
    /// The revision history: each pod template with the binary of its image.
    pub(super) revisions: Vec<(Value, PathBuf)>,
    current: Revision,
    newest: Revision,
    pub(super) pods: Vec<Arc<Pod>>,
    /// The tasks that run the pods.
    pub(super) pod_tasks: Vec<AbortHandle>,
    /// The number of pods created so far, used to give each a unique address.
    pods_created: usize,
    /// Persistent volume claims whose data is lost. The replacement pod gets an empty volume.
    pub(super) lost_claims: BTreeSet<PathBuf>,
    pub(super) discovery: Discovery,
}

impl SimulatedStatefulSet {
    /// Makes this pod template the newest revision, reusing its revision number if it was applied
    /// before.
    fn revise(&mut self, template: &Value) {
        let known = self
            .revisions
            .iter()
            .position(|(known, program)| (known, program) == (template, &self.program));
        let first = self.revisions.is_empty();
        let newest = known.unwrap_or_else(|| {
            self.revisions.push((template.clone(), self.program.clone()));
            self.revisions.len() - 1
        });
        if first {
            self.current = newest;
        }
        self.newest = newest;
    }

    fn desired_state(&self, set: &StatefulSet) -> DesiredState {
        let (replicas, update) = (set.replicas, set.update);
        DesiredState { replicas, update, current: self.current, newest: self.newest }
    }

    pub(super) fn status(&self, world: &World) -> SetStatus {
        let objects = lock(&world.objects);
        let set = objects.set.as_ref().expect("a chart is installed");
        let observed_pods: Vec<_> = self.pods.iter().map(|pod| pod.observe()).collect();
        let new = |pod: &&controller::ObservedPod| pod.revision == self.newest && !pod.terminating;
        // Model `observedGeneration`: the controller is up to date once the applied pod template is
        // its newest revision.
        let observed = self.revisions.get(self.newest).is_some_and(|(template, program)| {
            (template, program) == (&set.template, &self.program)
        });
        SetStatus {
            generation: 1,
            observed_generation: usize::from(observed),
            replicas: set.replicas,
            ready: observed_pods.iter().filter(|pod| pod.ready).count(),
            updated: observed_pods.iter().filter(new).count(),
            partition: match set.update {
                UpdateStrategy::OnDelete => None,
                UpdateStrategy::Rolling { partition, .. } => Some(partition),
            },
            current: self.current,
            newest: self.newest,
        }
    }

    /// Runs one reconciliation pass over the pods and Services.
    pub(super) fn sync(&mut self, world: &Arc<World>, version: &KubernetesVersion) {
        self.pods.retain(|pod| !pod.state().gone);
        let set = lock(&world.objects).set.clone();
        if let Some(set) = set {
            self.revise(&set.template);
            let desired = self.desired_state(&set);
            let observed_pods: Vec<_> = self.pods.iter().map(|pod| pod.observe()).collect();
            for step in controller::sync(&desired, &observed_pods, version.rules) {
                world.log_event("controller", &format!("{step:?}"));
                match step {
                    Step::Create { ordinal, revision } => {
                        let pod = self.create_pod(world, version, &set, ordinal, revision);
                        let task =
                            tokio::spawn(Arc::clone(&pod).run_until_deleted(Arc::clone(world)));
                        self.pod_tasks.push(task.abort_handle());
                        self.pods.push(pod);
                        self.pods.sort_by_key(|pod| pod.ordinal);
                    }
                    Step::Delete { ordinal } => {
                        let mut pods = self.pods.iter().filter(|pod| pod.ordinal == ordinal);
                        pods.next().expect("the pod exists").delete(Termination::Graceful);
                    }
                }
            }
            if controller::is_complete(&desired, &observed_pods) {
                self.current = self.newest;
            }
        }
        self.discovery.publish(&self.pods, world);
    }

    fn create_pod(
        &mut self,
        world: &World,
        version: &KubernetesVersion,
        set: &StatefulSet,
        ordinal: usize,
        revision: Revision,
    ) -> Arc<Pod> {
        let (template, program) = &self.revisions[revision];
        let template = Template::read(template);
        let name = format!("{}-{ordinal}", set.name);
        let group = template.spec.security_context.fs_group;
        let claims = set.claims.iter().map(|claim| {
            let folder = world.folder.join("claims").join(format!("{claim}-{name}"));
            if self.lost_claims.remove(&folder) {
                fs::remove_dir_all(&folder).expect("the unused volume is removable");
            }
            if !folder.exists() {
                volumes::make_claim(&folder, group);
            }
            (claim.clone(), folder)
        });
        let claims = claims.collect();
        self.pods_created += 1;
        // Skip 10.244.0.1, which is the simulated host's own address.
        let [high, low] =
            u16::try_from(self.pods_created + 1).expect("addresses are left").to_be_bytes();
        let address = Ipv4Addr::new(10, 244, high, low);
        let mut labels = template.metadata.labels.clone();
        if let Some(zone) = version.zones.get(ordinal) {
            labels.insert("topology.kubernetes.io/zone".into(), (*zone).to_owned());
        }
        labels.insert("statefulset.kubernetes.io/pod-name".into(), name.clone());
        let fields = PodFields {
            name: name.clone(),
            namespace: NAMESPACE.into(),
            address: address.to_string(),
            node: format!("machine-{ordinal}"),
            labels,
        };
        Arc::new(Pod {
            name,
            ordinal,
            revision,
            address,
            template,
            program: program.clone(),
            fields,
            claims,
            number: self.pods_created,
            runtime: PodRuntime::default(),
        })
    }
}
