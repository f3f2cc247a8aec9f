//! Combines the replicated state and the members' reports into the cluster's backup status.

use std::collections::BTreeMap;

use backup_store::BackupName;
use backup_store::messages::{
    BackupStatus, BackupView, ChainStatus, ContinuousView, DestinationStatus,
};
use model::BackupRecord;
use model_types::{NodeId, Span};

use crate::recorder::file_of;
use crate::step::BackupState;

pub(crate) const NO_KIT: &str = "it is stored, but no recovery kit opens it. Run `strongroom recovery-kit \
                                 create` and then `strongroom backup now`, or set `without_kit = true` in [backup]";

/// `recorded` is the newest scheduled backup in the state. It names the node that wrote the backup,
/// and is known even while that node is down.
pub(crate) fn backup_view(
    state: &BackupState,
    recorded: Option<&BackupRecord>,
    statuses: &[(NodeId, BackupStatus)],
    chains: Vec<(NodeId, ChainStatus)>,
    destinations: &[(NodeId, DestinationStatus)],
    lag: Span,
) -> BackupView {
    let listed = statuses.iter().filter_map(|(node, status)| Some((*node, status.last?)));
    let mut known: Vec<_> = listed.collect();
    if let Some(recorded) = recorded {
        let mut file = file_of(recorded);
        let listings = known.extract_if(.., |(_, listed)| listed.index == file.index);
        file.bytes = listings.map(|(_, listed)| listed.bytes).max().unwrap_or(0);
        known.push((recorded.node, file));
    }
    let newest = state.newest(known.iter().map(|(_, backup)| *backup));
    let last = known.into_iter().find(|(_, backup)| Some(*backup) == newest);
    let failed = statuses.iter().filter_map(|(node, status)| {
        let (at, reason) = status.failed.as_ref()?;
        newest.is_none_or(|newest| newest.at <= *at).then_some((*at, *node, reason))
    });
    let is_continuous =
        state.progress.is_some() && chains.iter().any(|(_, status)| status.is_continuous);
    let continuous =
        (is_continuous || state.backup_before_use).then(|| continuous_view(state, &chains, lag));
    let foreign = chains.into_iter().filter(|(_, status)| status.foreign_count > 0);
    let mut targets = BTreeMap::<_, Vec<_>>::new();
    for (node, status) in destinations {
        if let Some(target) = &status.target {
            targets.entry(target.clone()).or_default().push(*node);
        }
    }
    BackupView {
        last,
        file: newest.map(|file| BackupName::new(state.lineage, file.at, file.index).to_string()),
        running: statuses.iter().find(|(_, status)| status.running).map(|(node, _)| *node),
        failed: failed.max().map(|(_, node, reason)| (node, reason.clone())),
        continuous,
        has_audit_archive: destinations.iter().any(|(_, status)| status.has_audit_archive),
        targets: targets.into_iter().collect(),
        foreign_backups: foreign
            .map(|(node, status)| (node, status.foreign_count, status.foreign_names))
            .collect(),
    }
}

fn continuous_view(
    state: &BackupState,
    statuses: &[(NodeId, ChainStatus)],
    lag: Span,
) -> ContinuousView {
    let progress = state.progress.clone().unwrap_or_default();
    let mut configured = statuses.iter().filter(|(_, status)| status.is_continuous);
    let any = configured.clone().next();
    let start_failure = configured.clone().filter_map(|(_, status)| status.start_failure.as_ref());
    let start_failure = start_failure.max().filter(|(at, _)| Some(*at) >= progress.complete_at);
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
    let unconfirmed = state.chain.as_ref().filter(|chain| !chain.is_confirmed).map(|_| {
        "the folder has none of the earlier backups, so nothing in it counts as backed up".into()
    });
    let status = writer.or(any).map(|(_, status)| status);
    ContinuousView {
        index: progress.through,
        complete_at: progress.complete_at,
        lag,
        is_recoverable: head.is_some_and(|head| head.is_recoverable),
        writer: head.map(|head| head.writer),
        destination: status.and_then(|status| status.destination.clone()),
        is_bucket: status.is_some_and(|status| status.is_bucket),
        increments: head.map_or(0, |head| head.increments),
        failure: failure.or(unconfirmed),
    }
}
