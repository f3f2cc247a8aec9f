//! The format of scenario files: a cluster, a workload, fault schedules and expectations.

pub mod builtin;
pub mod fault;
pub mod schedule;
mod shape;
pub mod target;
mod time_range;

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use thiserror::Error;
use wire::{Code, Span};

use self::fault::{Fault, FaultKind};
pub use self::shape::{ClusterShape, ZoneLink};
use self::target::Target;
pub use self::time_range::TimeRange;
use crate::dev_cluster::Hsm;
use crate::report::FaultCategory;
use crate::workload::{BackupLoad, WorkloadOptions};

/// The whole history is kept in memory for the checks, so a run cannot be endless.
pub const MINUTES_MAX: u64 = 24 * 60;

/// Everything that defines a chaos run, except its seed.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    #[serde(default)]
    pub description: String,
    /// For how long the nemeses repeat their faults. If absent, each fault runs once.
    pub duration: Option<Span>,
    #[serde(default)]
    pub cluster: ClusterShape,
    #[serde(default)]
    pub workload: WorkloadOptions,
    #[serde(default, rename = "nemesis")]
    pub nemeses: Vec<Nemesis>,
    #[serde(default)]
    pub expect: RequiredCoverage,
    pub region_loss: Option<RegionLoss>,
    pub total_loss: Option<TotalLoss>,
}

/// Makes the cluster back up to a bucket, and ends the run by destroying every node and restoring.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TotalLoss {
    /// For how long the load continues once the cluster has recovered from the faults.
    pub after: TimeRange,
    /// For how long the bucket is then unreachable before the nodes are destroyed.
    pub outage: Option<TimeRange>,
    /// Whether the cluster must get through the faults without another full backup.
    #[serde(default)]
    pub same_chain: bool,
    /// Whether the usual workload runs during the faults, with all its checks. The workload of the
    /// total loss then follows it.
    #[serde(default)]
    pub mixed_workload: bool,
}

/// The last stage of a run, which destroys every voter and recovers from the first standby.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegionLoss {
    /// For how long the standby receives nothing before the voters are destroyed.
    pub lag: TimeRange,
}

/// A list of faults that run one after another. The faults of different nemeses overlap.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Nemesis {
    /// The time before each fault.
    #[serde(default)]
    pub gap: TimeRange,
    /// Whether each pass through the list has a new random order.
    #[serde(default)]
    pub shuffle: bool,
    /// Whether to make only one pass, even if the scenario's duration leaves time for more.
    #[serde(default)]
    pub once: bool,
    pub faults: Vec<Fault>,
}

/// The load and faults below which a run is inconclusive.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RequiredCoverage {
    /// Successful operations per second, averaged over the run.
    pub min_rate: u32,
    pub min_leader_faults: usize,
}

impl Default for RequiredCoverage {
    fn default() -> Self {
        Self { min_rate: 10, min_leader_faults: 1 }
    }
}

/// Why a scenario cannot be used.
#[derive(Debug, Error)]
pub enum ScenarioError {
    #[error("this is neither a file nor a built-in scenario; the command `list` shows the names")]
    Unknown,
    #[error("{}", .0.kind)]
    Read(#[from] files::FileReadError),
    #[error(transparent)]
    Syntax(#[from] toml::de::Error),
    #[error("{field} must be from {} to {}, but is {value}", .range.start(), .range.end())]
    OutOfRange { field: &'static str, value: u64, range: RangeInclusive<u64> },
    #[error("cluster.zones must name a zone for each of the {nodes} nodes, but has {zones}")]
    ZoneCount { nodes: usize, zones: usize },
    #[error("the zone {0:?} must be in cluster.zones, cluster.standbys or cluster.arbiter")]
    UnknownZone(String),
    #[error("{0}")]
    Cluster(&'static str),
    #[error("the fault `{kind}` {rule}")]
    Fault { kind: &'static str, rule: &'static str },
    #[error("the fault `{kind}` targets n{}, but the cluster has {nodes} nodes", .index + 1)]
    UnknownNode { kind: &'static str, index: usize, nodes: usize },
    #[error("create_fails_with must be an error code in docs/reference/problems.md, but is {0:?}")]
    UnknownCode(String),
    #[error("a scenario must have a duration or a [[nemesis]], and each nemesis must have a fault")]
    Empty,
}

impl Scenario {
    /// Loads the built-in scenario with this name, or else the file with this path.
    pub fn load(name: &str) -> Result<Self, ScenarioError> {
        match builtin::find(name) {
            Some(text) => Self::parse(text),
            None if Path::new(name).exists() => Self::parse(&files::read_text(Path::new(name))?),
            None => Err(ScenarioError::Unknown),
        }
    }

    pub fn parse(text: &str) -> Result<Self, ScenarioError> {
        let scenario: Self = toml::from_str(text)?;
        scenario.validate()?;
        Ok(scenario)
    }

    pub fn duration(&self) -> Option<Duration> {
        self.duration.map(|span| Duration::from_millis(span.0))
    }

    /// All faults of the scenario, including nested ones.
    pub fn faults(&self) -> Vec<&Fault> {
        let mut faults: Vec<_> = self.nemeses.iter().flat_map(|it| &it.faults).collect();
        let mut next = 0;
        while let Some(&fault) = faults.get(next) {
            faults.extend(&fault.during);
            next += 1;
        }
        faults
    }

    /// Changes the number of nodes, and spreads them evenly over the scenario's zones.
    pub fn resize(&mut self, nodes: usize) -> Result<(), ScenarioError> {
        if nodes == self.cluster.nodes {
            return Ok(());
        }
        check_range("--nodes", nodes as u64, 1..=9)?;
        let mut zones = std::mem::take(&mut self.cluster.zones);
        zones.sort();
        zones.dedup();
        self.cluster.zones = zones.into_iter().cycle().take(nodes).collect();
        self.cluster.nodes = nodes;
        self.validate()?;
        // The scenario's expectations assume that a quorum survives the loss of a node or a zone.
        if !self.cluster.survives_zone_loss() {
            for fault in self.nemeses.iter_mut().flat_map(|nemesis| &mut nemesis.faults) {
                fault.expect.succeeds.clear();
                fault.expect.new_leader = false;
            }
        }
        Ok(())
    }

    fn validate(&self) -> Result<(), ScenarioError> {
        let WorkloadOptions { clients, rate, keys, write_percent, .. } = self.workload;
        self.cluster.validate()?;
        check_range("workload.clients", clients.into(), 1..=256)?;
        check_range("workload.rate", rate.into(), 1..=1_000_000)?;
        check_range("workload.keys", keys as u64, 1..=10_000)?;
        check_range("workload.write_percent", write_percent.into(), 0..=100)?;
        if let Some(duration) = self.duration() {
            check_range("duration in seconds", duration.as_secs(), 1..=MINUTES_MAX * 60)?;
        }
        if self.region_loss.is_some() && self.cluster.standbys.is_empty() {
            return Err(ScenarioError::Cluster(
                "cluster.standbys must be set to use [region_loss]",
            ));
        }
        if let Some(loss) = self.total_loss {
            check_range("workload.clients", clients.into(), BackupLoad::CLIENTS_MIN..=256)?;
            if loss.same_chain && loss.mixed_workload {
                return Err(ScenarioError::Cluster(
                    "[total_loss] must not have both `same_chain` and `mixed_workload`",
                ));
            }
            if self.region_loss.is_some() {
                return Err(ScenarioError::Cluster(
                    "a scenario must not have both [region_loss] and [total_loss]",
                ));
            }
        }
        if self.nemeses.iter().any(|nemesis| nemesis.faults.is_empty())
            || self.nemeses.is_empty() && self.duration.is_none() && self.total_loss.is_none()
        {
            return Err(ScenarioError::Empty);
        }
        self.faults().into_iter().try_for_each(|fault| self.validate_fault(fault))
    }

    fn validate_fault(&self, fault: &Fault) -> Result<(), ScenarioError> {
        if let FaultKind::PacketLoss { percent } = fault.kind {
            check_range("percent", percent.into(), 1..=90)?;
        }
        let kind = fault.kind.name();
        let expect = &fault.expect;
        let nodes = self.cluster.members();
        for target in fault.peers.iter().chain([&fault.target]) {
            if let Target::Node(index) = *target
                && index >= nodes
            {
                return Err(ScenarioError::UnknownNode { kind, index, nodes });
            }
            if let Target::NamedZone(zone) = target {
                self.cluster.check_zone(zone)?;
            }
        }
        if let Some(code) = &expect.create_fails_with
            && !Code::ALL.iter().any(|known| known.as_str() == code)
        {
            return Err(ScenarioError::UnknownCode(code.clone()));
        }
        let stops_cluster = fault.target == Target::All
            && matches!(
                fault.kind,
                FaultKind::Kill { .. } | FaultKind::Pause {} | FaultKind::PowerLoss {}
            );
        let waits = expect.sends_requests() || expect.new_leader || expect.exits == Some(true);
        let rule = if fault.kind.needs_softhsm() && self.cluster.hsm != Hsm::SoftHsm {
            "needs hsm = \"softhsm\" in [cluster]"
        } else if fault.kind.category() == FaultCategory::Bucket
            && (self.total_loss.is_none() || fault.target != Target::All)
        {
            "needs [total_loss] and target = \"all\", because all nodes share the bucket"
        } else if fault.kind.needs_signing_token()
            && (self.total_loss.is_some()
                || self.faults().iter().any(|other| matches!(other.kind, FaultKind::Upgrade {})))
        {
            "must not be combined with [total_loss] or `upgrade`"
        } else if matches!(fault.kind, FaultKind::Upgrade {})
            && self
                .total_loss
                .is_some_and(|loss| !loss.mixed_workload || fault.target != Target::All)
        {
            "needs `mixed_workload = true` and target = \"all\" if the scenario has [total_loss]"
        } else if fault.kind.destroys_data() && !fault.target.is_single_node() {
            "must target a single node, because it destroys that node's data"
        } else if fault.peers.is_some() && fault.kind.category() != FaultCategory::Network {
            "must not set `peers`, which applies only to network faults"
        } else if matches!(fault.kind, FaultKind::CpuQuota { percent } if percent < 5) {
            "must have a `percent` of at least 5"
        } else if expect.no_election && expect.new_leader {
            "must not expect both `no_election` and `new_leader`"
        } else if expect.arbiter_leads && self.cluster.arbiter.is_none() {
            "needs cluster.arbiter to use `expect.arbiter_leads`"
        } else if expect.leader_returns && self.cluster.preferred_zone.is_none() {
            "needs cluster.preferred_zone to use `expect.leader_returns`"
        } else if fault.during.iter().any(|nested| nested.alone) {
            "must not set `alone` on the faults in `during`"
        } else if expect.latency.is_some() && !expect.sends_requests() {
            "must have `expect.succeeds` or `expect.create_fails_with` to use `expect.latency`"
        } else if expect.within.is_some() && !waits {
            "must expect a request's result, a new leader or an exit to use `expect.within`"
        } else if expect.detected && !matches!(fault.kind, FaultKind::Corruption { .. }) {
            "must not set `expect.detected`, which applies only to `corruption`"
        } else if stops_cluster && expect.sends_requests() {
            "must not expect responses, because it stops all nodes"
        } else if fault.target == Target::All
            && (expect.new_leader || !expect.peer_counters.is_empty())
        {
            "must not expect a reaction of other nodes, because it targets all nodes"
        } else {
            return Ok(());
        };
        Err(ScenarioError::Fault { kind, rule })
    }
}

fn check_range(
    field: &'static str,
    value: u64,
    range: RangeInclusive<u64>,
) -> Result<(), ScenarioError> {
    if range.contains(&value) {
        Ok(())
    } else {
        Err(ScenarioError::OutOfRange { field, value, range })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_reported_with_its_cause() {
        let fault = |fields| format!("[[nemesis]]\nfaults = [{{ {fields} }}]");
        for (text, expected) in [
            (String::new(), "must have a duration"),
            ("durration = '1s'".into(), "unknown field `durration`"),
            ("duration = '2d'".into(), "from 1 to 86400"),
            ("cluster.nodes = 10".into(), "cluster.nodes must be from 1 to 9, but is 10"),
            ("cluster.zones = ['a']".into(), "each of the 3 nodes"),
            ("workload.rate = 0".into(), "workload.rate must be from 1"),
            ("cluster.arbiter = 'c'".into(), "each of the 3 nodes"),
            ("cluster = { nodes = 9, standbys = ['b'] }".into(), "from 1 to 9, but is 10"),
            ("cluster.preferred_zone = 'a'".into(), "one of cluster.zones"),
            ("cluster.links = [{ between = ['a', 'b'], round_trip = '1s' }]".into(), "zone \"a\""),
            ("cluster.links = [{ between = [], round_trip = '1s' }]".into(), "two zones"),
            ("cluster = { nodes = 1, zones = ['a'], arbiter = 'c', hsm = 'softhsm' }".into(), "P5"),
            ("region_loss.lag = '1s'".into(), "cluster.standbys must be set"),
            ("total_loss.after = '1s'\nworkload.clients = 2".into(), "from 6 to 256"),
            ("[total_loss]\nafter = '1s'\nsame_chain = true\nmixed_workload = true".into(), "both"),
            (fault("kind = 'full_bucket', target = 'all'"), "needs [total_loss]"),
            (format!("total_loss.after = '1s'\n{}", fault("kind = 'upgrade'")), "mixed_workload"),
            (fault("kind = 'resets', peers = 'zone:x'"), "zone \"x\""),
            (fault("kind = 'kill', peers = 'n1'"), "only to network faults"),
            (fault("kind = 'kill', expect.arbiter_leads = true"), "needs cluster.arbiter"),
            (fault("kind = 'kill', expect.leader_returns = true"), "needs cluster.preferred"),
            (fault("kind = 'explode'"), "expected one of `kill`"),
            (fault("kind = 'pause', percent = 3"), "unknown field `percent`"),
            (fault("kind = 'pause', duration = '3s..1s'"), "shorter one first"),
            (fault("kind = 'pause', duration = '9y'"), "at most 24h"),
            (fault("kind = 'pause', target = 'n4'"), "targets n4, but the cluster has 3"),
            (fault("kind = 'pause', durration = '1s'"), "`durration`, expected `target`"),
            (fault("kind = 'kill', durration = '1s'"), "`during_startup`, or one of `target`"),
            (fault("kind = 'pause', duration = 2"), "in quotes, such as"),
            (fault("kind = 'kill', expect.create_fails_with = 'no_leeder'"), "an error code"),
            (fault("kind = 'kill', expect.latency = '1s'"), "to use `expect.latency`"),
            (fault("kind = 'kill', expect.within = '1s'"), "to use `expect.within`"),
            (fault("kind = 'kill', expect.detected = true"), "only to `corruption`"),
            (fault("kind = 'kill', target = 'all', expect.succeeds = ['create']"), "stops all"),
            (fault("kind = 'resets', target = 'all', expect.new_leader = true"), "targets all"),
            (fault("kind = 'pause', target = 'n0'"), "target must be"),
            (fault("kind = 'packet_loss', percent = 100"), "from 1 to 90"),
            (fault("kind = 'kill', during = [{ kind = 'hsm_outage' }]"), "softhsm"),
            (fault("kind = 'signing_token_outage', during = [{ kind = 'upgrade' }]"), "combined"),
            (fault("kind = 'disk_loss', target = 'all'"), "single node"),
        ] {
            let error = Scenario::parse(&text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_file_saved_on_windows_loads() {
        let text = "\u{feff}description = 'é'\r\nduration = '5s'\r\n";
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes().to_vec(), utf16] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(Scenario::load(file.path().to_str().unwrap()).unwrap().description, "é");
        }
    }

    #[test]
    fn resizing_spreads_nodes_over_the_zones() {
        let mut scenario = Scenario::load("zone-loss").unwrap();
        scenario.resize(7).unwrap();
        assert_eq!(scenario.cluster.zones.concat(), "abcabca");
    }
}
