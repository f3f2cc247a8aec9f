//! Tracks whether a node's destination works, and which backups it holds.
//!
//! Any task's failure marks the destination as failing. The leader then gives the work to other
//! nodes, so this task keeps trying until the same kind of request succeeds.

use std::time::Duration;

use backup_store::messages::{ChainReport, DestinationState, VerifiedBackup};
use model::DestinationReport;
use tokio::time::Instant;

use super::timing::Backoff;
use super::{Action, BackupState, Event, Failure, Input, Inspection, MemberConfig, Output};

const FOLDER_INTERVAL: Duration = Duration::from_secs(2);
/// Requests to a bucket cost money.
const BUCKET_INTERVAL: Duration = Duration::from_mins(10);
/// How old a bucket's listing may be when someone asks for the status.
const REQUESTED_INTERVAL: Duration = Duration::from_mins(1);
/// Lets a failing writer retry first, which makes a probe unnecessary.
const PROBE_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent of each other")]
pub(crate) struct Monitor {
    /// The last listing, with the backups that this node has stored since, and when it began.
    listing: Option<(Inspection, Instant)>,
    failure: Option<DestinationFailure>,
    is_check_requested: bool,
    /// An upload that seemed to fail may appear at any time, with keys that a destruction
    /// certificate must account for.
    has_failed_upload: bool,
    /// Whether an upload has failed since the last listing.
    is_listing_outdated: bool,
    /// Whether the newest full backup has changed its size between two listings.
    is_newest_replaced: bool,
}

#[derive(Debug)]
struct DestinationFailure {
    reason: String,
    /// A listing does not show that writes work.
    is_write: bool,
    backoff: Backoff,
}

impl Monitor {
    pub(super) fn step(&mut self, input: Input<'_>, event: Option<&Event>) -> Action {
        let Input { now, config, .. } = input;
        if let Some(Event { result: Ok(Output::Inspected(inspection)), .. }) = event
            && let Some(report) = destination_report(config, inspection)
        {
            return Action::Report(ChainReport::Destination(report));
        }
        let records_found = self.listing.is_none() || self.has_failed_upload;
        let (action, due_at) = match (&self.failure, &self.listing) {
            (Some(failure), _) => {
                let inspect = Action::Inspect { records_found };
                let retry = if failure.is_write { Action::Probe } else { inspect };
                (retry, failure.backoff.retry_at + PROBE_DELAY)
            }
            (None, Some((_, listed_at))) if !self.is_listing_outdated => {
                let interval = match (config.is_folder, self.is_check_requested) {
                    (true, _) => FOLDER_INTERVAL,
                    (false, true) => REQUESTED_INTERVAL,
                    (false, false) => BUCKET_INTERVAL,
                };
                (Action::Inspect { records_found }, *listed_at + interval)
            }
            (None, _) => (Action::Inspect { records_found }, now),
        };
        if now >= due_at {
            self.is_listing_outdated &= matches!(action, Action::Probe);
            return action;
        }
        self.is_check_requested = false;
        Action::wait_until(due_at, now)
    }

    /// Learns from the action of any task.
    pub(super) fn observe(&mut self, input: Input<'_>, event: &Event) {
        let is_write = match event.action {
            Action::Probe | Action::StoreBackup { .. } | Action::StoreIncrement { .. } => true,
            Action::Inspect { .. } | Action::ConfirmChain { .. } | Action::CheckChain { .. } => {
                false
            }
            Action::Wait(_)
            | Action::Snapshot
            | Action::CheckSharing(_)
            | Action::Report(_)
            | Action::Call(..)
            | Action::DeleteExpired { .. } => return,
        };
        match &event.result {
            Err(Failure::Destination(reason) | Failure::Stalled(reason)) => {
                let previous = self.failure.take();
                let backoff = previous.as_ref().map(|previous| previous.backoff);
                if matches!(event.action, Action::StoreBackup { .. }) {
                    self.has_failed_upload = true;
                    self.is_listing_outdated = true;
                }
                self.failure = Some(DestinationFailure {
                    reason: reason.clone(),
                    is_write: is_write || previous.is_some_and(|previous| previous.is_write),
                    backoff: Backoff::after(backoff, event.started_at, input.now),
                });
            }
            Err(Failure::Missing | Failure::Other(_)) => {}
            Ok(output) => {
                self.failure.take_if(|failure| is_write || !failure.is_write);
                self.note_contents(output, event.started_at, input.now);
            }
        }
    }

    fn note_contents(&mut self, output: &Output, started_at: Instant, now: Instant) {
        match (output, &mut self.listing) {
            // This listing may lack a backup that was stored meanwhile.
            (Output::Inspected(_), Some((_, listed_at))) if started_at < *listed_at => {}
            (Output::Inspected(inspection), listing) => {
                let newest = |listing: &Inspection| {
                    listing.backups.iter().map(|backup| (backup.index, backup.bytes)).max()
                };
                let before = listing.as_ref().and_then(|(before, _)| newest(before));
                if let Some((before, after)) = before.zip(newest(inspection)) {
                    self.is_newest_replaced |= before.0 == after.0 && before.1 != after.1;
                }
                *listing = Some((inspection.clone(), started_at));
            }
            (Output::Backup(backup), Some((inspection, listed_at))) => {
                inspection.backups.push(*backup);
                *listed_at = now;
            }
            _ => {}
        }
    }

    /// Returns whether the newest full backup was overwritten since the last call.
    pub(super) fn take_replacement(&mut self) -> bool {
        std::mem::take(&mut self.is_newest_replaced)
    }

    /// Asks for a listing, unless there is a recent one.
    pub(super) fn request_check(&mut self) {
        self.is_check_requested = true;
    }

    pub(super) fn is_checking(&self) -> bool {
        self.is_check_requested && self.failure.is_none()
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failure.is_some()
    }

    pub(super) fn state(&self, config: &MemberConfig) -> DestinationState {
        match &self.listing {
            _ if self.is_failing() => DestinationState::Failing,
            None => DestinationState::Unchecked,
            Some((listing, _)) if may_be_unmounted(config, listing) => DestinationState::Emptied,
            Some(_) => DestinationState::Working,
        }
    }

    /// Returns why the backups of this node would not be stored, or would not count.
    pub(crate) fn problem(&self, config: &MemberConfig) -> Option<String> {
        let is_emptied = self.state(config) == DestinationState::Emptied;
        let failure = self.failure.as_ref().map(|failure| failure.reason.clone());
        failure.or_else(|| is_emptied.then(|| emptied_folder(config)))
    }

    /// Returns `None` until the destination has been listed.
    #[expect(clippy::option_option, reason = "a listed destination may have no backup")]
    pub(super) fn newest_backup(&self, state: &BackupState) -> Option<Option<VerifiedBackup>> {
        let (listing, _) = self.listing.as_ref()?;
        Some(state.newest(listing.backups.iter().copied()))
    }
}

/// Whether nothing that is written to the destination may count as backed up.
pub(super) fn may_be_unmounted(config: &MemberConfig, inspection: &Inspection) -> bool {
    config.is_folder && config.is_continuous && inspection.is_emptied(&config.destination)
}

pub(super) fn emptied_folder(config: &MemberConfig) -> String {
    format!(
        "{} has none of this cluster's earlier backups. Mount it again, or confirm with `strongroom \
         backup now --new-folder` that they were removed on purpose",
        config.destination
    )
}

/// Returns the report that corrects the state's record of this node's destination.
fn destination_report(config: &MemberConfig, inspection: &Inspection) -> Option<DestinationReport> {
    let is_known =
        inspection.confirmed_chain.is_some() || inspection.is_emptied(&config.destination);
    // Without increments, retention ends up deleting every chain.
    let destination = (config.is_continuous && is_known).then(|| config.destination.clone());
    (destination != inspection.recorded_destination)
        .then_some(DestinationReport::HasBackups { node: config.node, destination })
}
