//! Finds out whether a change to the recovery kits has reached the stored backup.

use std::time::{Duration, Instant};

use client::Client;

use super::POLL_INTERVAL;

/// A working destination stores a change well within this time.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum BackupState {
    /// The backup has every change so far, and a registered kit opens it.
    Recoverable,
    /// The backup lacks changes or is failing, no registered kit opens it, or its state is unknown.
    Behind,
    NotContinuous,
}

/// Waits briefly until the continuous backup has every change that is committed now.
pub(super) async fn wait_for_backup(client: &Client) -> BackupState {
    let deadline = Instant::now() + BACKUP_TIMEOUT;
    let mut committed = None;
    while let Ok(status) = client.cluster().await {
        let Some(backup) = status.backups.and_then(|backups| backups.continuous) else {
            return BackupState::NotContinuous;
        };
        // A busy cluster always has a lag, and an idle one does not store its last log entries.
        let committed = *committed.get_or_insert(status.commit_index);
        let has_caught_up = backup.index >= committed || backup.lag_seconds == 0;
        // A failing destination may have lost what it had stored.
        if has_caught_up && backup.failure.is_none() {
            return if backup.recoverable { BackupState::Recoverable } else { BackupState::Behind };
        }
        if Instant::now() >= deadline {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    BackupState::Behind
}
