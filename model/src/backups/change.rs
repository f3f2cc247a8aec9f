//! Commands that record backups and restore drills.

use model_types::{ClusterId, KitId};
use serde::{Deserialize, Serialize};

use super::continuous::{ChainHead, ChainRecord, IncrementSecret};
use super::destination::DestinationReport;
use super::state::{BackupRecord, BackupTarget, Drill};
use crate::machine::changes;
use crate::machine::details::{Details, list, text};

changes! {
    /// A new record of a backup or a drill.
    BackupChange(change) {
        RecordBackup -> (), since 6, reserve false, text true, sensitive [];
        RecordDrill -> Drill, since 6, reserve false, text true, sensitive [];
        BeginContinuousBackup -> (), since 7, reserve false, text false, sensitive [];
        RecordBackupChain -> (), since 7, reserve false, text true, sensitive [];
        RecordBackupProgress -> (), since 7, reserve true, text false, sensitive [];
        RecordTargetDrill -> Drill, since 8, reserve false, text true, sensitive [];
        RecordBackupDestination -> (), since 8, reserve true, text true, sensitive [];
        RequestBackup -> (), since 8, reserve true, text false, sensitive [];
        RecordBackupSharing -> (), since 8, reserve true, text false, sensitive [];
    }
}

impl BackupChange {
    /// Whether a restore must include this change, unlike the records about backups.
    pub(super) fn is_setting(&self) -> bool {
        matches!(self, Self::RecordBackupSharing(_))
    }
}

/// The leader's report on the conditions under which an unset `backup_before_use` acts as on.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub enum RecordBackupSharing {
    /// They hold, and these voters have the destination.
    Shared(std::collections::BTreeSet<model_types::NodeId>),
    /// They no longer hold, for this reason.
    Ended(String),
}

/// Creates the cluster's secret for increments, unless it has one.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct BeginContinuousBackup(pub IncrementSecret);

/// Adds a chain's record. A node commits it before it writes the chain's first increment.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecordBackupChain(pub ChainRecord);

/// Reports that a chain is stored up to this head. The first report for a chain ends all older ones.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecordBackupProgress(pub ChainHead);

/// Stores what a node has found in its backup destination.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecordBackupDestination(pub DestinationReport);

/// Makes a full backup due.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RequestBackup {
    /// Confirms that the earlier backups were removed on purpose.
    pub is_new_folder: bool,
}

/// Adds a backup's record, or completes it. A command that adds no knowledge is rejected, so that
/// repeating it writes no second audit record.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecordBackup(pub BackupRecord);

/// Replaces the last drill's record. Earlier drills remain in the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RecordDrill {
    /// The cluster whose backup was restored.
    pub cluster: ClusterId,
    pub index: u64,
    pub state_digest: [u8; 32],
    pub kit: Option<KitId>,
    pub keys: u64,
    pub versions: u64,
    pub failed_versions: u64,
    pub failure: Option<String>,
}

/// Replaces the last drill's record, and that of the last drill of the nodes' own backups.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RecordTargetDrill {
    pub result: RecordDrill,
    pub target: BackupTarget,
}

impl RecordDrill {
    pub fn has_passed(&self) -> bool {
        self.failure.is_none() && self.failed_versions == 0
    }

    fn details(&self) -> Details {
        vec![
            ("result", text(if self.has_passed() { "passed" } else { "failed" })),
            ("cluster", text(self.cluster)),
            ("index", text(self.index)),
            ("state_digest", text(hex::encode(self.state_digest))),
            ("kit", self.kit.and_then(text)),
            ("keys", text(self.keys)),
            ("versions", text(self.versions)),
            ("failed_versions", text(self.failed_versions)),
            ("failure", self.failure.clone()),
        ]
    }
}

impl BackupChange {
    pub(crate) fn details(&self) -> Details {
        match self {
            Self::RecordBackup(change) => {
                let backup = &change.0;
                let contents = backup.contents.as_ref();
                vec![
                    ("backup", text(hex::encode(backup.id))),
                    ("kind", text(backup.kind.audit_name())),
                    ("cluster", text(backup.cluster)),
                    ("index", text(backup.index)),
                    ("made_at", text(backup.at.0)),
                    ("node", text(backup.node)),
                    ("name", text(&backup.node_name)),
                    ("file", backup.file.clone()),
                    ("state_digest", contents.and_then(|contents| text(&contents.state_digest))),
                    ("kits", contents.and_then(|contents| list(&contents.kits))),
                ]
            }
            Self::BeginContinuousBackup(_) | Self::RecordBackupProgress(_) => Vec::new(),
            Self::RecordBackupChain(change) => vec![
                ("index", text(change.0.base_index)),
                ("name", text(&change.0.node_name)),
                ("folder", text(&change.0.folder)),
            ],
            Self::RecordBackupDestination(change) => change.0.details(),
            Self::RequestBackup(request) => vec![("new_folder", text(request.is_new_folder))],
            Self::RecordBackupSharing(report) => match &**report {
                RecordBackupSharing::Shared(voters) => {
                    vec![("backup_before_use", text(true)), ("voters", list(voters))]
                }
                RecordBackupSharing::Ended(cause) => {
                    vec![("backup_before_use", text(false)), ("cause", text(cause))]
                }
            },
            Self::RecordDrill(drill) => drill.details(),
            Self::RecordTargetDrill(change) => {
                let mut details = change.result.details();
                details.push(("destination", text(&change.target.destination)));
                details.push(("recipients", list(&change.target.recipients)));
                details
            }
        }
    }
}
