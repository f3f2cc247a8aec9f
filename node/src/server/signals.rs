//! What signals do to a server. Only SIGKILL and a fatal fault end one without its leadership being handed
//! over and its requests being answered.

use std::io;
use std::time::Duration;

use cluster_service::{Setting, Warnings};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::Config;
use crate::logging;
use crate::tls::Certificate;

/// By their numbers on Linux: QUIT, XCPU (its processor time is nearly used up) and PWR.
const END: [i32; 3] = [3, 24, 30];
/// HUP (until there is something to reload), USR1, USR2, ALRM, STKFLT, XFSZ (a write fails, and is told so), VTALRM, PROF and IO: they would kill a
/// process that says nothing of them.
const IGNORED: [i32; 9] = [1, 10, 12, 14, 16, 25, 26, 27, 29];
const REAL_TIME: std::ops::RangeInclusive<i32> = 34..=64;

pub(super) fn end_on_signals(stop: &CancellationToken) -> io::Result<()> {
    let end = [SignalKind::interrupt(), SignalKind::terminate()];
    for kind in end.into_iter().chain(END.map(SignalKind::from_raw)) {
        let mut signal = signal(kind)?;
        let stop = stop.clone();
        tokio::spawn(async move {
            signal.recv().await;
            stop.cancel();
        });
    }
    for number in IGNORED.into_iter().chain(REAL_TIME) {
        // Who has a handler is not killed, and a handler stays.
        drop(signal(SignalKind::from_raw(number))?);
    }
    Ok(())
}

/// Says so where lines of the log are lost.
pub(super) async fn watch_log(warnings: Warnings, stop: CancellationToken) {
    const LOOK: Duration = Duration::from_secs(2);
    while stop.run_until_cancelled(sleep(LOOK)).await.is_some() {
        warnings.tell(Setting::LogFile, logging::trouble().map_or(Ok(()), Err));
    }
}

/// On SIGHUP the level of the log is read anew, its file is opened anew, and so are the files of the
/// certificate. All else in the configuration needs a restart.
pub(super) fn reload_on_hangup(
    config: Config,
    certificate: Certificate,
    warnings: Warnings,
) -> io::Result<()> {
    let mut hangup = signal(SignalKind::hangup())?;
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            // The log goes on in its old file.
            warnings.tell(Setting::LogFile, logging::reopen());
            match Config::read(&config.file) {
                Ok(now) => match logging::set_level(&now.log.level) {
                    Ok(()) => info!(level = now.log.level, "reloaded"),
                    Err(error) => warn!(%error, "the level of the log stays"),
                },
                Err(wrong) => warn!(%wrong, "the configuration is not reloaded"),
            }
            if let Some(files) = &config.tls {
                let replaced = certificate.replace_from_files(&files.certificate, &files.key);
                warnings.tell(Setting::Tls, replaced);
            }
        }
    });
    Ok(())
}
