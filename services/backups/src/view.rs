//! Combines the members' reports into the cluster's backup status.

use backup_store::messages::{BackupStatus, BackupView, ChainStatus, ContinuousView};
use model::BackupProgress;
use model_types::{NodeId, Span, Time};

pub(crate) fn backup_view(statuses: &[(NodeId, BackupStatus)]) -> BackupView {
    let last = statuses.iter().filter_map(|(node, status)| Some((*node, status.last?)));
    let last = last.max_by_key(|(_, last)| *last);
    let failed = statuses.iter().filter_map(|(node, status)| {
        let (at, reason) = status.failed.as_ref()?;
        (last.is_none_or(|(_, last)| last.at < *at)).then_some((*at, *node, reason))
    });
    BackupView {
        last,
        running: statuses.iter().find(|(_, status)| status.running).map(|(node, _)| *node),
        failed: failed.max().map(|(_, node, reason)| (node, reason.clone())),
        continuous: None,
        foreign_backups: Vec::new(),
        has_audit_archive: false,
        targets: Vec::new(),
    }
}

pub(crate) fn continuous_view(
    progress: &BackupProgress,
    statuses: &[(NodeId, ChainStatus)],
    now: Time,
) -> ContinuousView {
    let mut configured = statuses.iter().filter(|(_, status)| status.is_continuous);
    let any = configured.clone().next();
    let start_failure = configured.clone().filter_map(|(_, status)| status.start_failure.as_ref());
    let start_failure = start_failure.max().filter(|(at, _)| Some(*at) > progress.complete_at);
    let start_failure = start_failure.map(|(_, reason)| reason.clone());
    let head = progress.head;
    let writer = configured.find(|(node, _)| head.is_some_and(|head| head.writer == *node));
    let failure = match head.zip(writer) {
        Some((head, (_, status))) => {
            status.failure_of(&head).map(|failure| start_failure.unwrap_or(failure.reason.clone()))
        }
        None if any.is_none() => {
            Some("`backup_before_use` is on, but no node is configured to write increments".into())
        }
        None => start_failure.or(head.map(|_| "the node that wrote increments is gone".into())),
    };
    let status = writer.or(any).map(|(_, status)| status);
    ContinuousView {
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

/// Returns the age of the oldest change that must be stored. It is zero only if there is none.
pub(crate) fn lag(progress: &BackupProgress, now: Time) -> Span {
    Span(progress.behind_since.map_or(0, |since| now.0.saturating_sub(since.0).max(1)))
}
