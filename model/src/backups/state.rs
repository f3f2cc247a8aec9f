//! The records of a backup and of a restore drill.

use std::collections::BTreeSet;

use model_types::{ClusterId, KitId, NodeId, Time};
use serde::{Deserialize, Serialize};

use super::change::RecordDrill;

/// A copy of the state that has left the nodes' data directories.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct BackupRecord {
    /// Distinguishes backups with the same index.
    pub id: [u8; 16],
    pub kind: BackupKind,
    pub cluster: ClusterId,
    /// The last Raft log index that the backup includes.
    pub index: u64,
    pub at: Time,
    /// The node that made or found the backup.
    pub node: NodeId,
    /// Stored here because a restore deletes the members' records.
    pub node_name: String,
    /// For a download, this is the name that the caller gave.
    pub file: Option<String>,
    /// `None` if the backup was found later, because a node cannot decrypt it.
    pub contents: Option<BackupContents>,
}

/// How the cluster knows of a backup. Variant indexes are stored, so add new variants at the end.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum BackupKind {
    Scheduled,
    /// A download that is running or was interrupted. It may contain any key, but cannot be restored.
    StartedDownload,
    Download,
    /// A cluster was restored from this backup. The record has the time of the restore.
    Restored,
}

/// What a node saw in a backup before encrypting it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct BackupContents {
    /// The digest that `backup verify` prints.
    pub state_digest: String,
    /// The recovery kits that can each recover every KEK that a restore needs.
    pub kits: Vec<KitId>,
}

/// A restore drill, as its operator reported it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Drill {
    pub at: Time,
    pub result: RecordDrill,
}

/// Where a node stores its backups, and which keys open them.
#[derive(Clone, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct BackupTarget {
    /// A folder, or `s3://BUCKET/PREFIX`.
    pub destination: String,
    /// The bucket's server, if one is configured.
    pub endpoint: Option<String>,
    /// The short forms of the public keys.
    pub recipients: BTreeSet<String>,
}

/// A drill of the backups that the nodes store.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct TargetDrill {
    pub drill: Drill,
    pub target: BackupTarget,
}

impl BackupTarget {
    /// Whether every recipient is a hybrid post-quantum key.
    pub fn is_hybrid(&self) -> bool {
        self.recipients.iter().all(|recipient| recipient.starts_with("age1pq1"))
    }
}

impl BackupRecord {
    pub fn is_complete(&self) -> bool {
        self.kind != BackupKind::StartedDownload
    }

    /// Orders backups by the age of their state, and then by how much is known about them.
    pub fn recency(&self) -> (u64, bool, Time) {
        (self.index, self.contents.is_some(), self.at)
    }
}

impl BackupKind {
    /// The kind's name in audit records and destruction certificates.
    pub fn audit_name(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::StartedDownload => "started_download",
            Self::Download => "download",
            Self::Restored => "restored",
        }
    }
}
