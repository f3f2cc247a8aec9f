//! Derives key change notifications from the records that a command wrote.

use model_types::{KeyId, Time};

use super::record_keys::WHOLE_KEY;
use super::state::{Key, KeyState, KeyVersion};
use crate::machine::tables::{self, parse_version_at};
use crate::operations::counters::CombinedUsage;

/// Notifies caches and indexes that a key was changed or used.
#[derive(Debug)]
pub enum KeyNotification {
    Key(Box<Key>),
    /// A version of this key is no longer enabled, has lost its material or was deleted.
    Version(KeyId),
    Used(KeyId, Time),
}

impl KeyNotification {
    /// Returns the notification for a record that was written, or deleted if `value` is `None`.
    pub fn from_record(record: &[u8], value: Option<&[u8]>) -> Option<Self> {
        let version = || parse_version_at(record, 1).ok();
        let table = *record.first()?;
        // Revoking an access key deletes the records of its secret, which may still be cached.
        let Some(value) = value else {
            return version().filter(|_| table == tables::VERSION).map(|(id, _)| Self::Version(id));
        };
        match table {
            tables::KEY => trust::decode(value).ok().map(Self::Key),
            tables::VERSION => {
                let stored: KeyVersion = trust::decode(value).ok()?;
                version()
                    .filter(|_| stored.state != KeyState::Enabled)
                    .map(|it| Self::Version(it.0))
            }
            tables::USAGE => {
                let (id, _) = version().filter(|(_, version)| *version == WHOLE_KEY)?;
                Some(Self::Used(id, trust::decode::<crate::Usage>(value).ok()?.last?))
            }
            tables::COMBINED_USAGE => {
                let id = KeyId(record[1..].try_into().ok()?);
                Some(Self::Used(id, trust::decode::<CombinedUsage>(value).ok()?.total.last?))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use model_types::Version;

    use super::*;
    use crate::keys::record_keys;

    #[test]
    fn a_deleted_version_is_reported() {
        let id = KeyId([1; 16]);
        let deleted = KeyNotification::from_record(&record_keys::version(id, Version::FIRST), None);
        assert!(matches!(deleted, Some(KeyNotification::Version(key)) if key == id), "{deleted:?}");
        let staged = KeyNotification::from_record(&record_keys::staged(id, Version::FIRST), None);
        assert!(staged.is_none(), "{staged:?}");
    }
}
