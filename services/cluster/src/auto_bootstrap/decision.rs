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

use super::config::Installation;
use super::greeting::greet;
use crate::protocol::Stage;

const ANSWERS: Duration = Duration::from_secs(3);

/// Whether the data directory has ever belonged to a cluster.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Volume {
    Empty,
    /// The data directory once belonged to a cluster, even if its state is now gone.
    Returning,
}

/// The next action for a node that has no cluster.
#[derive(Debug)]
pub enum Step {
    Found,
    Join {
        token: Zeroizing<String>,
        /// The peer addresses of existing members.
        addresses: Vec<String>,
    },
    Wait {
        why: String,
        /// Whether a peer already belongs to a cluster.
        elsewhere: bool,
    },
}

/// The result of querying another expected member's bootstrap stage.
#[derive(Clone, Debug, PartialEq)]
enum Heard {
    Said(Stage),
    /// The query failed for the given reason, so the peer's stage is unknown.
    Nothing(String),
}

/// Queries all other expected members once, then decides whether to bootstrap, join or wait.
pub async fn next(
    peers: &Peers,
    own_spki: &[u8],
    installation: &Arc<Installation>,
    name: &str,
    volume: Volume,
) -> Step {
    let expected = installation.expected();
    let mut asked = JoinSet::new();
    for (other, address) in expected.clone().into_iter().filter(|(other, _)| other != name) {
        let (peers, spki) = (peers.clone(), own_spki.to_vec());
        let installation = Arc::clone(installation);
        asked.spawn(async move {
            let deadline = Instant::now() + ANSWERS;
            let heard = match greet(&peers, &spki, &installation, &address, deadline).await {
                Ok(stage) => Heard::Said(stage),
                Err(why) => Heard::Nothing(why.to_string()),
            };
            (other, heard)
        });
    }
    let heard = asked.join_all().await.into_iter().collect();
    match decide(name, volume, installation.expects(), &expected, &heard) {
        Decision::Found => Step::Found,
        Decision::Join { lineage, operators, addresses } => {
            Step::Join { token: installation.ticket(lineage, &operators), addresses }
        }
        Decision::Wait { why, elsewhere } => Step::Wait { why, elsewhere },
    }
}

#[derive(Debug, PartialEq)]
enum Decision {
    Found,
    Join { lineage: Lineage, operators: [u8; 32], addresses: Vec<String> },
    Wait { why: String, elsewhere: bool },
}

fn decide(
    name: &str,
    volume: Volume,
    expects: [u8; 32],
    expected: &BTreeMap<String, String>,
    heard: &BTreeMap<String, Heard>,
) -> Decision {
    let wait = |why: String| Decision::Wait { why, elsewhere: false };
    // Join an existing cluster even if some peers are unreachable.
    let mut closed = None;
    let (mut open, mut addresses) = (None, Vec::new());
    for (other, heard) in heard {
        match heard {
            Heard::Said(Stage::Member { lineage, admits: Some(operators), .. }) => {
                let of = *open.get_or_insert((*lineage, *operators));
                if of.0 == *lineage {
                    addresses.extend(expected.get(other).cloned());
                }
            }
            Heard::Said(Stage::Member { admits: None, .. }) => closed = Some(other),
            Heard::Said(Stage::Empty { .. } | Stage::Returning) | Heard::Nothing(_) => {}
        }
    }
    if let Some((lineage, operators)) = open {
        return Decision::Join { lineage, operators, addresses };
    }
    if let Some(other) = closed {
        let why = format!(
            "{other} is a member of a cluster that no longer admits nodes automatically (a \
             member was removed manually, its operators changed, or it was restored): join by \
             hand, or have an operator run `strongroom init --renew-grant` there"
        );
        return Decision::Wait { why, elsewhere: true };
    }
    if !expected.contains_key(name) {
        return wait(format!("{name} is not among the members that its own configuration expects"));
    }
    if volume == Volume::Returning {
        return wait("this volume belonged to a cluster, and none of its members answers".into());
    }
    for other in expected.keys().filter(|other| *other != name) {
        match heard.get(other) {
            // Two nodes configured with the same name could each bootstrap a cluster.
            Some(Heard::Said(Stage::Empty { name, .. })) if name != other => {
                return wait(format!(
                    "the node at the address of {other} has a configuration that names it {name}"
                ));
            }
            Some(Heard::Said(Stage::Empty { expects: theirs, .. })) if *theirs == expects => {}
            Some(Heard::Said(Stage::Empty { .. })) => {
                return wait(format!(
                    "{other} is configured for other members than this node, or for other operators"
                ));
            }
            Some(Heard::Said(Stage::Returning)) => {
                return wait(format!(
                    "the volume of {other} belonged to a cluster, so no new cluster will be \
                     bootstrapped"
                ));
            }
            Some(Heard::Said(Stage::Member { .. })) => unreachable!("looked at above"),
            Some(Heard::Nothing(why)) => {
                return wait(format!("{other} has not confirmed yet that it is empty: {why}"));
            }
            None => return wait(format!("{other} was not asked")),
        }
    }
    match expected.keys().next() {
        Some(lowest) if lowest == name => Decision::Found,
        Some(lowest) => wait(format!("waiting for {lowest} to bootstrap the cluster")),
        None => wait("the configuration lists no expected members".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPECTS: [u8; 32] = [1; 32];
    const LINEAGE: Lineage = Lineage([2; 16]);

    /// Runs the decision for one of the nodes `n1` to `n3`. `others` has one character per peer:
    ///
    /// - `e`: empty volume
    /// - `x`: empty, but configured with different members
    /// - `1`: empty and named `n1`
    /// - `r`: the volume once belonged to a cluster
    /// - `m`, `c`: member of a cluster with (`m`) or without (`c`) automatic admission
    /// - `-`: unreachable
    fn decided(name: &str, volume: Volume, others: &str) -> Decision {
        let names = ["n1", "n2", "n3"];
        let expected: BTreeMap<_, _> =
            names.iter().map(|name| ((*name).to_owned(), format!("{name}:8444"))).collect();
        let others = names.iter().filter(|other| **other != name).zip(others.chars());
        let heard = others.map(|(other, mark)| {
            let member = |admits| Stage::Member { lineage: LINEAGE, admits, removed_you: false };
            let empty = |name: &str, expects| Stage::Empty { name: name.into(), expects };
            let heard = match mark {
                'e' => Heard::Said(empty(other, EXPECTS)),
                'x' => Heard::Said(empty(other, [9; 32])),
                '1' => Heard::Said(empty("n1", EXPECTS)),
                'r' => Heard::Said(Stage::Returning),
                'm' => Heard::Said(member(Some([3; 32]))),
                'c' => Heard::Said(member(None)),
                _ => Heard::Nothing("silent".into()),
            };
            ((*other).to_owned(), heard)
        });
        decide(name, volume, EXPECTS, &expected, &heard.collect())
    }

    #[test]
    fn the_lowest_founds_when_every_other_is_empty() {
        use Volume::{Empty, Returning};
        for (name, volume, others, founds) in [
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
            let decision = decided(name, volume, others);
            assert_eq!(
                decision == Decision::Found,
                founds,
                "{name} {volume:?} {others}: {decision:?}"
            );
        }
    }

    #[test]
    fn a_cluster_that_admits_is_joined_whatever_the_others_say() {
        let addresses = |of: &[&str]| of.iter().map(|name| format!("{name}:8444")).collect();
        for (name, volume, others, of) in [
            ("n1", Volume::Empty, "m-", &["n2"][..]),
            ("n1", Volume::Empty, "me", &["n2"]),
            ("n2", Volume::Returning, "mm", &["n1", "n3"]),
            ("n3", Volume::Empty, "cm", &["n2"]),
        ] {
            let join =
                Decision::Join { lineage: LINEAGE, operators: [3; 32], addresses: addresses(of) };
            assert_eq!(decided(name, volume, others), join, "{name} {others}");
        }
        let closed = decided("n1", Volume::Empty, "ce");
        assert!(matches!(closed, Decision::Wait { elsewhere: true, .. }), "{closed:?}");
    }
}
