//! `restore --audit`: the archives of the audit log that belong to a backup.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use cluster::Archive;
use crypto::backup::Identities;
use domain::{AuditHead, Records, view};
use raft_store::Stretch;
use raft_store::archive::Reader;

use super::backup;
use super::shared::text;
use crate::logging::say;

pub(super) struct Archives {
    /// The first leaf in any of them.
    pub(super) oldest: u64,
    /// By the first leaves of their segments.
    files: BTreeMap<u64, PathBuf>,
    identities: Identities,
    head: AuditHead,
}

impl Archives {
    /// Reads all of them once, before anything is written. `None` if there is nothing to take in.
    pub(super) fn verify(
        folder: Option<&Path>,
        identities: Identities,
        records: &impl Records,
    ) -> Result<Option<Self>, String> {
        let Some((log, head)) =
            view::audit_log(records).map_err(text)?.zip(view::audit_head(records).map_err(text)?)
        else {
            return Ok(None);
        };
        let (size, level) = (head.tree.size(), head.segment_level);
        let Some(given) = folder else {
            say(format_args!(
                "without --audit, the audit log goes on without its {size} earlier leaves"
            ));
            return Ok(None);
        };
        let folder = Some(Archive::folder(given, log.cluster))
            .filter(|it| it.is_dir())
            .unwrap_or(given.to_owned());
        let names =
            fs::read_dir(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        let mut found: Vec<_> =
            names.flatten().filter_map(|it| Archive::parse(it.file_name().to_str()?)).collect();
        found.retain(|it| (log.minimum >> level << level..size).contains(&it.first));
        // A complete one takes the place of a part.
        found.sort();
        let files = found.iter().map(|it| (it.first, folder.join(it.name()))).collect();
        let mut all = Self { oldest: size, files, identities, head };
        for (number, (first, file)) in (1..).zip(&all.files) {
            say(format_args!("verifying archive {number} of {}", found.len()));
            for stretch in all.open(*first, records)? {
                let wrong =
                    |why| format!("{}: {why}. Move it away to restore without it", file.display());
                all.oldest = all.oldest.min(stretch.map_err(wrong)?.first);
            }
        }
        if all.oldest == size {
            return Err(format!(
                "{}: no archive there is of cluster {} and complete, or as new as the backup",
                folder.display(),
                log.cluster
            ));
        }
        let pruned = if log.minimum > 0 {
            format!("; those before {} were pruned before this backup", log.minimum)
        } else {
            String::new()
        };
        say(format_args!(
            "the audit log is restored from leaf {}{pruned}",
            all.oldest.max(log.minimum)
        ));
        Ok(Some(all))
    }

    /// What does not read this time stays a hole, which is told.
    pub(super) fn stretches(&self, records: &impl Records) -> impl Iterator<Item = Stretch> {
        self.files
            .keys()
            .rev()
            .flat_map(move |first| self.open(*first, records))
            .flat_map(|it| it.map_while(Result::ok))
    }

    fn open<R: Records>(
        &self,
        first: u64,
        records: &R,
    ) -> Result<Reader<impl Read + use<R>>, String> {
        let file = &self.files[&first];
        Reader::new(backup::open(file, &self.identities)?, first, &self.head, records)
            .map_err(|why| format!("{}: {why}", file.display()))
    }
}
