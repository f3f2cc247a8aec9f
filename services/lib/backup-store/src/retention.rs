//! Decides which of a cluster's own backups to delete from a folder.

use std::time::Duration;

use model_types::Time;

use crate::names::BackupName;

/// How many full backups a folder keeps.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    pub keep: usize,
    /// The time between scheduled backups.
    pub interval: Duration,
}

impl Retention {
    /// Returns the backups that are older than both the newest `keep` and `keep` intervals. A new
    /// chain adds a backup outside the schedule, so only backups about an interval apart are counted.
    pub fn expired(&self, mut backups: Vec<BackupName>, now: Time) -> Vec<BackupName> {
        // Log indexes give the true order, even if a node's clock was wrong.
        backups.sort_by_key(|backup| (backup.index, backup.at));
        let interval_ms = self.interval.as_millis();
        let mut counted: Vec<Time> = Vec::new();
        while counted.len() < self.keep.max(1)
            && let Some(backup) = backups.pop()
        {
            let distance_ms = counted.last().map(|newer| newer.0.abs_diff(backup.at.0));
            if distance_ms.is_none_or(|distance| u128::from(distance) >= interval_ms * 9 / 10) {
                counted.push(backup.at);
            }
        }
        let history_ms = interval_ms * self.keep as u128;
        backups.retain(|backup| u128::from(now.0.saturating_sub(backup.at.0)) >= history_ms);
        backups
    }
}

#[cfg(test)]
mod tests {
    use model_types::Lineage;

    use super::*;

    #[test]
    fn extra_backups_do_not_shorten_the_history() {
        let retention = Retention { keep: 2, interval: Duration::from_secs(10) };
        let expired = |seconds: &[u64], now: u64| -> Vec<u64> {
            let name = |(index, at)| BackupName::new(Lineage([1; 16]), Time(at * 1000), index);
            let backups = (1..).zip(seconds.iter().copied()).map(name).collect();
            retention.expired(backups, Time(now * 1000)).iter().map(|name| name.index).collect()
        };
        assert_eq!(expired(&[10, 20, 30], 30), [1], "on schedule, `keep` backups remain");
        assert_eq!(expired(&[10, 20, 27, 28, 29, 30], 30), [1]);
        assert_eq!(expired(&[10, 20, 30], 900), [1], "the newest stay at any age");
        assert_eq!(expired(&[10, 20, 90, 91, 92], 92), [1], "restarts after an outage");
        assert_eq!(expired(&[50, 60, 5], 900), [1], "a clock that went back");
    }
}
