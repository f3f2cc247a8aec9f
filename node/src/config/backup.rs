//! The `[backup]` section, which configures scheduled backups.

use std::path::PathBuf;
use std::time::Duration;

use backup_store::Destination;
use crypto::backup::{Recipient, check_recipients};
use outbound::{BucketConfig, Proxy};

use super::bucket;
use super::reader::{ConfigReader, Section};
use super::values::{duration, path};

/// The settings that this node uses when it takes a scheduled backup.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BackupConfig {
    pub(crate) interval: Duration,
    pub(crate) destination: BackupDestination,
    /// The number of backups to keep in a folder.
    pub(crate) keep: usize,
    pub(crate) recipients: Vec<Recipient>,
    /// Whether to archive the audit log alongside the backups.
    pub(crate) audit: bool,
    /// Whether to write increments between full backups.
    pub(crate) continuous: bool,
    /// Whether a backup that no recovery kit opens counts as a success.
    pub(crate) without_kit: bool,
}

/// Where a node stores its backups.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BackupDestination {
    /// A directory, which must already exist.
    Folder(PathBuf),
    Bucket(Box<BucketConfig>),
}

impl BackupDestination {
    /// Must be called inside a runtime, which then runs the requests to a bucket.
    pub(crate) fn open(self) -> Destination {
        match self {
            Self::Folder(path) => Destination::folder(path),
            Self::Bucket(bucket) => Destination::bucket(*bucket, tokio::runtime::Handle::current()),
        }
    }
}

pub(super) fn read<'a>(
    reader: &mut ConfigReader<'a>,
    root: &mut Section<'a>,
    proxy: Option<Proxy>,
) -> Option<BackupConfig> {
    let mut section = reader.section(root, "backup", true);
    let interval = reader.required(&mut section, "interval", duration);
    let destination = destination(reader, &mut section, proxy);
    let keep = reader.defaulted(&mut section, "keep", "7", |text| {
        text.parse().ok().filter(|n| (1..=10_000).contains(n)).ok_or("must be 1 to 10000".into())
    });
    let recipients = reader.list(&mut section, "recipients", |text| {
        let parsed: Result<Vec<Recipient>, _> =
            text.split(',').map(|key| key.trim().parse()).collect();
        parsed.map_err(|error| error.to_string().into())
    });
    let recipients = recipients.map(|lists| lists.concat());
    if let Some(Err(error)) = recipients.as_deref().map(check_recipients) {
        reader.add_error(section.line(), format!("backup.recipients: {error}"));
    }
    let audit = !section.has("audit") || reader.flag(&mut section, "audit");
    let continuous = !section.has("continuous") || reader.flag(&mut section, "continuous");
    let without_kit = reader.flag(&mut section, "without_kit");
    reader.finish(section);
    Some(BackupConfig {
        interval: interval?,
        destination: destination?,
        keep,
        recipients: recipients?,
        audit,
        continuous,
        without_kit,
    })
}

fn destination<'a>(
    reader: &mut ConfigReader<'a>,
    section: &mut Section<'a>,
    proxy: Option<Proxy>,
) -> Option<BackupDestination> {
    let reason = match (section.has("folder"), section.has("s3")) {
        (true, false) => {
            return reader.required(section, "folder", path).map(BackupDestination::Folder);
        }
        (false, true) => {
            return bucket::read(reader, section, proxy)
                .map(Box::new)
                .map(BackupDestination::Bucket);
        }
        (true, true) => "[backup] must have either `folder` or [backup.s3], not both",
        (false, false) => "backup.folder is missing: set it, or add the section [backup.s3]",
    };
    reader.add_error(section.line(), reason);
    None
}
