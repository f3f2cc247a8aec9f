//! Describes which Raft logs, snapshots and backups still hold wrapped copies of destroyed key
//! material.

use wire::{NodeId, Remains};

pub(crate) fn describe(Remains { kept_by, unknown, in_backup }: &Remains) -> String {
    let nodes = |nodes: &[NodeId]| {
        let ids: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        format!("{} {}", if ids.len() == 1 { "node" } else { "nodes" }, ids.join(", "))
    };
    let mut parts = Vec::new();
    if !kept_by.is_empty() {
        parts.push(format!("still in the log and snapshots of {}", nodes(kept_by)));
    }
    if !unknown.is_empty() {
        parts.push(format!("no answer from {}", nodes(unknown)));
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
        for (kept_by, unknown, in_backup, expected) in [
            (
                vec![1, 2],
                vec![],
                true,
                "still in the log and snapshots of nodes 1, 2; in the last backup",
            ),
            (vec![], vec![3], false, "no answer from node 3; in any older backup"),
            (vec![], vec![], false, "gone from all logs and snapshots; in any older backup"),
        ] {
            assert_eq!(describe(&Remains { kept_by, unknown, in_backup }), expected);
        }
    }
}
