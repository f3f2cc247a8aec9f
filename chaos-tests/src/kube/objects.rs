//! The Kubernetes objects of a rendered chart, limited to the fields that affect running pods.
//!
//! An unknown object kind panics, so that no test passes because the simulator ignored it.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use super::controller::UpdateStrategy;
use super::template::{Metadata, Port, StringMap, read};

/// Identifies a Kubernetes object by kind and name.
type Name = (String, String);

/// The objects stored in the simulated API server.
#[derive(Debug, Default)]
pub(super) struct Objects {
    /// The raw JSON of every object.
    all: BTreeMap<Name, Value>,
    /// The objects that belong to the Helm release and are deleted with it.
    release: BTreeSet<Name>,
    pub(super) config_maps: BTreeMap<String, StringMap>,
    pub(super) secrets: BTreeMap<String, StringMap>,
    pub(super) services: BTreeMap<String, Service>,
    pub(super) set: Option<StatefulSet>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Service {
    #[serde(default, rename = "clusterIP")]
    pub(super) cluster_ip: Option<String>,
    #[serde(default)]
    pub(super) publish_not_ready_addresses: bool,
    #[serde(default)]
    pub(super) selector: StringMap,
    #[serde(default)]
    pub(super) ports: Vec<ServicePort>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServicePort {
    pub(super) port: u16,
    #[serde(default)]
    pub(super) target_port: Option<Port>,
}

#[derive(Clone, Debug)]
pub(super) struct StatefulSet {
    pub(super) name: String,
    pub(super) service_name: String,
    pub(super) replicas: usize,
    pub(super) update: UpdateStrategy,
    pub(super) claims: Vec<String>,
    /// The rendered pod template. Equal templates count as the same revision.
    pub(super) template: Value,
}

/// The pod annotation that `kubectl rollout restart` sets. A Helm upgrade preserves it.
const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";

impl Objects {
    /// Simulates `helm install` or `helm upgrade`: creates or updates the chart's objects and
    /// deletes those that it no longer has. Objects created by Helm hooks do not belong to the
    /// release.
    pub(super) fn apply(&mut self, rendered: Vec<Value>) {
        let before = std::mem::take(&mut self.release);
        for mut object in rendered {
            if let Some(hook) = object["metadata"]["annotations"]["helm.sh/hook"].as_str() {
                if hook.contains("pre-install") {
                    self.all.insert(name(&object), object);
                }
                continue;
            }
            let name = name(&object);
            let restarted = self.all.get(&name).map(|known| restarted(known).clone());
            if let Some(restarted) = restarted.filter(|restarted| !restarted.is_null()) {
                object["spec"]["template"]["metadata"]["annotations"][RESTARTED] = restarted;
            }
            self.all.insert(name.clone(), object);
            self.release.insert(name);
        }
        let gone: Vec<_> = before.difference(&self.release).cloned().collect();
        self.remove(gone);
    }

    /// Removes the release's objects, like `helm uninstall`.
    pub(super) fn uninstall(&mut self) {
        let release = std::mem::take(&mut self.release);
        self.remove(release);
    }

    fn remove(&mut self, names: impl IntoIterator<Item = Name>) {
        for name in names {
            let keeps = |object: &Value| {
                object["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
            };
            if self.all.get(&name).is_some_and(|object| !keeps(object)) {
                self.all.remove(&name);
            }
        }
        self.read();
    }

    /// Creates or replaces an object, as `kubectl` does.
    pub(super) fn put(&mut self, object: Value) {
        self.all.insert(name(&object), object);
        self.read();
    }

    /// Simulates `kubectl rollout restart` by changing a pod template annotation, which creates a
    /// new revision.
    pub(super) fn restart(&mut self, set: &str, when: &str) -> bool {
        let Some(object) = self.all.get_mut(&("StatefulSet".into(), set.to_owned())) else {
            return false;
        };
        object["spec"]["template"]["metadata"]["annotations"][RESTARTED] = when.into();
        self.read();
        true
    }

    /// Sets the replica count, like `kubectl scale`. The next Helm upgrade resets it.
    pub(super) fn scale(&mut self, replicas: usize) {
        for ((kind, _), object) in &mut self.all {
            if kind == "StatefulSet" {
                object["spec"]["replicas"] = replicas.into();
            }
        }
        self.read();
    }

    /// Returns all objects, for the `lookup` function of Helm templates.
    pub(super) fn all(&self) -> impl Iterator<Item = &Value> {
        self.all.values()
    }

    fn read(&mut self) {
        let empty = Self::default();
        (self.config_maps, self.secrets, self.services, self.set) =
            (empty.config_maps, empty.secrets, empty.services, empty.set);
        for ((kind, name), object) in &self.all {
            let name = name.clone();
            match &**kind {
                "ConfigMap" => {
                    self.config_maps.insert(name, read(&object["data"], "data"));
                }
                "Secret" => {
                    self.secrets.insert(name, secret(object));
                }
                "Service" => {
                    self.services.insert(name, read(&object["spec"], "a Service"));
                }
                "StatefulSet" => self.set = Some(StatefulSet::read(name, &object["spec"])),
                // Ignore the object kinds for permissions, policies and monitoring, which are not
                // simulated.
                "ServiceAccount"
                | "Role"
                | "RoleBinding"
                | "ClusterRoleBinding"
                | "NetworkPolicy"
                | "PodDisruptionBudget"
                | "ServiceMonitor"
                | "PrometheusRule"
                | "Certificate"
                | "Issuer" => {}
                kind => panic!("{kind} {name} is not simulated"),
            }
        }
    }
}

fn name(object: &Value) -> Name {
    let text = |value: &Value| value.as_str().expect("an object has a kind and a name").to_owned();
    (text(&object["kind"]), text(&object["metadata"]["name"]))
}

fn restarted(object: &Value) -> &Value {
    &object["spec"]["template"]["metadata"]["annotations"][RESTARTED]
}

fn secret(object: &Value) -> StringMap {
    use base64::Engine as _;
    let mut texts: StringMap = read(&object["stringData"], "stringData");
    for (key, value) in read::<StringMap>(&object["data"], "data") {
        let bytes = base64::engine::general_purpose::STANDARD.decode(value);
        let text = String::from_utf8(bytes.expect("a Secret's data are base64"));
        texts.insert(key, text.expect("the chart's secrets are text"));
    }
    texts
}

impl StatefulSet {
    fn read(name: String, spec: &Value) -> Self {
        let policy = spec["podManagementPolicy"].as_str();
        assert_eq!(policy, Some("Parallel"), "only the Parallel policy is simulated");
        let number = |value: &Value| value.as_u64().and_then(|number| usize::try_from(number).ok());
        let strategy = &spec["updateStrategy"];
        let update = match strategy["type"].as_str() {
            Some("OnDelete") => UpdateStrategy::OnDelete,
            Some("RollingUpdate") | None => UpdateStrategy::Rolling {
                partition: number(&strategy["rollingUpdate"]["partition"]).unwrap_or(0),
                unavailable_max: number(&strategy["rollingUpdate"]["maxUnavailable"]).unwrap_or(1),
            },
            Some(other) => panic!("no update strategy {other}"),
        };
        let claims = spec["volumeClaimTemplates"].as_array().into_iter().flatten();
        Self {
            name,
            service_name: spec["serviceName"].as_str().expect("a service name").to_owned(),
            replicas: number(&spec["replicas"]).unwrap_or(1),
            update,
            claims: claims
                .map(|claim| read::<Metadata>(&claim["metadata"], "a claim").name)
                .collect(),
            template: spec["template"].clone(),
        }
    }
}
