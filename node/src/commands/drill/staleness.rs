//! Decides whether a drilled folder or bucket lacks changes that the live cluster has stored.
//!
//! The files alone cannot show that a destination was abandoned, or that the end of its chain is missing.

use std::path::Path;

use wire::{ClusterStatus, Time};

/// How far a copy of the destination may be behind. The packaged timer copies every 15 minutes.
const COPY_LAG_MAX_MS: u64 = 60 * 60 * 1000;

/// What the live cluster had stored when the drill began.
pub(super) struct LiveBackup {
    cluster_id: String,
    index: u64,
    complete_at: Time,
    pub(super) destination: String,
}

impl LiveBackup {
    /// Returns `None` if the cluster has no chain of increments.
    pub(super) fn from_status(status: ClusterStatus) -> Option<Self> {
        let chain = status.backups?.continuous?;
        Some(Self {
            cluster_id: status.cluster_id,
            index: chain.index,
            complete_at: chain.complete_at?,
            destination: chain.destination?,
        })
    }

    /// Describes what the most recent state in `source` lacks, if anything.
    pub(super) fn missing_from(
        &self,
        source: &Path,
        cluster_id: &str,
        index: u64,
        complete_at: Time,
    ) -> Option<String> {
        let destination = &self.destination;
        if cluster_id != self.cluster_id {
            return Some(format!(
                "it is a backup of another cluster than {}, which backs up to {destination}",
                self.cluster_id
            ));
        }
        let is_copy = source != Path::new(destination);
        let lag = self.complete_at.0.saturating_sub(complete_at.0);
        (index < self.index && (!is_copy || lag > COPY_LAG_MAX_MS)).then(|| {
            format!(
                "it has the changes up to {complete_at}, but the cluster has stored those up to {} in {destination}",
                self.complete_at
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_copy_may_be_behind_and_by_at_most_an_hour() {
        let live = LiveBackup {
            cluster_id: "new".into(),
            index: 10,
            complete_at: Time(COPY_LAG_MAX_MS + 1),
            destination: "s3://kms/production".into(),
        };
        for (source, cluster, index, at, is_stale) in [
            ("s3://kms/production", "new", 10, COPY_LAG_MAX_MS + 1, false),
            ("s3://kms/production", "new", 11, COPY_LAG_MAX_MS + 2, false),
            ("s3://kms/production/", "new", 9, COPY_LAG_MAX_MS, true),
            ("s3://kms/production", "old", 11, COPY_LAG_MAX_MS + 2, true),
            ("copy", "new", 9, 1, false),
            ("copy", "new", 9, 0, true),
        ] {
            let missing = live.missing_from(Path::new(source), cluster, index, Time(at));
            assert_eq!(missing.is_some(), is_stale, "{source} {cluster} {index} {at}");
        }
    }
}
