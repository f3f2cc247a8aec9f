//! The faults that a scenario can name. `chaos-tests/README.md` describes them for users.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use wire::Span;

use super::TimeRange;
use super::target::Target;
use crate::bad_disk::DiskFault;
use crate::report::FaultCategory;

/// One entry in a nemesis's list of faults.
#[derive(Clone, Debug, Deserialize)]
pub struct Fault {
    #[serde(default)]
    pub target: Target,
    /// Limits a network fault to the links between the targets and these nodes.
    pub peers: Option<Target>,
    #[serde(default)]
    pub duration: TimeRange,
    /// Whether the other nemeses pause for this fault.
    #[serde(default)]
    pub alone: bool,
    /// Faults to run on other nodes, one after another, while this one is active.
    #[serde(default)]
    pub during: Vec<Self>,
    #[serde(default)]
    pub expect: Expectations,
    #[serde(flatten, deserialize_with = "deserialize_kind")]
    pub kind: FaultKind,
}

/// serde's error for a misspelled field lists only the options of the fault's kind. This adds the
/// fields that all faults have.
fn deserialize_kind<'de, D: Deserializer<'de>>(deserializer: D) -> Result<FaultKind, D::Error> {
    const COMMON: &str = "`target`, `peers`, `duration`, `alone`, `during` or `expect`";
    FaultKind::deserialize(deserializer).map_err(|error| {
        let message = error.to_string();
        if !message.starts_with("unknown field") {
            return error;
        }
        D::Error::custom(match message.trim_end().strip_suffix("there are no fields") {
            Some(start) => format!("{start}expected {COMMON}"),
            None => format!("{}, or one of {COMMON}", message.trim_end()),
        })
    })
}

/// What a fault does. Variants without options have braces, because serde would otherwise ignore
/// misspelled fields.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum FaultKind {
    Kill {
        /// Whether to kill the node again while it starts.
        #[serde(default)]
        during_startup: bool,
    },
    Pause {},
    Partition {
        #[serde(default)]
        shape: PartitionShape,
    },
    Delay {
        round_trip: Span,
    },
    PacketLoss {
        percent: u8,
    },
    Resets {},
    PowerLoss {},
    FullDisk {
        free_mib: u32,
    },
    SlowDisk {
        #[serde(default = "default_sync_delay")]
        delay: Span,
    },
    CpuQuota {
        percent: u8,
    },
    GreedyTenant {},
    DiskError {
        error: DiskFault,
        files: DataFiles,
    },
    Corruption {
        damage: Damage,
        files: DataFiles,
        /// Whether the node starts while partitioned, so that it cannot consult its peers at first.
        #[serde(default)]
        start_isolated: bool,
    },
    DiskLoss {},
    ClockJump {
        seconds: i32,
    },
    HsmOutage {},
    SlowHsm {
        delay: Span,
    },
    WrongHsmResults {
        frequency: Frequency,
    },
    HsmLoss {},
    SigningTokenOutage {},
    SlowBucket {
        delay: Span,
    },
    FullBucket {},
    BucketOutage {},
    Restart {},
    TransferLeader {},
    RemoveNode {},
    RotateKek {},
    Snapshot {},
    Upgrade {},
}

fn default_sync_delay() -> Span {
    Span(50)
}

/// Which messages a partition blocks.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "snake_case")]
pub enum PartitionShape {
    /// Nothing passes between the targets and the other nodes, and connections stay open.
    #[default]
    Isolate,
    /// Connections between the targets and the other nodes are closed.
    Disconnect,
    /// Like `Isolate`, but one other node still reaches both sides.
    Bridge,
    /// The other nodes reach only the targets, and not each other.
    Hub,
    /// The targets can send, but receive nothing.
    Inbound,
    /// The targets receive, but cannot send.
    Outbound,
}

/// A group of files in a node's replica directory.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "snake_case")]
pub enum DataFiles {
    Log,
    State,
    Snapshots,
    StateAndSnapshots,
    Audit,
    All,
}

impl DataFiles {
    /// The names of the subdirectories that hold the files.
    pub fn folders(self) -> &'static [&'static str] {
        match self {
            Self::Log => &["log"],
            Self::State => &["state"],
            Self::Snapshots => &["snapshots"],
            Self::StateAndSnapshots => &["state", "snapshots"],
            Self::Audit => &["audit"],
            Self::All => &["log", "state", "snapshots", "audit"],
        }
    }
}

/// How files are corrupted.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "snake_case")]
pub enum Damage {
    BitFlips,
    /// The start of each file is overwritten with random bytes.
    Overwrite,
    Truncate,
    Delete,
    /// The files are replaced with an older copy.
    Rollback,
}

/// How often an HSM returns a wrong result.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "snake_case")]
pub enum Frequency {
    /// Up to two results of any kind are wrong each second.
    Occasional,
    /// Every result of an encryption or a decryption is wrong.
    Always,
}

/// How the cluster must react to one fault. The fault lasts until the reactions have been seen.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent key of a scenario file")]
pub struct Expectations {
    /// Whether the targets must exit by themselves, or must not.
    pub exits: Option<bool>,
    /// Whether the target must notice a corruption, because it certainly hits data in use.
    pub detected: bool,
    /// Whether a node other than the targets must become leader.
    pub new_leader: bool,
    /// Whether the Raft term must stay the same.
    pub no_election: bool,
    /// Whether the fault counts only if it makes the arbiter lead.
    pub arbiter_leads: bool,
    /// Whether the leadership must return to the preferred zone after the fault is healed.
    pub leader_returns: bool,
    /// The error code with which creating a key must fail.
    pub create_fails_with: Option<String>,
    /// Requests that must succeed through every node that the fault does not affect.
    pub succeeds: Vec<Probe>,
    /// The time limit for each reaction.
    pub within: Option<Span>,
    /// The time limit for the single request that gets the expected response.
    pub latency: Option<Span>,
    /// Texts that each target must have logged by the time that it has recovered.
    pub log: Vec<String>,
    /// Counters that must have increased on another node by the time that the target has recovered.
    pub peer_counters: Vec<String>,
}

impl Expectations {
    /// Whether the tool must send requests of its own during the fault.
    pub fn sends_requests(&self) -> bool {
        !self.succeeds.is_empty() || self.create_fails_with.is_some()
    }
}

/// A request that tests whether the cluster is available during a fault.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd)]
#[serde(rename_all = "snake_case")]
pub enum Probe {
    Decrypt,
    Describe,
    Create,
    /// Disables a key, and then tries to use it through every node, including the targets.
    Disable,
}

impl FaultKind {
    /// The value of `kind` in a scenario file.
    pub fn name(self) -> &'static str {
        self.name_and_category().0
    }

    pub fn category(self) -> FaultCategory {
        self.name_and_category().1
    }

    fn name_and_category(self) -> (&'static str, FaultCategory) {
        use FaultCategory::{Bucket, Clock, Disk, Hsm, Maintenance, Network, Process};
        match self {
            Self::Kill { .. } => ("kill", Process),
            Self::Pause {} => ("pause", Process),
            Self::Partition { .. } => ("partition", Network),
            Self::Delay { .. } => ("delay", Network),
            Self::PacketLoss { .. } => ("packet_loss", Network),
            Self::Resets {} => ("resets", Network),
            Self::PowerLoss {} => ("power_loss", Disk),
            Self::FullDisk { .. } => ("full_disk", Disk),
            Self::SlowDisk { .. } => ("slow_disk", Disk),
            Self::CpuQuota { .. } => ("cpu_quota", Process),
            Self::GreedyTenant {} => ("greedy_tenant", Process),
            Self::DiskError { .. } => ("disk_error", Disk),
            Self::Corruption { .. } => ("corruption", Disk),
            Self::DiskLoss {} => ("disk_loss", Disk),
            Self::ClockJump { .. } => ("clock_jump", Clock),
            Self::HsmOutage {} => ("hsm_outage", Hsm),
            Self::SlowHsm { .. } => ("slow_hsm", Hsm),
            Self::WrongHsmResults { .. } => ("wrong_hsm_results", Hsm),
            Self::HsmLoss {} => ("hsm_loss", Hsm),
            Self::SigningTokenOutage {} => ("signing_token_outage", Hsm),
            Self::SlowBucket { .. } => ("slow_bucket", Bucket),
            Self::FullBucket {} => ("full_bucket", Bucket),
            Self::BucketOutage {} => ("bucket_outage", Bucket),
            Self::Restart {} => ("restart", Maintenance),
            Self::TransferLeader {} => ("transfer_leader", Maintenance),
            Self::RemoveNode {} => ("remove_node", Maintenance),
            Self::RotateKek {} => ("rotate_kek", Maintenance),
            Self::Snapshot {} => ("snapshot", Maintenance),
            Self::Upgrade {} => ("upgrade", Maintenance),
        }
    }

    /// A short phrase with the fault's name and options, for the report and the terminal.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other faults have no options")]
    pub fn description(self) -> String {
        let name = self
            .name()
            .replace('_', " ")
            .replace("hsm", "HSM")
            .replace("kek", "KEK")
            .replace("cpu", "CPU");
        let options = match self {
            Self::Kill { during_startup: true } => "again during startup".into(),
            Self::Partition { shape } => words(shape),
            Self::Delay { round_trip: delay }
            | Self::SlowDisk { delay }
            | Self::SlowHsm { delay }
            | Self::SlowBucket { delay } => delay.to_string(),
            Self::PacketLoss { percent } | Self::CpuQuota { percent } => format!("{percent}%"),
            Self::FullDisk { free_mib } => format!("{free_mib} MiB free"),
            Self::DiskError { error, files } => format!("{}: {}", words(files), words(error)),
            Self::Corruption { damage, files, .. } => {
                format!("{}: {}", words(files), words(damage))
            }
            Self::WrongHsmResults { frequency } => words(frequency),
            Self::ClockJump { seconds } => format!("{seconds:+} s"),
            _ => return name,
        };
        format!("{name} ({options})")
    }

    /// Whether the target may lose all its data, and must then join the cluster again.
    pub fn destroys_data(self) -> bool {
        matches!(
            self,
            Self::Corruption { .. } | Self::DiskLoss {} | Self::HsmLoss {} | Self::RemoveNode {}
        )
    }

    /// Whether the fault may make its target the leader, or join it again as a voter.
    pub fn needs_ordinary_voter(self) -> bool {
        self.destroys_data() || matches!(self, Self::TransferLeader {})
    }

    /// The size of the smallest cluster in which the fault makes sense.
    pub fn nodes_min(self) -> usize {
        if self.destroys_data()
            || matches!(
                self,
                Self::Partition { shape: PartitionShape::Bridge | PartitionShape::Hub }
            )
        {
            3
        } else if self.category() == FaultCategory::Network
            || matches!(self, Self::TransferLeader {})
        {
            2
        } else {
            1
        }
    }

    /// What the user must provide before the fault can run.
    pub fn requirement(self) -> Option<&'static str> {
        if self.needs_loop_device() || matches!(self, Self::CpuQuota { .. }) {
            Some("root")
        } else if self.needs_softhsm() {
            Some("SoftHSM 2")
        } else if self.needs_signing_token() {
            Some("SoftHSM 2 and OpenSC")
        } else {
            matches!(self, Self::Upgrade {}).then_some("an earlier release")
        }
    }

    /// Whether the nodes must keep their KEKs in SoftHSM.
    pub fn needs_softhsm(self) -> bool {
        self.category() == FaultCategory::Hsm && !self.needs_signing_token()
    }

    /// Whether the nodes must share a signing token, whose keys the workload links.
    pub fn needs_signing_token(self) -> bool {
        matches!(self, Self::SigningTokenOutage {})
    }

    /// Whether each node needs a file system of its own.
    pub fn needs_loop_device(self) -> bool {
        matches!(self, Self::PowerLoss {} | Self::FullDisk { .. })
    }

    /// Whether the fault relies on a library that `LD_PRELOAD` loads into the nodes.
    pub fn needs_preload(self) -> bool {
        self.category() == FaultCategory::Network
            || matches!(
                self,
                Self::SlowDisk { .. } | Self::DiskError { .. } | Self::ClockJump { .. }
            )
    }
}

/// Turns the name of an enum variant, such as `BitFlips`, into lowercase words.
fn words(variant: impl std::fmt::Debug) -> String {
    let mut text = String::new();
    for letter in format!("{variant:?}").chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push(' ');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text
}
