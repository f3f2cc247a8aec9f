//! Decides whether a drilled folder or bucket lacks changes that the live cluster has stored.
//!
//! The files alone cannot show that a destination was abandoned, or that the end of its chain is missing.

use std::path::Path;

use wire::{ClusterStatus, Time};

use crate::commands::backup_source::is_in_future;

/// How far a copy of the destination may be behind. The packaged timer copies every 15 minutes.
const COPY_LAG_MAX_MS: u64 = 60 * 60 * 1000;

/// What the live cluster had stored when the drill began.
pub(super) struct LiveBackup {
    cluster_id: String,
    index: u64,
    /// `None` until the first chain is stored.
    complete_at: Option<Time>,
    /// `None` if the cluster writes no increments.
    destination: Option<String>,
}

/// What a drilled state lacks.
#[derive(Debug)]
pub(super) enum Staleness {
    Current,
    /// A copy is behind by an acceptable time.
    LaggingCopy(String),
    Stale(String),
}

impl LiveBackup {
    pub(super) fn from_status(status: ClusterStatus) -> Self {
        let chain = status.backups.and_then(|backups| backups.continuous);
        let chain = chain.filter(|chain| chain.destination.is_some());
        Self {
            cluster_id: status.cluster_id,
            index: chain.as_ref().map_or(0, |chain| chain.index),
            complete_at: chain.as_ref().and_then(|chain| chain.complete_at),
            destination: chain.and_then(|chain| chain.destination),
        }
    }

    /// Whether `source` names the destination itself, instead of a copy.
    pub(super) fn is_destination(&self, source: &Path) -> bool {
        let resolve = |path: &Path| {
            backup_store::with_timeout(path, Path::canonicalize).unwrap_or_else(|_| path.to_owned())
        };
        self.destination.as_ref().is_some_and(|own| resolve(source) == resolve(Path::new(own)))
    }

    /// Compares the most recent state of a folder or a bucket with what the cluster has stored.
    pub(super) fn compare(
        &self,
        is_destination: bool,
        cluster_id: &str,
        index: u64,
        complete_at: Time,
    ) -> Staleness {
        let destination = self.destination.as_deref().unwrap_or("another place");
        if cluster_id != self.cluster_id {
            return Staleness::Stale(format!(
                "it is a backup of another cluster than {}, which backs up to {destination}",
                self.cluster_id
            ));
        }
        let Some(stored_at) = self.complete_at.filter(|_| index < self.index) else {
            return Staleness::Current;
        };
        let message = format!(
            "it has the changes up to {complete_at}, but the cluster has stored those up to {stored_at} in {destination}"
        );
        if is_destination || stored_at.0.saturating_sub(complete_at.0) > COPY_LAG_MAX_MS {
            Staleness::Stale(message)
        } else if is_in_future(stored_at) {
            Staleness::Stale(format!(
                "{message}. The cluster's clock is ahead, so the age of this copy is unknown"
            ))
        } else {
            Staleness::LaggingCopy(message)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_copy_may_be_behind_and_by_at_most_an_hour() {
        let mut live = LiveBackup {
            cluster_id: "new".into(),
            index: 10,
            complete_at: Some(Time(COPY_LAG_MAX_MS + 1)),
            destination: Some("s3://kms/production".into()),
        };
        for (source, cluster, index, at, expected) in [
            ("s3://kms/production", "new", 10, COPY_LAG_MAX_MS + 1, "Current"),
            ("s3://kms/production", "new", 11, COPY_LAG_MAX_MS + 2, "Current"),
            ("s3://kms/production/", "new", 9, COPY_LAG_MAX_MS, "Stale"),
            ("s3://kms/production", "old", 11, COPY_LAG_MAX_MS + 2, "Stale"),
            ("copy", "new", 9, 1, "LaggingCopy"),
            ("copy", "new", 9, 0, "Stale"),
        ] {
            let result =
                live.compare(live.is_destination(Path::new(source)), cluster, index, Time(at));
            assert!(
                format!("{result:?}").starts_with(expected),
                "{source} {index} {at}: {result:?}"
            );
        }
        let next_year = Time(Time::now().0 + 365 * 86_400_000);
        live.complete_at = Some(next_year);
        assert!(matches!(live.compare(false, "new", 9, next_year), Staleness::Stale(_)));
        assert!(matches!(live.compare(false, "new", 10, next_year), Staleness::Current));
        (live.complete_at, live.destination) = (None, None);
        assert!(matches!(live.compare(false, "old", 11, Time(0)), Staleness::Stale(_)));
    }
}
