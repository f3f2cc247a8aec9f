//! The status of the cluster as text, for `status` and `cluster status`.

pub(crate) mod attention;
mod sites;

use wire::{
    BackupStatus, ClusterStatus, ContinuousBackup, FormatWait, FormatWaitReason, Installation,
    InstallationGrant, Kek, NodeStatus, RecoveryKitStatus, Succession, Survives,
};

use crate::display::output::{count, facts, or_dash, rows};
use crate::display::page::{Page, Table};
use crate::{admin::kek, admin::node, display::remains};

/// Renders the cluster status: a summary, a table of nodes, the sites, and any problems.
pub(crate) fn describe(cluster: &ClusterStatus) -> Page {
    summary(cluster)
        .and(nodes(&cluster.nodes))
        .and(sites::describe(cluster))
        .and(attention::lines(cluster).join("\n"))
        .and(
            attention::without_zone(&cluster.nodes).map_or_default(|note| facts([("note:", note)])),
        )
        .and_detail(kek::earlier_epochs(cluster))
}

/// The weakest node's protection, followed by that of each node if they differ.
fn protection(cluster: &ClusterStatus) -> String {
    let word = |level: Option<&wire::Word<wire::KekProtection>>| {
        level.map_or_else(|| "not known".into(), ToString::to_string)
    };
    let weakest = word(cluster.protection.as_ref());
    let holders = || cluster.nodes.iter().filter(|node| !node.arbiter);
    if holders().all(|node| node.protection == cluster.protection) {
        return format!("{weakest} on every node");
    }
    let each: Vec<_> =
        holders().map(|node| format!("{} {}", node.name, word(node.protection.as_ref()))).collect();
    format!("{weakest} ({})", each.join(", "))
}

fn summary(cluster: &ClusterStatus) -> Page {
    let kek = &cluster.kek;
    let mut all = vec![
        ("cluster", cluster.cluster_id.clone()),
        ("lineage", cluster.lineage_id.clone()),
        ("leader", or_dash(cluster.leader.map(|leader| leader_name(leader, cluster)))),
        ("term", cluster.term.to_string()),
        ("commit index", cluster.commit_index.to_string()),
        ("format", format(cluster)),
        (
            "kek",
            format!(
                "epoch {} {}, in {} in {}, {} of {} under it",
                kek.epoch,
                kek.state,
                count(kek.copies, "slot"),
                count(kek.sites, "zone"),
                kek.rewrapped,
                count(kek.total, "blob"),
            ),
        ),
        ("kek age", age(kek, cluster)),
        ("protection", protection(cluster)),
        ("recovery kits", kits(&cluster.recovery_kits)),
        ("survives", survives(cluster.survives)),
    ];
    all.extend(
        cluster
            .audit_copies
            .map(|copies| ("audit log", format!("complete on {}", count(copies, "node")))),
    );
    all.extend(
        cluster.describe_pending_kek().map(|reason| ("kek rotation", format!("waits: {reason}"))),
    );
    all.extend(cluster.age.map(|age| ("last heard from a leader", format!("{age} ago"))));
    all.extend(cluster.succession.as_ref().map(|before| ("succession", succession(before))));
    let backups = cluster.backups.as_ref().map(|known| backups(known, cluster));
    all.push(("backup", backups.unwrap_or_else(|| "none is scheduled".to_owned())));
    let chain = cluster.backups.as_ref().and_then(|backups| backups.continuous.as_ref());
    all.extend(chain.map(|chain| ("continuous backup", continuous_backup(chain, cluster))));
    let targets = cluster.backups.as_ref().and_then(|backups| backup_targets(backups, cluster));
    all.extend(targets.map(|targets| ("backup recipients", targets)));
    all.push(("founded", describe_bootstrap(cluster.installation.as_ref())));
    all.extend(cluster.last_destruction.as_ref().map(|last| {
        (
            "last destruction",
            format!("{}, {}", last.at, remains::describe(&last.remains, &cluster.into())),
        )
    }));
    facts(all)
}

/// Formats the leader as `id (name)`. Scripts rely on the id coming first.
fn leader_name(leader: wire::NodeId, cluster: &ClusterStatus) -> String {
    match cluster.nodes.iter().find(|node| node.id == leader) {
        Some(node) => format!("{leader} ({})", node.name),
        None => leader.to_string(),
    }
}

/// Formats how many node and zone failures the cluster can tolerate.
pub(crate) fn survives(survives: Survives) -> String {
    format!("{}, {}", count(survives.nodes, "node"), count(survives.zones, "zone"))
}

fn nodes(nodes: &[NodeStatus]) -> Table {
    let table = rows(
        [
            "NODE", "NAME", "ADDRESS", "ZONE", "ROLE", "PHASE", "HSM", "APPLIED", "LAG", "DISK",
            "START",
        ],
        nodes.iter().map(|node| {
            let hsm = node.hsm.as_ref().map(|hsm| match &hsm.reason {
                Some(reason) => format!("{} {} ({reason})", hsm.kind, hsm.state),
                None => format!("{} {} {}", hsm.kind, hsm.state, hsm.profile),
            });
            let role = or_dash(node.role_name());
            [
                node.id.to_string(),
                node.name.clone(),
                or_dash((!node.arbiter).then_some(&node.address)),
                or_dash(node.zone.clone()),
                if node.cordoned { format!("{role} (cordoned)") } else { role },
                or_dash(node.phase),
                or_dash(hsm),
                or_dash(node.applied_index),
                or_dash(node.lag),
                or_dash(node.storage.map(|storage| {
                    format!("{}, {} MiB free", storage.state, storage.free_bytes >> 20)
                })),
                or_dash(node.recovery.as_ref().map(|recovery| recovery.path)),
            ]
        }),
    );
    table.droppable(["HSM", "START", "APPLIED", "DISK", "LAG", "ADDRESS"])
}

fn succession(before: &Succession) -> String {
    let Succession { cause, from_cluster_id, from_index, at, keys, rotated, .. } = before;
    let progress = match before.rotated_at {
        Some(at) => format!("automatic rotation finished at {at}"),
        None => format!("{rotated} of {} rotated", count(*keys, "key")),
    };
    format!("{cause} from {from_cluster_id} up to index {from_index} at {at}, {progress}")
}

/// Describes how the cluster was bootstrapped, and any steps left for an operator after an
/// automatic bootstrap.
fn describe_bootstrap(installation: Option<&Installation>) -> String {
    let Some(installation) = installation else { return "by an operator".to_owned() };
    let mut lines = vec![match &installation.grant {
        Some(InstallationGrant { expires_at: Some(at), uses }) => {
            format!(
                "by its nodes; expected members join without approval until {at} ({uses} joined)"
            )
        }
        Some(InstallationGrant { expires_at: None, uses }) => {
            format!("by its nodes; expected members join without approval ({uses} joined)")
        }
        None => "by its nodes; every new member needs an approval".to_owned(),
    }];
    if installation.operator_key_made {
        lines.push(
            "THE BOOTSTRAP NODE CREATED THE OPERATOR KEY: anyone with the shared secret can sign for \
             restore and recover. Replace the key with `strongroom init`"
                .to_owned(),
        );
    }
    if installation.first_token_waits {
        lines.push("the first token is unused: `strongroom init` prints it".to_owned());
    }
    lines.join("\n")
}

fn backups(backups: &BackupStatus, cluster: &ClusterStatus) -> String {
    let name = |id| node::list(&[id], cluster);
    let mut text = match (backups.last_verified_at, backups.node, backups.index) {
        (Some(at), Some(node), Some(index)) => {
            format!("the newest was verified at {at}, up to index {index}, on {}", name(node))
        }
        _ => "none yet".to_owned(),
    };
    if let Some(node) = backups.running {
        text = format!("{text}; {} is making one", name(node));
    }
    if let Some(failure) = &backups.failure {
        text = format!("{text}; the last attempt failed: {failure}");
    }
    text
}

/// Lists the recipients, and each node's settings if they differ.
fn backup_targets(backups: &BackupStatus, cluster: &ClusterStatus) -> Option<String> {
    let describe = |wire::BackupTargetNodes { target, nodes }: &wire::BackupTargetNodes| {
        let server = target.endpoint.as_ref().map_or_default(|url| format!(" at {url}"));
        let recipients = target.recipients.join(", ");
        format!("\n{}: {recipients} in {}{server}", node::list(nodes, cluster), target.destination)
    };
    match &backups.targets[..] {
        [] => None,
        [only] => Some(only.target.recipients.join("\n")),
        all => Some(format!("THE NODES DIFFER{}", all.iter().map(describe).collect::<String>())),
    }
}

fn continuous_backup(chain: &ContinuousBackup, cluster: &ClusterStatus) -> String {
    let Some(writer) = chain.writer else { return chain.describe() };
    format!("{}; written by {}", chain.describe(), node::list(&[writer], cluster))
}

/// Summarizes the cluster's recovery kits (offline keys that can recover the KEK). Without a kit,
/// losing every HSM means losing every key.
fn kits(kits: &[RecoveryKitStatus]) -> String {
    let kit = |kit: &RecoveryKitStatus| {
        let RecoveryKitStatus { name, threshold, shares, escrowed, .. } = kit;
        let state = if *escrowed { "" } else { ", active epoch not wrapped to it yet" };
        format!("{name} ({threshold} of {shares}{state})")
    };
    let kits: Vec<String> = kits.iter().map(kit).collect();
    if kits.is_empty() {
        return "none, so losing the HSMs would lose every key: run `strongroom doctor`".to_owned();
    }
    kits.join(", ")
}

/// Describes when the active KEK was created, when it is due for rotation, and how many keys it has
/// wrapped.
fn age(kek: &Kek, cluster: &ClusterStatus) -> String {
    let rotates = match kek.rotates_at {
        Some(at) => format!("rotates at {at}"),
        None => "rotates on demand".to_owned(),
    };
    let absent = match kek.absent.as_slice() {
        [] => String::new(),
        absent => format!(", not yet in the HSM slots of {}", node::list(absent, cluster)),
    };
    let made_at = or_dash(kek.made_at);
    let wraps = count(kek.wraps.unwrap_or(0), "wrap");
    format!("made at {made_at}, {rotates}, {wraps}{absent}")
}

/// Describes the format version of the cluster's replicated data, and the members that are blocking
/// an upgrade to the next version.
fn format(cluster: &ClusterStatus) -> String {
    let Some(switch) = &cluster.format_switch else { return cluster.format.to_string() };
    let max_format = |node| {
        let status = cluster.nodes.iter().find(|known| known.id == node);
        or_dash(status.and_then(|known| known.format_max))
    };
    let wait = |wait: &FormatWait| {
        let node = node::list(&[wait.node], cluster);
        if wait.reason == FormatWaitReason::ReadsOlder {
            format!("{node}, which reads formats up to {}", max_format(wait.node))
        } else {
            format!("{node}, which does not answer")
        }
    };
    let waits: Vec<String> = switch.waits_for.iter().map(wait).collect();
    match waits.as_slice() {
        [] => format!("{}, switches to {} now", cluster.format, switch.to),
        waits => format!("{}; {} waits for {}", cluster.format, switch.to, waits.join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use super::{ContinuousBackup, continuous_backup};

    #[test]
    fn continuous_backup_shows_its_lag_and_its_problems() {
        let cluster = crate::testing::cluster();
        let mut chain = ContinuousBackup { index: 9, ..ContinuousBackup::default() };
        assert_eq!(continuous_backup(&chain, &cluster), "waiting for the first full backup");
        chain.complete_at = Some(wire::Time(0));
        assert_eq!(
            continuous_backup(&chain, &cluster),
            "up to date at index 9; no recovery kit can open it"
        );
        let failing = ContinuousBackup {
            lag_seconds: 75,
            recoverable: true,
            writer: Some(1),
            destination: Some("s3://b".into()),
            failure: Some("full".into()),
            ..chain
        };
        assert_eq!(
            continuous_backup(&failing, &cluster),
            "75 s behind, complete up to 1970-01-01T00:00:00.000Z; in s3://b; the last attempt \
             failed: full; written by kms-1 (id 1)"
        );
    }

    #[test]
    fn a_missing_recovery_kit_is_pointed_out() {
        let text = super::describe(&crate::testing::cluster()).to_string();
        assert!(text.contains("losing the HSMs would lose every key"), "{text}");
    }
}
