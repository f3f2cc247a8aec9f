//! The things that a decision can rest on.

use serde::{Deserialize, Serialize};
use terms::{KeyId, Namespace, Revision, TokenId, Version};

use crate::keys::{self, Key, KeyVersion};
use crate::machine::records::parse;
use crate::machine::{Broken, Records, tables};

/// One record as a decision saw it. A revision is the index of the last change, so none comes back.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Anchor {
    /// Tokens do not change, and their ids are not used again.
    Token(TokenId),
    Key {
        id: KeyId,
        namespace: Namespace,
        name: String,
        revision: Revision,
    },
    Version {
        key: KeyId,
        version: Version,
        revision: Revision,
    },
    /// There is no record with this key.
    Absent(Vec<u8>),
}

/// What it means for a decision to have read a record.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Anchored {
    By(Anchor),
    /// It is an index that comes and goes with the record it leads to, or the clock, which `apply`
    /// compares by itself.
    Implied,
    /// Nothing compares it, so no use may depend on it.
    No,
}

impl Anchored {
    pub fn of(record: &[u8], value: Option<&[u8]>) -> Result<Self, Broken> {
        Ok(Self::By(match (record, value) {
            ([tables::CLOCK], _) | ([tables::KEY_NAME | tables::TOKEN_DIGEST, ..], Some(_)) => {
                return Ok(Self::Implied);
            }
            ([tables::KEY | tables::KEY_NAME | tables::VERSION, ..], None) => {
                Anchor::Absent(record.to_vec())
            }
            ([tables::TOKEN, id @ ..], Some(_)) => {
                Anchor::Token(TokenId(id.try_into().map_err(|_| tables::malformed(record))?))
            }
            ([tables::KEY, ..], Some(value)) => {
                let Key { id, namespace, name, revision, .. } = parse(record, value)?;
                Anchor::Key { id, namespace, name: name.into(), revision }
            }
            ([tables::VERSION, ..], Some(value)) => {
                let (key, version) = tables::version_of(record, 1)?;
                Anchor::Version {
                    key,
                    version,
                    revision: parse::<KeyVersion>(record, value)?.revision,
                }
            }
            _ => return Ok(Self::No),
        }))
    }
}

impl Anchor {
    pub(super) fn holds(&self, records: &impl Records) -> Result<bool, Broken> {
        Ok(match self {
            Self::Token(id) => records.get(&crate::at::token(*id))?.is_some(),
            Self::Key { id, namespace, name, revision } => {
                keys::view::key(records, namespace, name)?
                    .is_some_and(|key| (key.id, key.revision) == (*id, *revision))
            }
            Self::Version { key, version, revision } => {
                keys::view::version(records, *key, *version)?
                    .is_some_and(|held| held.revision == *revision)
            }
            Self::Absent(record) => records.get(record)?.is_none(),
        })
    }

    pub(super) fn what(&self) -> &'static str {
        match self {
            Self::Token(_) => "token",
            Self::Key { .. } => "key",
            Self::Version { .. } => "version",
            Self::Absent(_) => "absent",
        }
    }

    /// An absence as a leaf lists it; the others stand with its caller and its keys. An absent id is bytes of
    /// what was sent as a ciphertext, and is left out.
    pub(super) fn listed(&self) -> Option<audit::Anchor> {
        let Self::Absent(record) = self else { return None };
        let name = record.strip_prefix(&[tables::KEY]).unwrap_or_default();
        let id = String::from_utf8_lossy(name).replace('\0', "/");
        Some(audit::Anchor { what: self.what().into(), id, revision: 0 })
    }
}
