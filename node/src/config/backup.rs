//! The `[backup]` section, which configures scheduled backups.

use std::path::PathBuf;
use std::time::Duration;

use crypto::backup::Recipient;

use super::reader::{ConfigReader, Section};
use super::values::{duration, path};

/// The settings that this node uses when it takes a scheduled backup.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BackupConfig {
    pub(crate) interval: Duration,
    /// The destination directory, which must already exist.
    pub(crate) folder: PathBuf,
    /// The number of backups to keep.
    pub(crate) keep: usize,
    pub(crate) recipients: Vec<Recipient>,
    /// Whether to archive the audit log alongside the backups.
    pub(crate) audit: bool,
}

pub(super) fn read<'a>(
    reader: &mut ConfigReader<'a>,
    root: &mut Section<'a>,
) -> Option<BackupConfig> {
    let mut section = reader.section(root, "backup", true);
    let interval = reader.required(&mut section, "interval", duration);
    let folder = reader.required(&mut section, "folder", path);
    let keep = reader.defaulted(&mut section, "keep", "7", |text| {
        text.parse().ok().filter(|n| (1..=10_000).contains(n)).ok_or("must be 1 to 10000".into())
    });
    let recipients = reader.list(&mut section, "recipients", |text| {
        let parsed: Result<Vec<Recipient>, _> =
            text.split(',').map(|key| key.trim().parse()).collect();
        parsed.map_err(|error| error.to_string().into())
    });
    let audit = !section.has("audit") || reader.flag(&mut section, "audit");
    reader.finish(section);
    Some(BackupConfig {
        interval: interval?,
        folder: folder?,
        keep,
        recipients: recipients?.concat(),
        audit,
    })
}
