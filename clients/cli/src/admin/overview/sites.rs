//! Draws the zones with their nodes, and says which losses the cluster survives.

use wire::{ClusterStatus, HsmState, NodeStatus};

use crate::display::page::{Page, TextBox, boxes, facts};

/// Returns an empty page for a cluster that uses neither zones nor special roles.
pub(super) fn describe(cluster: &ClusterStatus) -> Page {
    if cluster.nodes.iter().all(|node| node.zone.is_none() && !node.arbiter && !node.standby) {
        return Page::default();
    }
    let zones = cluster.zones().into_iter().map(|(zone, nodes)| TextBox {
        title: match zone {
            None => "no zone".to_owned(),
            Some(name) if zone == cluster.preferred_zone.as_deref() => {
                format!("{name} (preferred)")
            }
            Some(name) => name.to_owned(),
        },
        lines: nodes.into_iter().map(node_line).collect(),
    });
    boxes(zones.collect()).and(facts([("sites", cluster.describe_survival().join("\n"))]))
}

fn node_line(node: &NodeStatus) -> String {
    let mut parts = vec![node.role_name().unwrap_or("voter").to_owned()];
    if node.phase.is_none() {
        parts.push("DOWN".to_owned());
    } else if node.hsm.as_ref().is_some_and(|hsm| hsm.state != HsmState::Healthy) {
        parts.push("HSM DOWN".to_owned());
    }
    parts.extend(node.behind_seconds.map(|seconds| format!("{seconds} s behind")));
    format!("{}  {}", node.name, parts.join(", "))
}
