//! Signal handling. Only `SIGKILL` and fatal faults stop the server without a graceful drain.

use std::io;
use std::time::Duration;

use cluster_service::{WarningKind, Warnings};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::Config;
use crate::logging;
use crate::tls::ApiCertificate;

/// Further signals that trigger a shutdown, by Linux number: QUIT, XCPU (CPU limit nearly reached)
/// and PWR.
const SHUTDOWN_SIGNALS: [i32; 3] = [3, 24, 30];
/// Signals that are ignored because by default they would kill the process: HUP (until reloading is
/// set up), USR1, USR2, ALRM, STKFLT, XFSZ (the write returns an error instead), VTALRM, PROF and
/// IO.
const IGNORED: [i32; 9] = [1, 10, 12, 14, 16, 25, 26, 27, 29];
const REAL_TIME: std::ops::RangeInclusive<i32> = 34..=64;

pub(super) fn shut_down_on_signals(stop: &CancellationToken) -> io::Result<()> {
    let end = [SignalKind::interrupt(), SignalKind::terminate()];
    for kind in end.into_iter().chain(SHUTDOWN_SIGNALS.map(SignalKind::from_raw)) {
        let mut signal = signal(kind)?;
        let stop = stop.clone();
        tokio::spawn(async move {
            signal.recv().await;
            stop.cancel();
        });
    }
    for number in IGNORED.into_iter().chain(REAL_TIME) {
        // Tokio's handler stays installed after the stream is dropped, so the signal no longer
        // kills the process. This fails for a signal that Valgrind or an emulator reserves.
        drop(signal(SignalKind::from_raw(number)));
    }
    Ok(())
}

/// Raises a status warning while log lines are being lost.
pub(super) async fn watch_log(warnings: Warnings, stop: CancellationToken) {
    const POLL_INTERVAL: Duration = Duration::from_secs(2);
    while stop.run_until_cancelled(pipeline::next_poll(POLL_INTERVAL)).await.is_some() {
        warnings.report(WarningKind::LogFile, logging::write_error().map_or(Ok(()), Err));
    }
}

/// On SIGHUP, reloads the log level and the certificate files, and reopens the log file. Other
/// settings need a restart.
pub(super) fn reload_on_hangup(
    config: Config,
    certificate: ApiCertificate,
    warnings: Warnings,
) -> io::Result<()> {
    let mut hangup = signal(SignalKind::hangup())?;
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            // If reopening fails, logging continues in the old file.
            warnings.report(WarningKind::LogFile, logging::reopen());
            match Config::read(&config.file) {
                Ok(reloaded) => match logging::set_level(&reloaded.log.level) {
                    Ok(()) => info!(level = reloaded.log.level, "reloaded"),
                    Err(error) => warn!(%error, "cannot change the log level"),
                },
                Err(wrong) => warn!(%wrong, "the configuration is not reloaded"),
            }
            if let Some(files) = &config.tls {
                let replaced = certificate.replace_from_files(&files.certificate, &files.key);
                warnings.report(WarningKind::Tls, replaced);
            }
        }
    });
    Ok(())
}
