//! The `[cluster]` table of a scenario: the members, their zones and the distances between them.

use std::ops::Range;

use serde::Deserialize;
use wire::Span;

use super::{ScenarioError, check_range};
use crate::dev_cluster::Hsm;

/// The cluster that a scenario starts. The ordinary voters have the lowest indexes, the standbys
/// follow, and the arbiter is last.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterShape {
    /// The number of ordinary voters, which excludes the standbys and the arbiter.
    pub nodes: usize,
    /// The zone of each ordinary voter. If empty, each is a zone of its own.
    pub zones: Vec<String>,
    /// The zone of each standby.
    pub standbys: Vec<String>,
    /// The zone of the arbiter, if there is one.
    pub arbiter: Option<String>,
    pub preferred_zone: Option<String>,
    pub links: Vec<ZoneLink>,
    pub hsm: Hsm,
    pub serve_on: wire::ServeOn,
}

/// The permanent delay between the nodes of two zones.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ZoneLink {
    pub between: Vec<String>,
    pub round_trip: Span,
}

impl Default for ClusterShape {
    fn default() -> Self {
        Self {
            nodes: 3,
            zones: Vec::new(),
            standbys: Vec::new(),
            arbiter: None,
            preferred_zone: None,
            links: Vec::new(),
            hsm: Hsm::Embedded,
            serve_on: wire::ServeOn::Leader,
        }
    }
}

impl ClusterShape {
    /// The number of members that hold the KEK and serve the API: all but the arbiter.
    pub fn kek_holders(&self) -> usize {
        self.nodes + self.standbys.len()
    }

    /// The number of voters, including the arbiter.
    pub fn voters(&self) -> usize {
        self.nodes + usize::from(self.arbiter.is_some())
    }

    pub fn members(&self) -> usize {
        self.voters() + self.standbys.len()
    }

    pub fn standby_indexes(&self) -> Range<usize> {
        self.nodes..self.kek_holders()
    }

    pub fn arbiter_index(&self) -> Option<usize> {
        self.arbiter.is_some().then(|| self.kek_holders())
    }

    /// The zone of each member, or nothing if the scenario names no zones.
    pub fn member_zones(&self) -> impl Iterator<Item = &String> {
        self.zones.iter().chain(&self.standbys).chain(&self.arbiter)
    }

    /// The indexes of the members in a zone.
    pub fn members_in(&self, zone: &str) -> Vec<usize> {
        let members = self.member_zones().enumerate();
        members.filter(|(_, own)| *own == zone).map(|(index, _)| index).collect()
    }

    /// Whether a quorum remains after the loss of any one zone.
    pub fn survives_zone_loss(&self) -> bool {
        let zones = || self.zones.iter().chain(&self.arbiter);
        let size = |zone| zones().filter(|other| *other == zone).count();
        2 * zones().map(size).max().unwrap_or(1) < self.voters()
    }

    pub(super) fn validate(&self) -> Result<(), ScenarioError> {
        check_range("cluster.nodes", self.nodes as u64, 1..=9)?;
        check_range("the number of nodes, standbys and arbiters", self.members() as u64, 1..=9)?;
        if self.member_zones().next().is_some() && self.zones.len() != self.nodes {
            return Err(ScenarioError::ZoneCount { nodes: self.nodes, zones: self.zones.len() });
        }
        for zone in self.links.iter().flat_map(|link| &link.between) {
            self.check_zone(zone)?;
        }
        let rule = if self.links.iter().any(|link| link.between.len() != 2) {
            "`between` must name two zones in each of cluster.links"
        } else if self.preferred_zone.as_ref().is_some_and(|zone| !self.zones.contains(zone)) {
            "cluster.preferred_zone must be one of cluster.zones"
        } else if self.arbiter.is_some() && self.hsm != Hsm::Embedded {
            "cluster.hsm must be \"embedded\" if there is an arbiter, because P5 must know the KEK"
        } else {
            return Ok(());
        };
        Err(ScenarioError::Cluster(rule))
    }

    pub(super) fn check_zone(&self, zone: &str) -> Result<(), ScenarioError> {
        if self.members_in(zone).is_empty() {
            return Err(ScenarioError::UnknownZone(zone.to_owned()));
        }
        Ok(())
    }
}
