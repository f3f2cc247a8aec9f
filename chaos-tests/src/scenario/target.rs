//! Chooses the nodes that a fault affects.

use serde::de::Error;
use serde::{Deserialize, Deserializer};

use super::ClusterShape;
use crate::random::Random;

/// The nodes that a fault affects. Roles are looked up when the fault starts. A random choice is
/// made only among the ordinary voters.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub enum Target {
    #[default]
    Leader,
    Follower,
    Any,
    /// The largest group that the cluster can lose, including the leader.
    Minority,
    /// The smallest group that the cluster cannot lose, excluding the leader if possible.
    Majority,
    /// All nodes in the leader's zone.
    Zone,
    /// The ordinary voters outside the leader's zone.
    OtherZones,
    /// All nodes in the zone with this name, written `zone:NAME`.
    NamedZone(String),
    All,
    /// The node with this index, written `n1` for index 0.
    Node(usize),
}

impl Target {
    pub fn is_single_node(&self) -> bool {
        matches!(self, Self::Leader | Self::Follower | Self::Any | Self::Node(_))
    }

    pub fn depends_on_leader(&self) -> bool {
        !matches!(self, Self::Any | Self::All | Self::Node(_) | Self::NamedZone(_))
    }

    /// Returns the sorted indexes of the target nodes. The nodes in `excluded` are never chosen, so
    /// the result can be empty.
    pub fn resolve(
        &self,
        leader: usize,
        shape: &ClusterShape,
        excluded: &[usize],
        seed: u64,
    ) -> Vec<usize> {
        let count = shape.voters();
        let leader_zone =
            shape.zones.get(leader).map_or(vec![leader], |zone| shape.members_in(zone));
        let takes_any_role =
            matches!(self, Self::Zone | Self::NamedZone(_) | Self::All | Self::Node(_));
        let candidates = if takes_any_role { shape.members() } else { shape.nodes };
        let mut nodes: Vec<_> = (0..candidates).filter(|node| !excluded.contains(node)).collect();
        Random::new(seed).shuffle(&mut nodes);
        match self {
            Self::Leader => nodes.retain(|node| *node == leader),
            Self::Follower => nodes.retain(|node| *node != leader),
            Self::Node(index) => nodes.retain(|node| node == index),
            Self::Zone => nodes.retain(|node| leader_zone.contains(node)),
            Self::OtherZones => nodes.retain(|node| !leader_zone.contains(node)),
            Self::NamedZone(zone) => nodes.retain(|node| shape.members_in(zone).contains(node)),
            Self::Minority => {
                nodes.sort_by_key(|node| *node != leader);
                nodes.truncate((count - 1) / 2);
            }
            Self::Majority => {
                nodes.sort_by_key(|node| *node == leader);
                nodes.truncate(count.div_ceil(2));
            }
            Self::Any | Self::All => {}
        }
        if self.is_single_node() {
            nodes.truncate(1);
        }
        nodes.sort_unstable();
        nodes
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        if let Some(zone) = text.strip_prefix("zone:") {
            return Ok(Self::NamedZone(zone.to_owned()));
        }
        Ok(match text.as_bytes() {
            b"leader" => Self::Leader,
            b"follower" => Self::Follower,
            b"any" => Self::Any,
            b"minority" => Self::Minority,
            b"majority" => Self::Majority,
            b"zone" => Self::Zone,
            b"other_zones" => Self::OtherZones,
            b"all" => Self::All,
            [b'n', digit @ b'1'..=b'9'] => Self::Node(usize::from(digit - b'1')),
            _ => {
                return Err(D::Error::custom(format!(
                    "a target must be leader, follower, any, minority, majority, zone, \
                     other_zones, zone:NAME, all or a node from n1 to n9, but is {text:?}"
                )));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standbys_and_the_arbiter_are_never_chosen_at_random() {
        let text = "nodes = 4\nzones = ['a', 'a', 'b', 'b']\nstandbys = ['far']\narbiter = 'c'";
        let shape = toml::from_str(text).unwrap();
        for seed in 0..20 {
            for (target, expected) in [
                (Target::OtherZones, &[0, 1][..]),
                (Target::Majority, &[0, 1, 3]),
                (Target::NamedZone("far".into()), &[4]),
                (Target::NamedZone("c".into()), &[5]),
                (Target::All, &[0, 1, 2, 3, 4, 5]),
            ] {
                assert_eq!(target.resolve(2, &shape, &[], seed), expected, "{target:?}");
            }
        }
    }

    #[test]
    fn targets_have_the_documented_size_and_roles() {
        let zones = ["a", "a", "b", "b", "c"].map(String::from).into();
        let shape = ClusterShape { nodes: 5, zones, ..ClusterShape::default() };
        for seed in 0..100 {
            for (target, excluded, size, has_leader) in [
                (Target::Leader, &[][..], 1, true),
                (Target::Leader, &[2], 0, false),
                (Target::Follower, &[0, 1], 1, false),
                (Target::Minority, &[], 2, true),
                (Target::Majority, &[], 3, false),
                (Target::Zone, &[], 2, true),
                (Target::All, &[4], 4, true),
                (Target::Node(4), &[], 1, false),
            ] {
                let nodes = target.resolve(2, &shape, excluded, seed);
                assert_eq!((nodes.len(), nodes.contains(&2)), (size, has_leader), "{target:?}");
                assert!(!nodes.iter().any(|node| excluded.contains(node)), "{target:?}");
            }
        }
    }
}
