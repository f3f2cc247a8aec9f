//! Saves the two files of a report or a destruction certificate, and shows the progress until then.

use std::fs;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use indicatif::ProgressBar;
use wire::{ReportFiles, ReportProgress};

use crate::CliError;
use crate::display::target::OutputTarget;

/// The names of a JSON file and of its page.
pub(crate) type FileNames = [&'static str; 2];
pub(crate) const REPORT_NAMES: FileNames = [ReportFiles::JSON_NAME, ReportFiles::HTML_NAME];
pub(crate) const CERTIFICATE_NAMES: FileNames = ["erasure.json", "erasure.html"];

pub(crate) struct ReportTarget {
    pub(crate) json: PathBuf,
    pub(crate) html: PathBuf,
    directory: PathBuf,
    force: bool,
    bar: ProgressBar,
}

impl ReportTarget {
    /// Fails early if a file exists, so that the cluster does no work in vain.
    pub(crate) fn new(directory: PathBuf, names: FileNames, force: bool) -> Result<Self, CliError> {
        let [json, html] = names.map(|name| directory.join(name));
        if let Some(existing) = [&json, &html].into_iter().find(|path| path.exists() && !force) {
            return Err(CliError::in_file(
                existing,
                "it exists: use another directory, or --force",
            ));
        }
        Ok(Self { json, html, directory, force, bar: ProgressBar::new_spinner() })
    }

    pub(crate) fn show(&self, ReportProgress { stage, done, total }: ReportProgress) {
        self.bar.set_message(if total == 0 {
            format!("{stage}: {done}")
        } else {
            format!("{stage}: {done} of {total}")
        });
    }

    pub(crate) fn save(
        &self,
        downloaded: Result<ReportFiles, client::Error>,
    ) -> Result<ReportFiles, CliError> {
        self.bar.finish_and_clear();
        let files = downloaded?;
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.directory);
        created.map_err(|error| CliError::in_file(&self.directory, error))?;
        for (path, text) in [(&self.json, &files.json), (&self.html, &files.html)] {
            let mut target = OutputTarget::open(path, 0o600, self.force)?;
            target
                .write_all(text.as_bytes())
                .and_then(|()| target.finish())
                .map_err(CliError::local)?;
        }
        Ok(files)
    }
}
