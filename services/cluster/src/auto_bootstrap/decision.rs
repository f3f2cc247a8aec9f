//! Decides whether a node without a cluster should bootstrap one, join one or wait.
//!
//! The expected member with the lowest name bootstraps, and only after **every** other has
//! confirmed that its volume never belonged to a cluster. A majority is not enough: two lost
//! volumes and a network partition would create a second cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model_types::Lineage;
use tokio::task::JoinSet;
use tokio::time::Instant;
use transport::Peers;
use zeroize::Zeroizing;

use super::config::AutoBootstrap;
use super::greeting::{GreetingError, greet};
use crate::protocol::BootstrapStage;

const RPC_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the data directory has ever belonged to a cluster.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum VolumeState {
    Empty,
    /// The data directory once belonged to a cluster, even if its state is now gone.
    Returning,
}

/// The next action for a node that has no cluster.
#[derive(Debug)]
pub enum BootstrapStep {
    Bootstrap,
    Join {
        token: Zeroizing<String>,
        /// The peer addresses of existing members.
        addresses: Vec<String>,
    },
    Wait {
        reason: String,
        /// Whether a peer already belongs to a cluster.
        cluster_exists: bool,
    },
}

/// The result of asking another configured node whether it belongs, or ever belonged, to a cluster.
#[derive(Clone, Debug, PartialEq)]
enum PeerReport {
    Responded(BootstrapStage),
    /// The peer has another bootstrap secret than this node, so it reveals nothing else.
    OtherSecret,
    /// The peer is empty, but objects to a new cluster for the given reason.
    Objects(String),
    /// The peer could not be queried, for the given reason, so it is unknown whether it belongs to
    /// a cluster.
    Unknown(String),
}

/// Queries all other expected members once, then decides whether to bootstrap, join or wait.
/// An `objection` keeps this node from bootstrapping, but not from joining.
pub async fn next_bootstrap_step(
    peers: &Peers,
    own_spki: &[u8],
    auto_bootstrap: &Arc<AutoBootstrap>,
    name: &str,
    volume: VolumeState,
    objection: Option<&str>,
) -> BootstrapStep {
    let expected = auto_bootstrap.expected();
    let mut requests = JoinSet::new();
    for (other, address) in expected.clone().into_iter().filter(|(other, _)| other != name) {
        let peers = peers.clone();
        let spki = own_spki.to_vec();
        let auto_bootstrap = Arc::clone(auto_bootstrap);
        requests.spawn(async move {
            let deadline = Instant::now() + RPC_TIMEOUT;
            let reported = match greet(&peers, &spki, &auto_bootstrap, &address, deadline).await {
                Ok(stage) => PeerReport::Responded(stage),
                Err(GreetingError::OtherSecret) => PeerReport::OtherSecret,
                Err(GreetingError::Objection(reason)) => PeerReport::Objects(reason),
                Err(reason) => PeerReport::Unknown(reason.to_string()),
            };
            (other, reported)
        });
    }
    let reported = requests.join_all().await.into_iter().collect();
    match decide(name, volume, objection, auto_bootstrap.config_digest(), &expected, &reported) {
        Decision::Bootstrap => BootstrapStep::Bootstrap,
        Decision::Join { lineage, operators, addresses } => {
            BootstrapStep::Join { token: auto_bootstrap.full_token(lineage, &operators), addresses }
        }
        Decision::Wait { reason, cluster_exists } => BootstrapStep::Wait { reason, cluster_exists },
    }
}

#[derive(Debug, PartialEq)]
enum Decision {
    Bootstrap,
    Join { lineage: Lineage, operators: [u8; 32], addresses: Vec<String> },
    Wait { reason: String, cluster_exists: bool },
}

fn decide(
    name: &str,
    volume: VolumeState,
    objection: Option<&str>,
    config_digest: [u8; 32],
    expected: &BTreeMap<String, String>,
    reported: &BTreeMap<String, PeerReport>,
) -> Decision {
    let wait = |reason: String| Decision::Wait { reason, cluster_exists: false };
    // Join an existing cluster even if some peers are unreachable.
    let mut closed = None;
    let mut open = None;
    let mut addresses = Vec::new();
    for (other, reported) in reported {
        match reported {
            PeerReport::Responded(BootstrapStage::Member {
                lineage,
                admits: Some(operators),
                ..
            }) => {
                let target = *open.get_or_insert((*lineage, *operators));
                if target.0 == *lineage {
                    addresses.extend(expected.get(other).cloned());
                }
            }
            PeerReport::Responded(BootstrapStage::Member { admits: None, .. }) => {
                closed = Some(other);
            }
            PeerReport::Responded(BootstrapStage::Empty { .. } | BootstrapStage::Returning)
            | PeerReport::OtherSecret
            | PeerReport::Objects(_)
            | PeerReport::Unknown(_) => {}
        }
    }
    if let Some((lineage, operators)) = open {
        return Decision::Join { lineage, operators, addresses };
    }
    if let Some(other) = closed {
        let reason = format!(
            "{other} is a member of a cluster that no longer admits nodes automatically (a \
             member was removed manually, its operators or its bootstrap secret changed, or it was \
             restored): join by hand, or have an operator run `strongroom init --renew-grant \
             --config F --operator-key K` there"
        );
        return Decision::Wait { reason, cluster_exists: true };
    }
    if !expected.contains_key(name) {
        return wait(format!("{name} is not among the members that its own configuration expects"));
    }
    if let Some(reason) = secret_mismatch(reported) {
        return wait(reason);
    }
    if volume == VolumeState::Returning {
        return wait("this volume belonged to a cluster, and none of its members answers".into());
    }
    let mut objection = objection.map(str::to_owned);
    for other in expected.keys().filter(|other| *other != name) {
        match reported.get(other) {
            // Two nodes configured with the same name could each bootstrap a cluster.
            Some(PeerReport::Responded(BootstrapStage::Empty { name, .. })) if name != other => {
                return wait(format!(
                    "the node at the address of {other} has a configuration that names it {name}"
                ));
            }
            Some(PeerReport::Responded(BootstrapStage::Empty { expects: theirs, .. }))
                if *theirs == config_digest => {}
            Some(PeerReport::Responded(BootstrapStage::Empty { .. })) => {
                return wait(format!(
                    "{other} is configured for other members than this node, or for other operators"
                ));
            }
            Some(PeerReport::Responded(BootstrapStage::Returning)) => {
                return wait(format!(
                    "the volume of {other} belonged to a cluster, so no new cluster will be \
                     bootstrapped"
                ));
            }
            Some(
                PeerReport::Responded(BootstrapStage::Member { .. }) | PeerReport::OtherSecret,
            ) => {
                unreachable!("cluster members and other secrets were handled above")
            }
            Some(PeerReport::Objects(reason)) => {
                objection.get_or_insert_with(|| format!("{other} reports: {reason}"));
            }
            Some(PeerReport::Unknown(reason)) => {
                return wait(format!("{other} has not confirmed yet that it is empty: {reason}"));
            }
            None => return wait(format!("{other} was not asked")),
        }
    }
    // An objection advises a restore, which is wrong while an unreachable peer may still be a member.
    if let Some(reason) = objection {
        return wait(reason);
    }
    match expected.keys().next() {
        Some(lowest) if lowest == name => Decision::Bootstrap,
        Some(lowest) => wait(format!("waiting for {lowest} to bootstrap the cluster")),
        None => wait("the configuration lists no expected members".into()),
    }
}

/// Explains what to do if peers have another bootstrap secret than this node.
fn secret_mismatch(reported: &BTreeMap<String, PeerReport>) -> Option<String> {
    let differing = reported.iter().filter(|(_, report)| **report == PeerReport::OtherSecret);
    let names: Vec<_> = differing.map(|(name, _)| name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "this node's bootstrap secret differs from that of {}, but all nodes must have the \
             same. To join an existing cluster, copy a member's `secret_file`, `operators_file` and \
             `grant_file` to this node. To change the secret instead, put the new one on every \
             member, restart them one at a time, and run `strongroom init --renew-grant --config F \
             --operator-key K` on one",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG_DIGEST: [u8; 32] = [1; 32];
    const LINEAGE: Lineage = Lineage([2; 16]);

    /// Runs the decision for one of the nodes `n1` to `n3`. `others` has one character per peer:
    ///
    /// - `e`: empty volume
    /// - `x`: empty, but configured with different members
    /// - `1`: empty and named `n1`
    /// - `r`: the volume once belonged to a cluster
    /// - `m`, `c`: member of a cluster with (`m`) or without (`c`) automatic admission
    /// - `s`: another bootstrap secret
    /// - `o`: empty, but objects to a new cluster
    /// - `-`: unreachable
    fn decide_for(name: &str, volume: VolumeState, others: &str) -> Decision {
        decide_with(name, volume, None, others)
    }

    fn decide_with(
        name: &str,
        volume: VolumeState,
        objection: Option<&str>,
        others: &str,
    ) -> Decision {
        let names = ["n1", "n2", "n3"];
        let expected: BTreeMap<_, _> =
            names.iter().map(|name| ((*name).to_owned(), format!("{name}:8444"))).collect();
        let others = names.iter().filter(|other| **other != name).zip(others.chars());
        let reported = others.map(|(other, mark)| {
            let member =
                |admits| BootstrapStage::Member { lineage: LINEAGE, admits, removed_you: false };
            let empty = |name: &str, config_digest| BootstrapStage::Empty {
                name: name.into(),
                expects: config_digest,
            };
            let reported = match mark {
                'e' => PeerReport::Responded(empty(other, CONFIG_DIGEST)),
                'x' => PeerReport::Responded(empty(other, [9; 32])),
                '1' => PeerReport::Responded(empty("n1", CONFIG_DIGEST)),
                'r' => PeerReport::Responded(BootstrapStage::Returning),
                'm' => PeerReport::Responded(member(Some([3; 32]))),
                'c' => PeerReport::Responded(member(None)),
                's' => PeerReport::OtherSecret,
                'o' => PeerReport::Objects("its backups".into()),
                _ => PeerReport::Unknown("silent".into()),
            };
            ((*other).to_owned(), reported)
        });
        decide(name, volume, objection, CONFIG_DIGEST, &expected, &reported.collect())
    }

    #[test]
    fn lowest_name_bootstraps_when_all_others_are_empty() {
        use VolumeState::{Empty, Returning};
        for (name, volume, others, bootstraps) in [
            ("n1", Empty, "ee", true),
            ("n2", Empty, "ee", false),
            ("n3", Empty, "ee", false),
            ("n1", Empty, "e-", false),
            ("n1", Empty, "--", false),
            ("n1", Empty, "ex", false),
            ("n1", Empty, "er", false),
            ("n1", Empty, "1e", false),
            ("n1", Empty, "ec", false),
            ("n1", Returning, "ee", false),
        ] {
            let decision = decide_for(name, volume, others);
            assert_eq!(
                decision == Decision::Bootstrap,
                bootstraps,
                "{name} {volume:?} {others}: {decision:?}"
            );
        }
    }

    #[test]
    fn a_waiting_node_names_the_cause_that_the_operator_must_fix() {
        use VolumeState::{Empty, Returning};
        let own = Some("own backups");
        for (name, volume, objection, others, expected) in [
            ("n1", Empty, own, "ee", "own backups"),
            ("n2", Empty, own, "oo", "own backups"),
            ("n1", Empty, None, "eo", "n3 reports: its backups"),
            ("n1", Empty, own, "o-", "n3 has not confirmed"),
            ("n3", Empty, own, "ss", "this node's bootstrap secret differs from that of n1, n2,"),
            ("n3", Empty, None, "-s", "this node's bootstrap secret differs from that of n2,"),
            ("n3", Returning, None, "ss", "this node's bootstrap secret differs"),
        ] {
            let decision = decide_with(name, volume, objection, others);
            assert!(
                matches!(&decision, Decision::Wait { reason, .. } if reason.starts_with(expected)),
                "{name} {others}: {decision:?}"
            );
        }
        assert!(matches!(decide_with("n1", Empty, own, "mo"), Decision::Join { .. }));
    }

    #[test]
    fn admitting_cluster_is_joined_regardless_of_other_peers() {
        let addresses =
            |target: &[&str]| target.iter().map(|name| format!("{name}:8444")).collect();
        for (name, volume, others, target) in [
            ("n1", VolumeState::Empty, "m-", &["n2"][..]),
            ("n1", VolumeState::Empty, "me", &["n2"]),
            ("n2", VolumeState::Returning, "mm", &["n1", "n3"]),
            ("n3", VolumeState::Empty, "cm", &["n2"]),
        ] {
            let join = Decision::Join {
                lineage: LINEAGE,
                operators: [3; 32],
                addresses: addresses(target),
            };
            assert_eq!(decide_for(name, volume, others), join, "{name} {others}");
        }
        let closed = decide_for("n1", VolumeState::Empty, "ce");
        assert!(matches!(closed, Decision::Wait { cluster_exists: true, .. }), "{closed:?}");
    }
}
