//! The names of the files in a destination. They say enough to plan a restore, but are not
//! authenticated, so a restore compares them with the files' contents.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use model_types::{ClusterId, Lineage, Time};

pub(crate) const BACKUP_EXTENSION: &str = ".age";
pub(crate) const INCREMENT_EXTENSION: &str = ".increment";
/// The end of the year 9999, which is the last time that RFC 3339 can express.
const TIME_MAX: Time = Time(253_402_300_799_999);

/// The start of a hash, as it appears in a file name.
pub(crate) type ShortHash = [u8; 6];

/// The name of a full backup: `strongroom-<lineage>-<time>-<index>.age`.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct BackupName {
    /// When the backup was made, in whole seconds.
    pub at: Time,
    /// The last log index that the backup includes.
    pub index: u64,
    /// The start of the id that a cluster keeps across restores.
    pub(crate) lineage: [u8; 4],
}

/// The name of the subfolder with a full backup's increments.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct ChainName {
    pub base: BackupName,
    pub cluster: ClusterId,
}

/// The name of an increment: `<index>-<after>-<time>-<previous>-<hash>.increment`. The hash keeps
/// two writers from choosing the same name.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct IncrementName {
    /// The last log index that the increment includes.
    pub index: u64,
    /// The last log index of its predecessor.
    pub after: u64,
    /// The replicated clock at `index`.
    pub at: Time,
    pub previous: ShortHash,
    pub hash: ShortHash,
}

impl BackupName {
    pub fn new(lineage: Lineage, at: Time, index: u64) -> Self {
        Self { at: Time(at.0 - at.0 % 1000), index, lineage: shorten(&lineage.0) }
    }

    /// Returns `None` for the name of any other file.
    pub fn parse(name: &str) -> Option<Self> {
        Self::parse_stem(name.strip_suffix(BACKUP_EXTENSION)?)
    }

    /// Whether a cluster of this lineage made the backup.
    pub fn is_of(&self, lineage: Lineage) -> bool {
        lineage.0.starts_with(&self.lineage)
    }

    /// The name without its extension. It sorts just before the backup and its subfolder.
    pub(crate) fn stem(&self) -> String {
        let time = compact_time(self.at).replace(".000", "");
        format!("strongroom-{}-{time}-{:020}", hex::encode(self.lineage), self.index)
    }

    fn parse_stem(stem: &str) -> Option<Self> {
        let mut parts = stem.split('-').skip(1);
        let parsed = Self {
            lineage: parse_hex(parts.next()?)?,
            at: parse_time(parts.next()?)?,
            index: parts.next()?.parse().ok()?,
        };
        (parsed.stem() == stem).then_some(parsed)
    }
}

impl ChainName {
    /// Returns `None` for the name of any other file or folder.
    pub fn parse(name: &str) -> Option<Self> {
        let (stem, cluster) = name.rsplit_once('-')?;
        let base = BackupName::parse_stem(stem)?;
        Some(Self { base, cluster: ClusterId::parse(cluster)? })
    }
}

impl IncrementName {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_suffix(INCREMENT_EXTENSION)?.split('-');
        let parsed = Self {
            index: parts.next()?.parse().ok()?,
            after: parts.next()?.parse().ok()?,
            at: parse_time(parts.next()?)?,
            previous: parse_hex(parts.next()?)?,
            hash: parse_hex(parts.next()?)?,
        };
        (parsed.after < parsed.index && parsed.to_string() == name).then_some(parsed)
    }

    /// Finds the name of an increment in `name`, to which a copy may have added text.
    pub(crate) fn within(name: &str) -> Option<Self> {
        const STEM_LENGTH: usize = 88;
        let name = name.strip_suffix(INCREMENT_EXTENSION)?;
        let stems = (0..name.len()).filter_map(|start| name.get(start..start + STEM_LENGTH));
        stems.map(|stem| format!("{stem}{INCREMENT_EXTENSION}")).find_map(|name| Self::parse(&name))
    }

    /// Returns a text that sorts just before the names of all increments beyond `index`.
    pub(crate) fn bound_after(index: u64) -> String {
        format!("{:020}", index.saturating_add(1))
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{BACKUP_EXTENSION}", self.stem())
    }
}

impl fmt::Display for ChainName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.base.stem(), self.cluster)
    }
}

impl fmt::Display for IncrementName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { index, after, .. } = self;
        let time = compact_time(self.at);
        let previous = hex::encode(self.previous);
        let hash = hex::encode(self.hash);
        write!(f, "{index:020}-{after:020}-{time}-{previous}-{hash}{INCREMENT_EXTENSION}")
    }
}

pub(crate) fn shorten<const N: usize>(bytes: &[u8]) -> [u8; N] {
    std::array::from_fn(|at| bytes[at])
}

/// Formats a time as RFC 3339, with milliseconds.
pub(crate) fn format_time(at: Time) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(at.min(TIME_MAX).0);
    humantime::format_rfc3339_millis(time).to_string()
}

fn compact_time(at: Time) -> String {
    format_time(at).replace(['-', ':'], "")
}

fn parse_time(text: &str) -> Option<Time> {
    let date = format!("{}-{}-{}", text.get(..4)?, text.get(4..6)?, text.get(6..8)?);
    let time = format!("{date}T{}:{}:{}", text.get(9..11)?, text.get(11..13)?, text.get(13..)?);
    let since = humantime::parse_rfc3339(&time).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(Time(u64::try_from(since.as_millis()).ok()?))
}

fn parse_hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    hex::decode(text).ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_encode_what_a_restore_plans_with() {
        let at = Time(1_700_000_000_250);
        let base = BackupName::new(Lineage([0xab; 16]), at, 42);
        let stem = "strongroom-abababab-20231114T221320Z-00000000000000000042";
        assert_eq!(base.to_string(), format!("{stem}.age"));
        assert_eq!(BackupName::parse(&base.to_string()), Some(base));
        assert!(base.is_of(Lineage([0xab; 16])) && !base.is_of(Lineage([1; 16])));
        for other in ["x.age", "strongroom-abababab-.age", "strongroom-abababab-1-2.age"] {
            assert_eq!(BackupName::parse(other), None, "{other}");
        }

        let chain = ChainName { base, cluster: ClusterId([0xcd; 16]) };
        assert_eq!(chain.to_string(), format!("{stem}-{}", "cd".repeat(16)));
        assert_eq!(ChainName::parse(&chain.to_string()), Some(chain));

        let increment = IncrementName { index: 50, after: 42, at, previous: [1; 6], hash: [2; 6] };
        let name = "00000000000000000050-00000000000000000042-20231114T221320.250Z-010101010101-\
                    020202020202.increment";
        assert_eq!(increment.to_string(), name);
        assert_eq!(IncrementName::parse(name), Some(increment));
        for copy in [name.replace(".incr", " (1).incr"), format!("Copy of {name}")] {
            assert_eq!(IncrementName::within(&copy), Some(increment), "{copy}");
        }
        assert_eq!(IncrementName::parse(&name.replace("42", "50")), None);
        assert!(*IncrementName::bound_after(49) < *name && *name < *IncrementName::bound_after(50));
    }
}
