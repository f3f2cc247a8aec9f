//! `backup now`: requests a full backup, and follows the cluster's status until it is stored.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressFinish};
use tokio::time::{Instant, sleep};
use wire::{BackupStatus, RequestBackup};

use crate::{CliError, GlobalOptions};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After a failed attempt, the cluster tries its other nodes within this time.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
const START_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug, PartialEq)]
enum Progress<'a> {
    Stored,
    Waiting,
    Failed(&'a str),
}

pub(super) async fn run(new_folder: bool, global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    let index = client.request_backup(&RequestBackup { new_folder }).await?.index;
    let spinner = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
    spinner.set_message("the cluster is storing a full backup");
    spinner.enable_steady_tick(POLL_INTERVAL);
    let mut idle_since = Instant::now();
    loop {
        sleep(POLL_INTERVAL).await;
        let status = client.cluster().await?.backups.unwrap_or_default();
        if status.running.is_some() {
            idle_since = Instant::now();
        }
        match progress(&status, index, idle_since.elapsed()) {
            Progress::Waiting => {}
            Progress::Stored => {
                drop(spinner);
                return global.show(&status, |status| status.file.clone().unwrap_or_default());
            }
            Progress::Failed(cause) => {
                return Err(CliError::local(format_args!("the backup failed: {cause}")));
            }
        }
    }
}

/// Judges the backup that must reach `index`. No node has been taking a backup for the time `idle`.
fn progress(status: &BackupStatus, index: u64, idle: Duration) -> Progress<'_> {
    match &status.failure {
        None if status.index >= Some(index) && status.running.is_none() => Progress::Stored,
        Some(cause) if idle >= RETRY_TIMEOUT => Progress::Failed(cause),
        None if idle >= START_TIMEOUT => {
            Progress::Failed("no node has started it within a minute. Run `strongroom doctor`")
        }
        Some(_) | None => Progress::Waiting,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finished_backup_after_the_request_is_a_success() {
        let stored = |index| BackupStatus { index: Some(index), ..BackupStatus::default() };
        let failed = |index| BackupStatus { failure: Some("full".into()), ..stored(index) };
        for (status, idle, expected) in [
            (stored(9), Duration::ZERO, Progress::Stored),
            (stored(8), RETRY_TIMEOUT, Progress::Waiting),
            (BackupStatus { running: Some(1), ..stored(9) }, Duration::ZERO, Progress::Waiting),
            (failed(8), Duration::ZERO, Progress::Waiting),
            (failed(9), RETRY_TIMEOUT, Progress::Failed("full")),
        ] {
            assert_eq!(progress(&status, 9, idle), expected, "{status:?}");
        }
        assert!(matches!(progress(&stored(8), 9, START_TIMEOUT), Progress::Failed(_)));
    }
}
