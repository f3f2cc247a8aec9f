//! The simulated subset of a Kubernetes pod template.
//!
//! Unsupported features panic, so that no test passes because the simulator ignored them.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

pub(super) type StringMap = BTreeMap<String, String>;

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Template {
    pub(super) metadata: Metadata,
    pub(super) spec: PodSpec,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PodSpec {
    pub(super) containers: Vec<Container>,
    #[serde(default)]
    pub(super) init_containers: Vec<Value>,
    #[serde(default)]
    pub(super) volumes: Vec<Volume>,
    #[serde(default)]
    pub(super) security_context: SecurityContext,
    #[serde(default = "thirty")]
    pub(super) termination_grace_period_seconds: u64,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SecurityContext {
    #[serde(default)]
    pub(super) run_as_user: Option<u32>,
    #[serde(default)]
    pub(super) run_as_group: Option<u32>,
    #[serde(default)]
    pub(super) fs_group: Option<u32>,
    #[serde(default)]
    pub(super) read_only_root_filesystem: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Container {
    pub(super) name: String,
    /// Overrides the image's entry point.
    #[serde(default)]
    pub(super) command: Vec<String>,
    #[serde(default)]
    pub(super) args: Vec<String>,
    #[serde(default)]
    pub(super) env: Vec<Variable>,
    #[serde(default)]
    pub(super) env_from: Vec<Value>,
    #[serde(default)]
    pub(super) ports: Vec<ContainerPort>,
    #[serde(default)]
    pub(super) volume_mounts: Vec<VolumeMount>,
    #[serde(default)]
    pub(super) security_context: SecurityContext,
    #[serde(default)]
    pub(super) startup_probe: Option<Probe>,
    #[serde(default)]
    pub(super) liveness_probe: Option<Probe>,
    #[serde(default)]
    pub(super) readiness_probe: Option<Probe>,
    #[serde(default)]
    pub(super) lifecycle: Lifecycle,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Variable {
    pub(super) name: String,
    #[serde(default)]
    pub(super) value: String,
    #[serde(default)]
    pub(super) value_from: Option<ValueFrom>,
}

#[expect(clippy::enum_variant_names, reason = "the names match the Kubernetes API")]
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum ValueFrom {
    FieldRef(FieldRef),
    SecretKeyRef(KeyRef),
    ConfigMapKeyRef(KeyRef),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FieldRef {
    pub(super) field_path: String,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct KeyRef {
    pub(super) name: String,
    pub(super) key: String,
    #[serde(default)]
    pub(super) optional: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ContainerPort {
    #[serde(default)]
    pub(super) name: String,
    pub(super) container_port: u16,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct VolumeMount {
    pub(super) name: String,
    pub(super) mount_path: String,
    #[serde(default)]
    pub(super) read_only: bool,
    #[serde(default)]
    pub(super) sub_path: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Lifecycle {
    #[serde(default)]
    pub(super) pre_stop: Option<Hook>,
    #[serde(default)]
    pub(super) post_start: Option<Value>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Hook {
    Exec { command: Vec<String> },
    Sleep { seconds: u64 },
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Probe {
    #[serde(flatten)]
    pub(super) asks: ProbeHandler,
    #[serde(default)]
    pub(super) initial_delay_seconds: u64,
    #[serde(default = "ten")]
    pub(super) period_seconds: u64,
    #[serde(default = "one")]
    pub(super) timeout_seconds: u64,
    #[serde(default = "one")]
    pub(super) success_threshold: u64,
    #[serde(default = "three")]
    pub(super) failure_threshold: u64,
    #[serde(default)]
    pub(super) termination_grace_period_seconds: Option<u64>,
}

/// The probe mechanism: `httpGet` or `exec`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum ProbeHandler {
    HttpGet(HttpGet),
    Exec { command: Vec<String> },
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct HttpGet {
    pub(super) path: String,
    pub(super) port: Port,
    pub(super) scheme: String,
}

/// A pod volume: its name and one source, such as `configMap` or `emptyDir`.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Volume {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) source: Source,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Source {
    ConfigMap(Keys),
    Secret(Keys),
    EmptyDir(EmptyDir),
    #[serde(rename = "downwardAPI")]
    DownwardApi(Fields),
    Projected(Projected),
}

/// A volume source that mounts the entries of a `ConfigMap` or Secret as files. Kubernetes calls
/// the name field `secretName` in a Secret volume, and `name` everywhere else.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Keys {
    #[serde(alias = "secretName")]
    pub(super) name: String,
    #[serde(default)]
    pub(super) items: Option<Vec<KeyFile>>,
    #[serde(default)]
    pub(super) optional: bool,
    #[serde(default)]
    pub(super) default_mode: Option<u32>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct KeyFile {
    pub(super) key: String,
    pub(super) path: String,
    #[serde(default)]
    pub(super) mode: Option<u32>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EmptyDir {
    #[serde(default)]
    pub(super) medium: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Fields {
    #[serde(default)]
    pub(super) items: Vec<FieldFile>,
    #[serde(default)]
    pub(super) default_mode: Option<u32>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FieldFile {
    pub(super) path: String,
    pub(super) field_ref: FieldRef,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Projected {
    pub(super) sources: Vec<Projection>,
    #[serde(default)]
    pub(super) default_mode: Option<u32>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Projection {
    ConfigMap(Keys),
    Secret(Keys),
    #[serde(rename = "downwardAPI")]
    DownwardApi(Fields),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Metadata {
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) labels: StringMap,
}

/// A port in a pod spec, given either as a number or as the name of a container port.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub(super) enum Port {
    Number(u16),
    Name(String),
}

impl Template {
    pub(super) fn read(template: &Value) -> Self {
        let template: Self = read(template, "the pods' template");
        let PodSpec { containers, init_containers, .. } = &template.spec;
        assert!(init_containers.is_empty(), "init containers are not simulated");
        assert_eq!(containers.len(), 1, "only one container per pod is simulated");
        assert!(containers[0].env_from.is_empty(), "envFrom is not simulated");
        assert!(containers[0].lifecycle.post_start.is_none(), "postStart is not simulated");
        template
    }

    pub(super) fn container(&self) -> &Container {
        &self.spec.containers[0]
    }
}

impl Container {
    pub(super) fn port(&self, port: &Port) -> u16 {
        match port {
            Port::Number(number) => *number,
            Port::Name(name) => {
                let port = self.ports.iter().find(|port| port.name == *name);
                port.unwrap_or_else(|| panic!("{} has no port {name}", self.name)).container_port
            }
        }
    }
}

fn one() -> u64 {
    1
}

fn three() -> u64 {
    3
}

fn ten() -> u64 {
    10
}

fn thirty() -> u64 {
    30
}

/// Deserializes `value`, treating `null` as an empty map.
pub(super) fn read<T: for<'de> Deserialize<'de>>(value: &Value, kind: &str) -> T {
    let value =
        if value.is_null() { Value::Object(serde_json::Map::default()) } else { value.clone() };
    serde_json::from_value(value).unwrap_or_else(|error| panic!("{kind}: {error}"))
}
