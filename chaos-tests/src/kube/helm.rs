//! Simulates Helm's chart rendering and the readiness check of `helm --wait`.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::controller::Revision;
use super::world::NAMESPACE;
use crate::program::{ProgramError, succeeded};
use crate::requirements::tool;

/// A Helm chart and the binary that stands in for its image. For a third-party image, `program` is
/// a directory of binaries.
#[derive(Clone, Debug)]
pub struct Chart {
    pub folder: PathBuf,
    pub program: PathBuf,
}

/// The name of the Helm release that tests install.
pub const RELEASE: &str = "demo";

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Part {
    Objects,
    Notes,
}

/// Renders the chart's objects or notes, given the existing objects that templates can `lookup`.
/// Fails if the chart rejects the values.
pub(super) async fn render(
    chart: &Chart,
    values: &Value,
    existing: &[Value],
    part: Part,
) -> Result<String, ProgramError> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = |name: &str, content: &Value| {
        let path = folder.path().join(name);
        std::fs::write(&path, content.to_string()).expect("written");
        path
    };
    let renderer = Path::new(env!("CARGO_MANIFEST_DIR")).join("../helm/render.py");
    let mut command = tokio::process::Command::new(tool("STRONGROOM_PYTHON"));
    command.arg(renderer).args(["--name", RELEASE, "--namespace", NAMESPACE]);
    command.arg("--chart").arg(&chart.folder).arg("--values").arg(file("values.json", values));
    command.arg("--cluster").arg(file("cluster.json", &json!(existing)));
    if part == Part::Notes {
        command.arg("--notes");
    }
    succeeded("helm/render.py", command.output().await)
}

/// The `StatefulSet` status fields that Helm reads.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct SetStatus {
    pub generation: usize,
    pub observed_generation: usize,
    /// The desired number of pods.
    pub replicas: usize,
    pub ready: usize,
    pub updated: usize,
    /// The rolling update partition, or `None` for the `OnDelete` strategy.
    pub partition: Option<usize>,
    pub current: Revision,
    pub newest: Revision,
}

impl SetStatus {
    /// Whether `helm --wait` would consider the `StatefulSet` ready. Mirrors `statefulSetReady` in
    /// Helm's `pkg/kube/ready.go`.
    pub fn is_ready(&self) -> bool {
        if self.observed_generation != self.generation {
            return false;
        }
        // Helm does not wait for a `StatefulSet` that has no rolling update strategy.
        let Some(partition) = self.partition else { return true };
        self.updated >= self.replicas.saturating_sub(partition)
            && self.ready == self.replicas
            && (partition > 0 || self.current == self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn helm_waits_until_all_are_new_and_ready() {
        let done = SetStatus {
            generation: 2,
            observed_generation: 2,
            replicas: 3,
            ready: 3,
            updated: 3,
            partition: Some(0),
            current: 1,
            newest: 1,
        };
        assert!(done.is_ready());
        let not = [
            SetStatus { observed_generation: 1, ..done },
            SetStatus { ready: 2, ..done },
            // A surplus pod still exists after scaling down.
            SetStatus { ready: 4, ..done },
            SetStatus { updated: 2, ..done },
            SetStatus { current: 0, ..done },
        ];
        for status in not {
            assert!(!status.is_ready(), "{status:?}");
        }
        assert!(SetStatus { updated: 1, current: 0, partition: Some(2), ..done }.is_ready());
        assert!(SetStatus { ready: 0, updated: 0, partition: None, ..done }.is_ready());
    }
}
