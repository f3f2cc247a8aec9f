//! Read-set entries: the records that an access decision depends on, which are validated again at
//! commit.

use model_types::{KeyId, Namespace, Revision, TokenId, Version};
use serde::{Deserialize, Serialize};

use trust::decode_first;

use crate::keys::{self, Key, KeyVersion};
use crate::machine::records::parse;
use crate::machine::{Records, StateReadError, tables};

/// One record as an access decision read it. A revision is the Raft index of the last change, so
/// revisions never repeat.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum ReadSetEntry {
    /// The token must still exist. No revision is needed, because tokens are immutable and their
    /// ids are never reused.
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
    /// The record with this storage key must still be absent.
    Absent(Vec<u8>),
    /// An access control record must still have this revision. Its first field is the revision,
    /// which also changes with related bindings and policies.
    Revised {
        record: Vec<u8>,
        revision: Revision,
    },
    /// The key attributes that policies can read must be unchanged. Key changes depend only on
    /// these, so that concurrent changes to one key do not invalidate each other.
    KeyRules {
        namespace: Namespace,
        name: String,
        /// The revision of the key's access rules. `None` if roles alone granted access, which
        /// stays valid until the key gets its own rules.
        revision: Option<Revision>,
    },
}

/// How a record that an access decision has read is validated at commit.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ReadValidation {
    Entry(ReadSetEntry),
    /// The read needs no read-set entry: another entry covers the record, or it is a time that
    /// `apply` checks separately.
    Implied,
    /// The read cannot be validated at commit, so a cryptographic operation must not depend on it.
    Untracked,
}

impl ReadValidation {
    /// Determines how the read of one record is validated at commit. `value` is `None` if the
    /// record was absent.
    pub fn for_record(record: &[u8], value: Option<&[u8]>) -> Result<Self, StateReadError> {
        Ok(Self::Entry(match (record, value) {
            ([tables::CLOCK | tables::TOKEN_DETAILS | tables::ISSUER_FETCH, ..], _)
            | ([tables::KEY_NAME | tables::TOKEN_DIGEST, ..], Some(_)) => {
                return Ok(Self::Implied);
            }
            ([tables::KEY | tables::KEY_NAME | tables::VERSION, ..], None) => {
                ReadSetEntry::Absent(record.to_vec())
            }
            ([tables::TOKEN, id @ ..], Some(_)) => {
                ReadSetEntry::Token(TokenId(id.try_into().map_err(|_| tables::malformed(record))?))
            }
            ([tables::KEY, ..], Some(value)) => ReadSetEntry::for_key(&parse(record, value)?),
            ([tables::VERSION, ..], Some(value)) => ReadSetEntry::for_version(
                tables::parse_version_at(record, 1)?.0,
                &parse(record, value)?,
            ),
            (_, None) if revisioned_kind(record).is_some() => ReadSetEntry::Absent(record.to_vec()),
            (_, Some(value)) if revisioned_kind(record).is_some() => ReadSetEntry::Revised {
                record: record.to_vec(),
                revision: revision_of(record, value)?,
            },
            _ => return Ok(Self::Untracked),
        }))
    }
}

/// Returns the audit log's name for the record's type, if records of that type start with their
/// revision.
fn revisioned_kind(record: &[u8]) -> Option<&'static str> {
    match *record.first()? {
        tables::ACCESS => Some("cluster"),
        tables::NAMESPACE => Some("namespace"),
        tables::ACCOUNT => Some("principal"),
        tables::ISSUER => Some("issuer"),
        tables::MACHINE => Some("machine"),
        tables::DENIED_CREDENTIAL => Some("credential"),
        _ => None,
    }
}

fn revision_of(record: &[u8], value: &[u8]) -> Result<Revision, StateReadError> {
    decode_first(value).map(|(revision, _)| revision).map_err(|_| tables::malformed(record))
}

impl ReadValidation {
    /// Returns the read-set entry for a record that was read while authorizing a change. Only
    /// access control state is tracked, because `apply` checks a change's other preconditions.
    pub fn entry_for_change(
        record: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<ReadSetEntry>, StateReadError> {
        Ok(match (record, value) {
            ([tables::KEY, ..], Some(value)) => {
                Some(ReadSetEntry::for_key_rules(&parse(record, value)?))
            }
            ([tables::VERSION | tables::KEY_NAME, ..], _) => None,
            _ => match Self::for_record(record, value)? {
                Self::Entry(entry) => Some(entry),
                Self::Implied | Self::Untracked => None,
            },
        })
    }
}

impl ReadSetEntry {
    /// Creates a read-set entry that requires the key to keep its current revision.
    pub fn for_key(Key { id, namespace, name, revision, .. }: &Key) -> Self {
        let (namespace, name) = (namespace.clone(), name.as_str().to_owned());
        Self::Key { id: *id, namespace, name, revision: *revision }
    }

    /// Creates a read-set entry that requires the key version to keep its current revision.
    pub fn for_version(key: KeyId, KeyVersion { version, revision, .. }: &KeyVersion) -> Self {
        Self::Version { key, version: *version, revision: *revision }
    }

    fn for_key_rules(Key { namespace, name, lifecycle, .. }: &Key) -> Self {
        let (namespace, name) = (namespace.clone(), name.to_string());
        Self::KeyRules { namespace, name, revision: Some(lifecycle.rules.revision) }
    }

    pub(super) fn is_current(&self, records: &impl Records) -> Result<bool, StateReadError> {
        Ok(match self {
            Self::Token(id) => records.get(&crate::at::token(*id))?.is_some(),
            Self::Key { id, namespace, name, revision } => {
                keys::view::key(records, namespace, name)?
                    .is_some_and(|key| (key.id, key.revision) == (*id, *revision))
            }
            Self::Version { key, version, revision } => {
                keys::view::version(records, *key, *version)?
                    .is_some_and(|stored| stored.revision == *revision)
            }
            Self::Absent(record) => records.get(record)?.is_none(),
            Self::Revised { record, revision } => {
                let current = records.get(record)?.map(|value| revision_of(record, &value));
                current.transpose()? == Some(*revision)
            }
            Self::KeyRules { namespace, name, revision } => keys::view::key(
                records, namespace, name,
            )?
            .is_some_and(|Key { lifecycle, .. }| {
                revision.map_or(lifecycle.rules.is_empty(), |it| it == lifecycle.rules.revision)
            }),
        })
    }

    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Token(_) => "token",
            Self::Key { .. } | Self::KeyRules { .. } => "key",
            Self::Version { .. } => "version",
            Self::Absent(record) | Self::Revised { record, .. } => {
                revisioned_kind(record).unwrap_or("absent")
            }
        }
    }

    /// Returns this entry as listed in an audit leaf. Only absent records are listed: tokens and
    /// keys have their own leaf fields, and the leaf's position implies the access rules in force.
    /// An absent key id is left blank because it is part of the caller's ciphertext.
    pub(super) fn to_leaf_dependency(&self) -> Option<merkle_log::LeafDependency> {
        let Self::Absent(record) = self else { return None };
        if revisioned_kind(record).is_some() {
            return None;
        }
        let name = record.strip_prefix(&[tables::KEY]).unwrap_or_default();
        let id = String::from_utf8_lossy(name).replace('\0', "/");
        Some(merkle_log::LeafDependency { what: self.kind().into(), id, revision: 0 })
    }
}
