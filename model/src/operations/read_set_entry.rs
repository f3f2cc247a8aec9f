//! Read-set entries: the records that an access decision depends on, which are validated again at
//! commit.

use model_types::{KeyId, Namespace, Revision, TokenId, Version};
use serde::{Deserialize, Serialize};

use trust::decode_first;

use crate::keys::{self, Key, KeyVersion};
use crate::machine::records::parse;
use crate::machine::{Records, StateReadError, tables};

/// Identifies a record that was read to authorize a request, and what must still be true of it at
/// commit. Most variants compare its revision, which is the Raft index of its last change and so
/// never repeats.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum ReadSetEntry {
    /// The bearer token that authenticated the request must still exist at commit. No revision is
    /// compared, because a token's record changes only to extend its expiry, and token ids are
    /// never reused.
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
    /// No record had this storage key when the request was authorized, and none may have it at
    /// commit.
    Absent(#[serde(deserialize_with = "serde_bytes::deserialize")] Vec<u8>),
    /// An access control record, such as a namespace, must have the same revision at commit as when
    /// the request was authorized. The revision is the record's first field, and also changes when
    /// related role bindings or policies do.
    Revised {
        #[serde(deserialize_with = "serde_bytes::deserialize")]
        record: Vec<u8>,
        revision: Revision,
    },
    /// A key's policies, and the attributes that policies can read, must be unchanged at commit.
    /// Requests that modify a key use this instead of the key's full revision, so that two
    /// concurrent modifications do not force each other to retry.
    KeyRules {
        namespace: Namespace,
        name: String,
        /// The revision that the key's access rules must still have at commit. `None` if the
        /// request was authorized by roles alone; it then stays authorized unless the key gets
        /// access rules of its own.
        revision: Option<Revision>,
    },
    /// The request executes this approval, which must still be open and have an unchanged target. If the
    /// request succeeds, the same log entry marks the approval as executed.
    Approval(model_types::ApprovalId),
}

/// How a record that an access decision has read is validated at commit.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ReadValidation {
    Entry(ReadSetEntry),
    /// The record need not be checked for changes at commit. Either any change to it also changes
    /// another record that is checked, or it holds a time that the state machine checks separately.
    Implied,
    /// The state machine cannot check at commit whether this record has changed, so it must not be
    /// read to authorize a cryptographic operation.
    Untracked,
}

impl ReadValidation {
    /// For a record that was read to authorize a request, determines how to check at commit that it
    /// has not changed. `value` is `None` if the record did not exist.
    pub fn for_record(record: &[u8], value: Option<&[u8]>) -> Result<Self, StateReadError> {
        Ok(Self::Entry(match (record, value) {
            (
                [
                    tables::CLOCK
                    | tables::TOKEN_DETAILS
                    | tables::ISSUER_FETCH
                    | tables::KEY_ATTRIBUTES,
                    ..,
                ],
                _,
            )
            | ([tables::KEY_NAME | tables::TOKEN_DIGEST, ..], Some(_)) => {
                return Ok(Self::Implied);
            }
            // A revocation joins a read set only from state format 7 on.
            ([tables::KEY | tables::KEY_NAME | tables::VERSION | tables::REVOCATION, ..], None) => {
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

/// If this storage key belongs to an access control record whose first field is its revision,
/// returns the name of that kind of record, as written to the audit log.
fn revisioned_kind(record: &[u8]) -> Option<&'static str> {
    match *record.first()? {
        tables::ACCESS => Some("cluster"),
        tables::NAMESPACE => Some("namespace"),
        tables::ACCOUNT => Some("principal"),
        tables::ISSUER => Some("issuer"),
        tables::MACHINE => Some("machine"),
        tables::DENIED_CREDENTIAL | tables::CLIENT_CERTIFICATE | tables::ACCESS_KEY => {
            Some("credential")
        }
        tables::KEY_GRANT => Some("grant"),
        tables::CA => Some("ca"),
        tables::CERTIFICATE_PROFILE => Some("profile"),
        tables::ACME_BINDING => Some("acme_binding"),
        tables::PROTOCOL_SETTINGS => Some("settings"),
        _ => None,
    }
}

fn revision_of(record: &[u8], value: &[u8]) -> Result<Revision, StateReadError> {
    decode_first(value).map(|(revision, _)| revision).map_err(|_| tables::malformed(record))
}

impl ReadValidation {
    /// For a record that was read to authorize a state change, returns the condition to check again
    /// at commit. Only access control records need one, because the state machine checks the
    /// change's other preconditions when it applies it.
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
        let namespace = namespace.clone();
        let name = name.as_str().to_owned();
        Self::Key { id: *id, namespace, name, revision: *revision }
    }

    /// Creates a read-set entry that requires the key version to keep its current revision.
    pub fn for_version(key: KeyId, KeyVersion { version, revision, .. }: &KeyVersion) -> Self {
        Self::Version { key, version: *version, revision: *revision }
    }

    fn for_key_rules(Key { namespace, name, lifecycle, .. }: &Key) -> Self {
        let namespace = namespace.clone();
        let name = name.to_string();
        Self::KeyRules { namespace, name, revision: Some(lifecycle.rules.revision) }
    }

    /// Whether a cryptographic operation can have produced this entry. Validating any other entry
    /// may fail to decode a record, which stops every replica.
    pub fn is_valid_for_operation(&self) -> bool {
        match self {
            Self::Token(_) | Self::Key { .. } | Self::Version { .. } => true,
            Self::Absent(record) => {
                ReadValidation::for_record(record, None).ok()
                    == Some(ReadValidation::Entry(self.clone()))
            }
            Self::Revised { record, .. } => revisioned_kind(record).is_some(),
            // Only the leader checks approvals.
            Self::KeyRules { .. } | Self::Approval(_) => false,
        }
    }

    pub(super) fn is_current(&self, records: &dyn Records) -> Result<bool, StateReadError> {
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
            Self::Approval(id) => match crate::view::approval(records, *id)? {
                Some(approval) => {
                    approval.closed.is_none() && approval.has_unchanged_targets(records)?
                }
                None => false,
            },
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
            Self::Approval(_) => "approval",
            Self::Key { .. } | Self::KeyRules { .. } => "key",
            Self::Version { .. } => "version",
            Self::Absent(record) | Self::Revised { record, .. } => {
                revisioned_kind(record).unwrap_or("absent")
            }
        }
    }

    /// Converts this read-set entry for the audit log. Returns `None` unless the entry says that a
    /// key or key version was missing, because the audit log already shows which token, keys and
    /// access rules a request used.
    ///
    /// If a lookup by key id failed, the id is left blank, because it came from the caller's
    /// ciphertext, which must not be logged.
    pub(super) fn to_leaf_dependency(&self) -> Option<merkle_log::LeafDependency> {
        let Self::Absent(record) = self else { return None };
        if revisioned_kind(record).is_some() || record.first() == Some(&tables::REVOCATION) {
            return None;
        }
        let name = record.strip_prefix(&[tables::KEY]).unwrap_or_default();
        let id = String::from_utf8_lossy(name).replace('\0', "/");
        Some(merkle_log::LeafDependency { what: self.kind().into(), id, revision: 0 })
    }
}
