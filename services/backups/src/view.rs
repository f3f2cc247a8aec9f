//! Combines the members' reports into the cluster's backup status.

use model::BackupProgress;
use model_types::{NodeId, Span, Time};
use serde::{Deserialize, Serialize};

use crate::protocol::{BackupStatus, ChainStatus, VerifiedBackup};

/// The status of scheduled backups across the cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct BackupView {
    pub last: Option<(NodeId, VerifiedBackup)>,
    pub running: Option<NodeId>,
    /// The most recent failure, unless a backup has succeeded since.
    pub failed: Option<(NodeId, String)>,
    /// `None` if increments are neither configured nor required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousView>,
    /// For each node whose folder has backups of a predecessor or successor of this cluster, their
    /// number and the first names. Retention never deletes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub foreign_backups: Vec<(NodeId, u64, Vec<String>)>,
}

/// How far the continuous backup is complete.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ContinuousView {
    /// The last log index that is stored.
    pub index: u64,
    /// The replicated clock at `index`, or `None` before the first chain.
    pub complete_at: Option<Time>,
    /// The age of the oldest change to keys or access that is not stored, or zero.
    pub lag: Span,
    /// Whether a registered recovery kit opens the newest stored state.
    pub is_recoverable: bool,
    pub writer: Option<NodeId>,
    /// The writer's folder or bucket, or `None` if no responding node can write increments.
    pub destination: Option<String>,
    pub is_bucket: bool,
    /// The number of increments in the current chain.
    pub increments: u64,
    pub failure: Option<String>,
}

impl BackupView {
    pub(super) fn new(statuses: &[(NodeId, BackupStatus)]) -> Self {
        let last = statuses.iter().filter_map(|(node, status)| Some((*node, status.last?)));
        let last = last.max_by_key(|(_, last)| *last);
        let failed = statuses.iter().filter_map(|(node, status)| {
            let (at, reason) = status.failed.as_ref()?;
            (last.is_none_or(|(_, last)| last.at < *at)).then_some((*at, *node, reason))
        });
        Self {
            last,
            running: statuses.iter().find(|(_, status)| status.running).map(|(node, _)| *node),
            failed: failed.max().map(|(_, node, reason)| (node, reason.clone())),
            continuous: None,
            foreign_backups: Vec::new(),
        }
    }
}

impl ContinuousView {
    pub(super) fn new(
        progress: &BackupProgress,
        statuses: &[(NodeId, ChainStatus)],
        now: Time,
    ) -> Self {
        let mut configured = statuses.iter().filter(|(_, status)| status.is_continuous);
        let any = configured.clone().next();
        let start_failure =
            configured.clone().filter_map(|(_, status)| status.start_failure.as_ref());
        let start_failure = start_failure.max().filter(|(at, _)| Some(*at) > progress.complete_at);
        let start_failure = start_failure.map(|(_, reason)| reason.clone());
        let head = progress.head;
        let writer = configured.find(|(node, _)| head.is_some_and(|head| head.writer == *node));
        let failure = match head.zip(writer) {
            Some((head, (_, status))) => status
                .failure_of(&head)
                .map(|failure| start_failure.unwrap_or(failure.reason.clone())),
            None if any.is_none() => Some(
                "`backup_before_use` is on, but no node is configured to write increments".into(),
            ),
            None => start_failure.or(head.map(|_| "the node that wrote increments is gone".into())),
        };
        let status = writer.or(any).map(|(_, status)| status);
        Self {
            index: progress.through,
            complete_at: progress.complete_at,
            lag: lag(progress, now),
            is_recoverable: head.is_some_and(|head| head.is_recoverable),
            writer: head.map(|head| head.writer),
            destination: status.and_then(|status| status.destination.clone()),
            is_bucket: status.is_some_and(|status| status.is_bucket),
            increments: head.map_or(0, |head| head.increments),
            failure,
        }
    }
}

/// Returns the age of the oldest change that must be stored. It is zero only if there is none.
pub(super) fn lag(progress: &BackupProgress, now: Time) -> Span {
    Span(progress.behind_since.map_or(0, |since| now.0.saturating_sub(since.0).max(1)))
}
