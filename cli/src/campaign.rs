//! `reencrypt PATH...`: brings files under the primary version of their key, or under another key.
//!
//! A campaign keeps no state. Every ciphertext names its key and version, so the next run skips what this one
//! has done. A file is replaced whole or not at all, and what fails in one file does not stop the others.

mod cluster;
mod envelopes;
mod lines;
mod pointer;
mod replacement;
mod report;
mod routes;
#[cfg(test)]
mod tests;
mod walk;

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client::Error;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use wire::{Bytes64, Code};

use self::cluster::{Cluster, Remote, Results};
pub(crate) use self::pointer::Pointer;
use self::report::{Report, Why};
use self::routes::{Old, Routes, Standing};
use crate::ciphertext::Reencrypt;
use crate::target::STANDARD;
use crate::{Failure, Global};

struct Campaign<'a> {
    options: &'a Reencrypt,
    cluster: &'a dyn Cluster,
    interrupted: &'a AtomicBool,
    routes: Routes,
    /// Encrypted files that wait for their batch.
    waiting: Vec<envelopes::Envelope>,
    /// For each pointer, whether a line had a value there. `None` until a line is read.
    pointed: Option<Vec<bool>>,
    /// Why the cluster is asked no more.
    halt: Option<Error>,
    report: Report,
    bar: ProgressBar,
}

/// Whether it is a directory or an encrypted file. It reads nothing from a pipe.
pub(crate) fn takes(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|about| {
        about.is_dir()
            || (about.is_file() && walk::open(path).is_ok_and(|(_, is_envelope)| is_envelope))
    })
}

pub(crate) async fn run(mut options: Reencrypt, global: &Global) -> Result<(), Failure> {
    check(&options)?;
    options.pointers.sort();
    options.pointers.dedup();
    let cluster = Remote { client: global.client()?, runtime: Handle::current() };
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::local)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::local)?;
    let interrupted = Arc::new(AtomicBool::new(false));
    let seen = interrupted.clone();
    let mut work =
        tokio::task::spawn_blocking(move || conduct(&options, &cluster, &seen, spinner()));
    let ended = loop {
        tokio::select! {
            ended = &mut work => break ended,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        // The file at hand is put in order first, so that what was done in it stays done.
        interrupted.store(true, Ordering::Relaxed);
    };
    let (report, outcome) = ended.map_err(Failure::local)??;
    global.show(&report, Report::page)?;
    outcome
}

fn check(options: &Reencrypt) -> Result<(), Failure> {
    let Reencrypt { key, to_key, to_aad, paths, .. } = options;
    if to_aad.is_some() && (key.is_none() || to_key.is_none() || key == to_key) {
        return Err(Failure::local(
            "for files, --to-aad needs --key and another --to-key: a ciphertext does not show its aad, so a \
             second run could not tell what is done",
        ));
    }
    for path in paths {
        if path.as_os_str() == STANDARD {
            return Err(Failure::local("stdin can not be rewritten: name files or directories"));
        }
        let about = fs::metadata(path).map_err(|error| Failure::at(path, error))?;
        if !about.is_dir() && !about.is_file() {
            return Err(Failure::at(path, "it is neither a file nor a directory"));
        }
    }
    Ok(())
}

/// The report and how the command ends, or why it did not begin.
fn conduct(
    options: &Reencrypt,
    cluster: &dyn Cluster,
    interrupted: &AtomicBool,
    bar: ProgressBar,
) -> Result<(Report, Result<(), Failure>), Failure> {
    let mut campaign = Campaign {
        options,
        cluster,
        interrupted,
        routes: Routes::new(cluster, options.key.as_deref(), options.to_key.as_deref())?,
        waiting: Vec::new(),
        pointed: None,
        halt: None,
        report: Report::new(options.dry_run),
        bar,
    };
    for path in &options.paths {
        campaign.walk(path);
    }
    campaign.rewrite_waiting();
    campaign.bar.finish_and_clear();
    campaign.report.complete = !campaign.is_stopped();
    let outcome = campaign.outcome();
    Ok((campaign.report, outcome))
}

impl Campaign<'_> {
    fn is_stopped(&self) -> bool {
        self.halt.is_some() || self.interrupted.load(Ordering::Relaxed)
    }

    /// Counts a ciphertext that needs nothing, and returns where any other one is.
    fn judge(&mut self, ciphertext: &[u8]) -> Result<Option<Old>, Why> {
        if self.halt.is_some() {
            return Err(Why::Stopped);
        }
        match self.routes.standing(self.cluster, ciphertext) {
            Ok(Standing::Old(old)) => return Ok(Some(old)),
            Ok(Standing::Current) => self.report.current += 1,
            Ok(Standing::OfOtherKey) => self.report.other_keys += 1,
            Ok(Standing::Foreign) => {
                return Err(Why::local("it is no ciphertext of a key of this cluster"));
            }
            Err(error) => {
                self.halt = Some(error);
                return Err(Why::Stopped);
            }
        }
        Ok(None)
    }

    /// Sends a batch of `items`. A refusal of the whole batch concerns its key, and the campaign goes on with
    /// the others; what every further request would meet ends it.
    fn ask<T>(
        &mut self,
        items: usize,
        send: impl FnOnce(&dyn Cluster) -> Result<Results<T>, Error>,
    ) -> Vec<Result<T, Why>> {
        let why = match (!self.is_stopped()).then(|| send(self.cluster)) {
            None => Why::Stopped,
            Some(Ok(results)) => {
                let refused = |problem: wire::Problem| Why::Refused(problem.to_string());
                return results.into_iter().map(|result| result.map_err(refused)).collect();
            }
            Some(Err(Error::Problem(problem)))
                if problem.status < 500
                    && ![Code::Unauthenticated, Code::RateLimited].contains(&problem.code) =>
            {
                Why::Refused(problem.to_string())
            }
            Some(Err(error)) => {
                self.halt = Some(error);
                Why::Stopped
            }
        };
        (0..items).map(|_| Err(why.clone())).collect()
    }

    fn aad(&self) -> Bytes64 {
        self.options.aad.clone().into_bytes().into()
    }

    fn to_aad(&self) -> Option<Bytes64> {
        self.options.to_aad.clone().map(|aad| aad.into_bytes().into())
    }

    fn tell_progress(&self, path: &Path) {
        let path = path.to_string_lossy();
        self.bar.set_message(format!(
            "file {}: {}",
            self.report.files,
            crate::printable::line(&path)
        ));
    }

    fn outcome(&mut self) -> Result<(), Failure> {
        if let Some(error) = self.halt.take() {
            return Err(error.into());
        }
        if !self.report.complete {
            return Err(Failure::local("interrupted: the same command goes on from here"));
        }
        self.report.outcome()?;
        // A mistyped pointer must not look as if nothing were left.
        let mut pointed = self.options.pointers.iter().zip(self.pointed.iter().flatten());
        match pointed.find(|(_, has_value)| !**has_value) {
            Some((pointer, _)) => {
                Err(Failure::local(format_args!("no line has a value at {pointer}")))
            }
            None => Ok(()),
        }
    }
}

/// It draws on stderr, and only on a terminal. How much lies ahead is not known: to count it would take a
/// second walk.
fn spinner() -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {bytes} {binary_bytes_per_sec} {wide_msg}");
    ProgressBar::new_spinner().with_style(style.expect("the template is well-formed"))
}
