//! Describes which Raft logs, snapshots and backups still hold wrapped copies of destroyed key
//! material.

use wire::Remains;

use crate::admin::node::NodeDirectory;

pub(crate) fn describe(
    Remains { kept_by, unknown, in_backup, removed, old_data }: &Remains,
    nodes: &NodeDirectory,
) -> String {
    let mut parts = Vec::new();
    let kept_by: Vec<_> = kept_by.iter().copied().filter(|node| !old_data.contains(node)).collect();
    if !kept_by.is_empty() {
        parts.push(format!("still in the log and snapshots of {}", nodes.list(&kept_by)));
    }
    if !unknown.is_empty() {
        parts.push(format!("no answer from {}", nodes.list(unknown)));
    }
    if !old_data.is_empty() {
        parts.push(format!("possibly in replica.before-* on {}", nodes.list(old_data)));
    }
    if !removed.is_empty() {
        parts.push(format!("possibly on the disks of the removed {}", nodes.list(removed)));
    }
    if parts.is_empty() {
        parts.push("gone from all logs and snapshots".to_owned());
    }
    parts.push(if *in_backup { "in the last backup" } else { "in any older backup" }.to_owned());
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn material_is_gone_only_if_every_node_confirms() {
        let nodes = NodeDirectory::from(&crate::testing::cluster());
        for (kept_by, unknown, in_backup, expected) in [
            (
                vec![1, 2],
                vec![],
                true,
                "still in the log and snapshots of kms-1 (id 1), kms-3 (id 2); in the last backup",
            ),
            (vec![], vec![3, 9], false, "no answer from kms-2 (id 3), node 9; in any older backup"),
            (vec![], vec![], false, "gone from all logs and snapshots; in any older backup"),
        ] {
            let remains =
                Remains { kept_by, unknown, in_backup, removed: vec![], old_data: vec![] };
            assert_eq!(describe(&remains, &nodes), expected);
        }
    }
}
