//! Warnings about non-fatal problems on this node that an operator should fix.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use telemetry::Label;

use crate::lock::lock;
use crate::metrics::WARNINGS;

/// The setting or subsystem that a warning concerns.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum WarningKind {
    /// A problem with the audit log's disk space or checkpoints.
    Audit,
    /// Archiving the audit log to the backup folder failed.
    BackupAudit,
    BackupBucket,
    BackupFolder,
    /// Clock skew. The leader raises this warning on behalf of all members.
    Clock,
    /// This node has stopped voting and acknowledging Raft entries, because a message from another
    /// member suggests that this node has lost votes or entries.
    Fenced,
    /// This node's token has returned a wrong result.
    HsmMismatch,
    /// This leader cannot continue a KEK rotation, because of a mismatch.
    KekRewrap,
    /// This node's token and another have disagreed, and no third one has shown which is wrong.
    KekDispute,
    /// This node's copy of a KEK did not unwrap.
    KekShare,
    LogFile,
    /// This node's TLS certificate lacks some of its host names.
    Names,
    /// This cluster may have taken the place of a lost one, or an empty one could take its place.
    NewCluster,
    /// The process's limit on open files is too low.
    OpenFiles,
    /// A problem with this node's advertised peer address.
    PeerAddress,
    /// The Raft heartbeat and election timeouts are too short for the network.
    Raft,
    /// A file that this node needs to start is missing or no longer valid.
    Restart,
    /// A sealed node could not unseal or reseal its PIN.
    Seal,
    /// The credential of this node's seal will end, or cannot be renewed.
    SealCredential,
    /// This node cannot use a signing token, or no node has one that a linked key needs.
    SigningTokens,
    /// The data directory's disk takes long for each sync.
    SlowDisk,
    /// This node's state differs from another member's.
    StateDigest,
    Tls,
    /// This node does not serve, because the cluster has not migrated from an older release.
    Upgrade,
}

impl Label for WarningKind {
    const NAME: &'static str = "setting";

    fn all() -> impl Iterator<Item = Self> {
        [
            Self::Audit,
            Self::BackupAudit,
            Self::BackupBucket,
            Self::BackupFolder,
            Self::Clock,
            Self::Fenced,
            Self::HsmMismatch,
            Self::KekRewrap,
            Self::KekDispute,
            Self::KekShare,
            Self::LogFile,
            Self::Names,
            Self::NewCluster,
            Self::OpenFiles,
            Self::PeerAddress,
            Self::Raft,
            Self::Restart,
            Self::Seal,
            Self::SealCredential,
            Self::SigningTokens,
            Self::SlowDisk,
            Self::StateDigest,
            Self::Tls,
            Self::Upgrade,
        ]
        .into_iter()
    }

    fn word(self) -> &'static str {
        match self {
            Self::Audit => "audit",
            Self::BackupAudit => "backup.audit",
            Self::BackupBucket => "backup.s3",
            Self::BackupFolder => "backup.folder",
            Self::Clock => "clock",
            Self::Fenced => "doubt",
            Self::HsmMismatch => "hsm.mismatch",
            Self::KekRewrap => "kek.rewrap",
            Self::KekDispute => "kek.dispute",
            Self::KekShare => "kek.share",
            Self::LogFile => "log.file",
            Self::Names => "api.names",
            Self::NewCluster => "bootstrap.new_cluster",
            Self::OpenFiles => "nofile",
            Self::PeerAddress => "peers.advertise",
            Self::Raft => "raft",
            Self::Restart => "restart",
            Self::Seal => "hsm.seal",
            Self::SealCredential => "hsm.seal.credential",
            Self::SigningTokens => "signing_tokens",
            Self::SlowDisk => "storage.sync",
            Self::StateDigest => "state.digest",
            Self::Tls => "tls",
            Self::Upgrade => "upgrade",
        }
    }
}

/// The node's active warnings, at most one of each kind. Clones share state.
#[derive(Clone, Debug)]
pub struct Warnings(Arc<Mutex<BTreeMap<&'static str, String>>>);

impl Default for Warnings {
    /// Starts with no warnings, and sets every warning metric to zero so that it is exported from
    /// the start.
    fn default() -> Self {
        WarningKind::all().for_each(|setting| WARNINGS[setting].set(false));
        Self(Arc::default())
    }
}

impl Warnings {
    /// Raises or clears a warning based on the result of a check. Only changes are logged.
    pub fn report<E: Display>(&self, kind: WarningKind, result: Result<(), E>) {
        let mut all = lock(&self.0);
        let setting = kind.word();
        let before = all.get(setting);
        match result.map_err(|why| why.to_string()) {
            Err(why) if before != Some(&why) => {
                tracing::warn!(setting, %why, "a setting does not work");
                WARNINGS[kind].set(true);
                all.insert(setting, why);
            }
            Ok(()) if before.is_some() => {
                tracing::info!(setting, "a setting works again");
                WARNINGS[kind].set(false);
                all.remove(setting);
            }
            Ok(()) | Err(_) => {}
        }
    }

    pub fn get(&self, kind: WarningKind) -> Option<String> {
        lock(&self.0).get(kind.word()).cloned()
    }

    /// Formats each active warning as one line.
    pub fn lines(&self) -> Vec<String> {
        lock(&self.0).iter().map(|(setting, reason)| format!("`{setting}`: {reason}")).collect()
    }
}

/// Whether a member with these [`Warnings::lines`] could start again.
pub(crate) fn could_restart(lines: &[String]) -> bool {
    let prefixes =
        [WarningKind::Restart, WarningKind::Seal].map(|kind| format!("`{}`:", kind.word()));
    !lines.iter().any(|line| prefixes.iter().any(|prefix| line.starts_with(prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_is_replaced_and_then_cleared() {
        let warnings = Warnings::default();
        warnings.report(WarningKind::LogFile, Ok::<_, &str>(()));
        warnings.report(WarningKind::BackupFolder, Err("it is not there"));
        warnings.report(WarningKind::BackupFolder, Err("it is a file"));
        assert_eq!(warnings.lines(), ["`backup.folder`: it is a file"]);
        assert!(telemetry::text().contains("strongroom_warnings{setting=\"backup.folder\"} 1"));
        warnings.report(WarningKind::BackupFolder, Ok::<_, &str>(()));
        assert!(warnings.lines().is_empty());
        assert!(telemetry::text().contains("strongroom_warnings{setting=\"backup.folder\"} 0"));
    }
}
