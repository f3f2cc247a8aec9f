//! `reencrypt PATH...`: re-encrypts files under their key's primary version, or under another key.
//!
//! No progress is saved. Each ciphertext identifies its key and version, so a rerun skips completed
//! work. Files are replaced atomically, and a failure in one file does not stop the others.

mod classifier;
mod cluster;
mod envelopes;
mod lines;
pub(super) mod list;
mod options;
mod pointer;
mod replacement;
mod report;
mod state;
#[cfg(test)]
mod tests;
mod walk;

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use indicatif::{ProgressBar, ProgressStyle};
use tokio::runtime::Handle;

use self::classifier::CiphertextClassifier;
use self::cluster::{BlockingClient, KeyApi};
pub(crate) use self::options::Reencrypt;
use self::report::ReencryptReport;
use self::state::ReencryptJob;
use crate::display::output::{count, notice};
use crate::display::target::STDIO_PATH;
use crate::signals::StopSignals;
use crate::{CliError, GlobalOptions};

/// Returns whether `path` is a directory or an encrypted file. Never reads from a pipe.
pub(crate) fn is_rewritable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| {
        metadata.is_dir()
            || (metadata.is_file() && walk::open(path).is_ok_and(|(_, is_envelope)| is_envelope))
    })
}

pub(crate) async fn run(mut options: Reencrypt, global: &GlobalOptions) -> Result<(), CliError> {
    check(&options)?;
    options.pointers.sort();
    options.pointers.dedup();
    let cluster = BlockingClient { client: global.client()?, runtime: Handle::current() };
    let mut signals = StopSignals::install()?;
    let interrupted = Arc::new(AtomicBool::new(false));
    let stop_flag = interrupted.clone();
    let mut work =
        tokio::task::spawn_blocking(move || run_job(&options, &cluster, &stop_flag, spinner()));
    let ended = loop {
        tokio::select! {
            ended = &mut work => break ended,
            () = signals.recv() => {}
        }
        // Let the worker finish up the current file, so that its progress is not lost.
        interrupted.store(true, Ordering::Relaxed);
    };
    let (report, outcome) = ended.map_err(CliError::local)??;
    global.show(&report, ReencryptReport::page)?;
    if report.skipped_for_pointer > 0 {
        let files = count(report.skipped_for_pointer, "file");
        notice(format!("warning: skipped {files} of JSON lines: use --pointer to include them"));
    }
    outcome
}

fn check(options: &Reencrypt) -> Result<(), CliError> {
    let Reencrypt { key, to_key, to_aad, paths, .. } = options;
    if to_aad.is_some() && (key.is_none() || to_key.is_none() || key == to_key) {
        return Err(CliError::local(
            "for files, --to-aad needs --key and another --to-key: a ciphertext does not show its aad, so a \
             second run could not tell what is done",
        ));
    }
    if !options.to_context.is_empty() {
        return Err(CliError::local(
            "--to-context works only on a list of ciphertexts: decrypt files and encrypt them again",
        ));
    }
    for path in paths {
        if path.as_os_str() == STDIO_PATH {
            return Err(CliError::local("stdin cannot be rewritten: specify files or directories"));
        }
        let metadata = fs::metadata(path).map_err(|error| CliError::in_file(path, error))?;
        if !metadata.is_dir() && !metadata.is_file() {
            return Err(CliError::in_file(path, "it is neither a file nor a directory"));
        }
    }
    Ok(())
}

/// Runs the re-encryption and returns its report and outcome. The outer error means that it could
/// not start.
fn run_job(
    options: &Reencrypt,
    cluster: &dyn KeyApi,
    interrupted: &AtomicBool,
    bar: ProgressBar,
) -> Result<(ReencryptReport, Result<(), CliError>), CliError> {
    let mut job = ReencryptJob {
        options,
        cluster,
        interrupted,
        classifier: CiphertextClassifier::new(
            cluster,
            options.key.as_deref(),
            options.to_key.as_deref(),
        )?,
        memo: client::RewrapMemo::default(),
        queue: Vec::new(),
        pointer_matched: None,
        fatal_error: None,
        report: ReencryptReport::new(options.dry_run),
        bar,
    };
    for path in &options.paths {
        job.walk(path);
    }
    job.rewrite_waiting();
    job.bar.finish_and_clear();
    job.report.complete = !job.is_stopped();
    let outcome = job.outcome();
    Ok((job.report, outcome))
}

/// Creates a spinner, drawn on stderr if that is a terminal. It shows no total, because that would
/// need a second directory walk.
fn spinner() -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {bytes} {binary_bytes_per_sec} {wide_msg}");
    ProgressBar::new_spinner().with_style(style.expect("the template is well-formed"))
}
