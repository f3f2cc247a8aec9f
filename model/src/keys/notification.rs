//! Derives key change notifications from the records that a command wrote.

use model_types::{KeyId, Time};

use super::record_keys::WHOLE_KEY;
use super::state::{Key, KeyState, KeyVersion};
use crate::machine::tables::{self, parse_version_at};

/// Notifies caches and indexes that a key was changed or used.
#[derive(Debug)]
pub enum KeyNotification {
    Key(Box<Key>),
    /// A version of this key is no longer enabled or has lost its material.
    Version(KeyId),
    Used(KeyId, Time),
}

impl KeyNotification {
    pub fn from_record(record: &[u8], value: &[u8]) -> Option<Self> {
        let version = || parse_version_at(record, 1).ok();
        match *record.first()? {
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
            _ => None,
        }
    }
}
