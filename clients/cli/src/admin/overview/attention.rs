//! Lists the cluster problems that need an operator's attention, one per line. Conditions that
//! resolve themselves are omitted.

use wire::{ClusterStatus, HsmState, KeyToRotate, NodeStatus, OutgoingEpoch, StorageState};

use crate::admin::kek;
use crate::display::output::count;

pub(super) fn lines(cluster: &ClusterStatus) -> Vec<String> {
    let nodes = cluster
        .nodes
        .iter()
        .flat_map(|node| node_problems(node).into_iter().map(|line| prefix_with_node(node, &line)));
    let epochs = cluster.kek.outgoing.iter().filter_map(damaged);
    let exposures = cluster.exposures.iter().map(kek::exposure);
    let keys = exposed_keys(cluster).into_iter().chain(to_rotate(&cluster.keys_to_rotate));
    nodes.chain(epochs).chain(exposures).chain(keys).collect()
}

pub(super) fn without_zone(nodes: &[NodeStatus]) -> Option<String> {
    let names: Vec<_> =
        nodes.iter().filter(|it| it.zone.is_none()).map(|it| it.name.as_str()).collect();
    (nodes.len() > 1 && !names.is_empty()).then(|| {
        format!(
            "nodes without a zone ({}) each count as their own zone: set `node.zone`, or `zones` in \
             the chart, before you rely on the zone counts",
            names.join(", ")
        )
    })
}

/// Returns the warning about exposed keys, those that a lost HSM could unwrap. This warning also
/// makes `status --check` fail.
pub(crate) fn exposed_keys(cluster: &ClusterStatus) -> Option<String> {
    let names = key_names(&cluster.exposed_keys)?;
    Some(format!(
        "EXPOSED KEYS: a lost HSM can open versions that are still trusted; run `key rotate` and \
         `key compromise --version`, or `key accept-exposure`, for each of: {names}"
    ))
}

fn to_rotate(keys: &[KeyToRotate]) -> Option<String> {
    let names = key_names(keys)?;
    Some(format!(
        "asymmetric, MAC, imported and deterministic keys were not rotated after a recovery or a lost HSM; \
         their owners must run `key rotate` or `key accept-exposure`: {names}"
    ))
}

fn key_names(keys: &[KeyToRotate]) -> Option<String> {
    let named = |KeyToRotate { namespace, name }: &KeyToRotate| match namespace.as_str() {
        "default" => name.clone(),
        _ => format!("{namespace}/{name}"),
    };
    let names: Vec<_> = keys.iter().map(named).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Returns only the warnings that the nodes report themselves.
pub(crate) fn warnings(cluster: &ClusterStatus) -> impl Iterator<Item = String> {
    cluster
        .nodes
        .iter()
        .flat_map(|node| warnings_of(node).map(|line| prefix_with_node(node, &line)))
}

fn prefix_with_node(node: &NodeStatus, line: &str) -> String {
    format!("{} {line}", model_types::NodeLabel::named(node.id, &node.name))
}

fn warnings_of(node: &NodeStatus) -> impl Iterator<Item = String> {
    node.warnings.iter().map(|line| format!("warns of {line}"))
}

fn node_problems(node: &NodeStatus) -> Vec<String> {
    let mut lines = Vec::new();
    if node.phase.is_none() {
        let last_contact = node.last_contact.map(|at| format!(" (last contact at {at})"));
        let last_contact = last_contact.unwrap_or_default();
        let cause = node.no_answer.as_ref().map_or_default(|cause| format!(": {cause}"));
        lines.push(format!("does not answer{last_contact}{cause}"));
    }
    if let Some(hsm) = node.hsm.as_ref().filter(|hsm| hsm.state != HsmState::Healthy) {
        let reason = hsm.reason.as_deref().unwrap_or("it gives no reason");
        lines.push(format!("cannot use its HSM: {reason}"));
    }
    lines.extend(warnings_of(node));
    // List urgent HSM problems as warnings too. They also appear in the node table's HSM column,
    // but that column is hidden on a narrow terminal.
    let profile = node.hsm.iter().flat_map(|hsm| hsm.profile.split("; "));
    let is_urgent =
        |part: &&str| part.starts_with("REPLACE THIS TOKEN") || part.starts_with("SHARED WITH");
    lines.extend(profile.filter(is_urgent).map(|part| format!("reports an HSM problem: {part}")));
    if let Some(storage) = node.storage.filter(|storage| storage.state != StorageState::Ok) {
        let state = storage.state;
        let free = storage.free_bytes >> 20;
        lines.push(format!("is running out of disk space: {state}, {free} MiB free"));
    }
    if let Some(recovery) = &node.recovery {
        let reason = recovery.reason.as_ref();
        lines.extend(
            reason.map(|cause| format!("found its state damaged at its last start: {cause}")),
        );
        if !recovery.quarantine.is_empty() {
            let names = recovery.quarantine.join(", ");
            lines.push(format!("keeps damaged files until you remove them: {names}"));
        }
    }
    if let Some(leaving) = &node.leaving {
        lines.push(match &leaving.reason {
            Some(reason) => format!("is about to stop and waits: {reason}"),
            None => "is about to stop, and may do so now".to_owned(),
        });
    }
    lines
}

/// Reports an old KEK that cannot be retired because damaged key versions are still wrapped under
/// it.
fn damaged(one: &OutgoingEpoch) -> Option<String> {
    (one.damaged > 0).then(|| {
        let versions = count(one.damaged, "key version");
        format!(
            "epoch {} of the KEK cannot retire: {versions} under it cannot be opened; find them \
             in the leader's log, and destroy them to let it retire",
            one.epoch
        )
    })
}

#[cfg(test)]
mod tests {
    use wire::{KekState, NodeRecovery, RecoveryPath, Storage};

    use super::*;
    use crate::testing::cluster;

    /// Conditions that resolve themselves must not produce a status warning. One example is an old
    /// KEK that no longer wraps any key but has not been deleted yet.
    #[test]
    fn transient_conditions_are_not_reported() {
        let mut cluster = cluster();
        cluster.kek.outgoing.push(OutgoingEpoch {
            epoch: 1,
            state: KekState::Retired,
            versions: 0,
            damaged: 0,
            slots: 3,
            held_by: vec![2],
            kept_by: vec![1, 2, 3],
            in_backup: true,
        });
        assert_eq!(lines(&cluster), Vec::<String>::new());
        cluster.kek.outgoing[0].damaged = 1;
        let lines = lines(&cluster);
        assert!(lines[0].contains("1 key version under it cannot be opened"), "{lines:?}");
    }

    #[test]
    fn keys_needing_manual_rotation_are_listed() {
        let mut cluster = cluster();
        let key = |namespace: &str| KeyToRotate { namespace: namespace.into(), name: "a".into() };
        cluster.keys_to_rotate = vec![key("default"), key("shop")];
        assert!(lines(&cluster)[0].ends_with("`key accept-exposure`: a, shop/a"));
    }

    #[test]
    fn nodes_without_a_zone_are_named() {
        let mut cluster = cluster();
        cluster.nodes[0].zone = None;
        assert!(
            without_zone(&cluster.nodes).unwrap().starts_with("nodes without a zone (kms-1) each")
        );
        assert_eq!(without_zone(&cluster.nodes[..1]), None);
    }

    #[test]
    fn shared_hsm_token_gets_its_own_line() {
        let mut cluster = cluster();
        cluster.nodes[1].hsm.as_mut().unwrap().profile =
            "Luna; SHARED WITH kms-1: they fail together".into();
        assert_eq!(
            lines(&cluster),
            ["kms-3 (id 2) reports an HSM problem: SHARED WITH kms-1: they fail together"]
        );
    }

    #[test]
    fn each_node_problem_gets_a_line() {
        let mut cluster = cluster();
        let node = &mut cluster.nodes[1];
        node.phase = None;
        node.no_answer = Some("connection refused".to_owned());
        node.warnings = vec!["`backup.folder`: /srv/kms: No such file or directory".to_owned()];
        node.storage = Some(Storage { state: StorageState::Low, free_bytes: 5 << 20 });
        node.recovery = Some(NodeRecovery {
            path: RecoveryPath::FromPeer,
            reason: Some("a checksum is wrong".to_owned()),
            quarantine: vec!["state-1".to_owned()],
        });
        let lines = lines(&cluster);
        assert_eq!(
            lines,
            [
                "kms-3 (id 2) does not answer (last contact at 2026-07-01T00:00:00.000Z): connection refused",
                "kms-3 (id 2) warns of `backup.folder`: /srv/kms: No such file or directory",
                "kms-3 (id 2) is running out of disk space: low, 5 MiB free",
                "kms-3 (id 2) found its state damaged at its last start: a checksum is wrong",
                "kms-3 (id 2) keeps damaged files until you remove them: state-1",
            ]
        );
    }
}
