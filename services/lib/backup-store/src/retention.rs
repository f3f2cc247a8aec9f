//! Decides which of a cluster's own backups to delete from a folder.

use std::cmp::Reverse;
use std::time::Duration;

use model_types::Time;

use crate::names::BackupName;

/// A folder holds at most this many backups for each one that it must keep. Only a cluster that
/// keeps starting chains, or whose clock stands still, has so many.
const BACKUPS_PER_KEPT_MAX: usize = 50;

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
        backups.sort_by_key(|backup| Reverse((backup.index, backup.at)));
        let interval_ms = self.interval.as_millis();
        let history_ms = interval_ms * self.keep as u128;
        let mut counted: Vec<Time> = Vec::new();
        let mut extra_count = 0;
        let mut at = now;
        backups.retain(|backup| {
            // A backup is no younger than the next one, whatever its name says.
            at = at.min(backup.at);
            let is_needed = counted.len() < self.keep.max(1);
            let distance_ms = counted.last().map(|newer| u128::from(newer.0 - at.0));
            if is_needed && distance_ms.is_none_or(|distance| distance >= interval_ms * 9 / 10) {
                counted.push(at);
                return false;
            }
            extra_count += 1;
            extra_count > self.keep * (BACKUPS_PER_KEPT_MAX - 1)
                || (!is_needed && u128::from(now.0 - at.0) >= history_ms)
        });
        backups.reverse();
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
        assert_eq!(expired(&[50, 60, 5, 15], 900), [1, 2], "a clock that went back");
        assert_eq!(expired(&[9000, 10, 20, 30], 30), [1, 2], "a clock that was ahead");
        assert_eq!(expired(&[30; 101], 30), [1, 2], "a clock that stands still");
    }
}
