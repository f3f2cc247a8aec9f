//! What does not work on this node and stops nothing: a person should know of it, and mend it.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use telemetry::Label;

use crate::lock::lock;
use crate::metrics::WARNINGS;

/// What can be warned about.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Setting {
    /// The room for the audit log, and its checkpoints.
    Audit,
    /// The archives of the audit log.
    BackupAudit,
    BackupFolder,
    /// The machine's. The leader tells it of every member.
    Clock,
    /// A member says that this node has lost votes or entries.
    Doubt,
    LogFile,
    /// Those that this node's certificate should have.
    Names,
    /// The limit of the process.
    OpenFiles,
    /// Where this node says that it is.
    PeerAddress,
    /// The times of heartbeats and elections.
    Raft,
    Tls,
}

impl Label for Setting {
    const NAME: &'static str = "setting";

    fn all() -> impl Iterator<Item = Self> {
        [
            Self::Audit,
            Self::BackupAudit,
            Self::BackupFolder,
            Self::Clock,
            Self::Doubt,
            Self::LogFile,
            Self::Names,
            Self::OpenFiles,
            Self::PeerAddress,
            Self::Raft,
            Self::Tls,
        ]
        .into_iter()
    }

    fn word(self) -> &'static str {
        match self {
            Self::Audit => "audit",
            Self::BackupAudit => "backup.audit",
            Self::BackupFolder => "backup.folder",
            Self::Clock => "clock",
            Self::Doubt => "doubt",
            Self::LogFile => "log.file",
            Self::Names => "api.names",
            Self::OpenFiles => "nofile",
            Self::PeerAddress => "peers.advertise",
            Self::Raft => "raft",
            Self::Tls => "tls",
        }
    }
}

/// By the setting that each is about. Clones are of the same node.
#[derive(Clone, Debug)]
pub struct Warnings(Arc<Mutex<BTreeMap<&'static str, String>>>);

impl Default for Warnings {
    /// Nothing is known to be wrong, and the metrics say so from the start.
    fn default() -> Self {
        Setting::all().for_each(|setting| WARNINGS[setting].set(false));
        Self(Arc::default())
    }
}

impl Warnings {
    /// Told each time it is looked at; logged when it changes.
    pub fn tell<E: Display>(&self, about: Setting, found: Result<(), E>) {
        let (mut all, setting) = (lock(&self.0), about.word());
        let before = all.get(setting);
        match found.map_err(|why| why.to_string()) {
            Err(why) if before != Some(&why) => {
                tracing::warn!(setting, %why, "a setting does not work");
                WARNINGS[about].set(true);
                all.insert(setting, why);
            }
            Ok(()) if before.is_some() => {
                tracing::info!(setting, "a setting works again");
                WARNINGS[about].set(false);
                all.remove(setting);
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// One line each.
    pub fn lines(&self) -> Vec<String> {
        lock(&self.0).iter().map(|(setting, why)| format!("`{setting}`: {why}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_has_one_line_while_it_does_not_work() {
        let warnings = Warnings::default();
        warnings.tell(Setting::LogFile, Ok::<_, &str>(()));
        warnings.tell(Setting::BackupFolder, Err("it is not there"));
        warnings.tell(Setting::BackupFolder, Err("it is a file"));
        assert_eq!(warnings.lines(), ["`backup.folder`: it is a file"]);
        assert!(telemetry::text().contains("strongroom_warnings{setting=\"backup.folder\"} 1"));
        warnings.tell(Setting::BackupFolder, Ok::<_, &str>(()));
        assert!(warnings.lines().is_empty());
        assert!(telemetry::text().contains("strongroom_warnings{setting=\"backup.folder\"} 0"));
    }
}
