//! The things that a decision can rest on.

use model_types::{KeyId, Namespace, Revision, TokenId, Version};
use serde::{Deserialize, Serialize};

use trust::decode_first;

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
    /// A record about access. It begins with a revision that moves with all that it stands for.
    Revised {
        record: Vec<u8>,
        revision: Revision,
    },
    /// What policies know of a key. Changes rest on this alone, or they would supersede one another.
    KeyRules {
        namespace: Namespace,
        name: String,
        /// `None` where roles alone decided: that holds until the key has rules of its own.
        revision: Option<Revision>,
    },
}

/// What it means for a decision to have read a record.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Anchored {
    By(Anchor),
    /// It comes and goes with a record that is read too, or it is a time, which `apply` compares by itself.
    Implied,
    /// Nothing compares it, so no use may depend on it.
    No,
}

impl Anchored {
    pub fn of(record: &[u8], value: Option<&[u8]>) -> Result<Self, Broken> {
        Ok(Self::By(match (record, value) {
            ([tables::CLOCK | tables::TOKEN_DETAILS | tables::ISSUER_FETCH, ..], _)
            | ([tables::KEY_NAME | tables::TOKEN_DIGEST, ..], Some(_)) => {
                return Ok(Self::Implied);
            }
            ([tables::KEY | tables::KEY_NAME | tables::VERSION, ..], None) => {
                Anchor::Absent(record.to_vec())
            }
            ([tables::TOKEN, id @ ..], Some(_)) => {
                Anchor::Token(TokenId(id.try_into().map_err(|_| tables::malformed(record))?))
            }
            ([tables::KEY, ..], Some(value)) => Anchor::of_key(&parse(record, value)?),
            ([tables::VERSION, ..], Some(value)) => {
                Anchor::of_version(tables::version_of(record, 1)?.0, &parse(record, value)?)
            }
            (_, None) if revised(record).is_some() => Anchor::Absent(record.to_vec()),
            (_, Some(value)) if revised(record).is_some() => {
                Anchor::Revised { record: record.to_vec(), revision: revision_of(record, value)? }
            }
            _ => return Ok(Self::No),
        }))
    }
}

/// The word for a table whose records begin with their revision.
fn revised(record: &[u8]) -> Option<&'static str> {
    match *record.first()? {
        tables::ACCESS => Some("cluster"),
        tables::NAMESPACE => Some("namespace"),
        tables::ACCOUNT => Some("principal"),
        tables::ISSUER => Some("issuer"),
        tables::MACHINE => Some("machine"),
        tables::REFUSED => Some("credential"),
        _ => None,
    }
}

fn revision_of(record: &[u8], value: &[u8]) -> Result<Revision, Broken> {
    decode_first(value).map(|(revision, _)| revision).map_err(|_| tables::malformed(record))
}

impl Anchored {
    /// The same for a change, which compares by itself what else it needs.
    pub fn of_change(record: &[u8], value: Option<&[u8]>) -> Result<Option<Anchor>, Broken> {
        Ok(match (record, value) {
            ([tables::KEY, ..], Some(value)) => Some(Anchor::of_rules(&parse(record, value)?)),
            ([tables::VERSION | tables::KEY_NAME, ..], _) => None,
            _ => match Self::of(record, value)? {
                Self::By(anchor) => Some(anchor),
                Self::Implied | Self::No => None,
            },
        })
    }
}

impl Anchor {
    pub fn of_key(Key { id, namespace, name, revision, .. }: &Key) -> Self {
        let (namespace, name) = (namespace.clone(), name.as_str().to_owned());
        Self::Key { id: *id, namespace, name, revision: *revision }
    }

    pub fn of_version(key: KeyId, KeyVersion { version, revision, .. }: &KeyVersion) -> Self {
        Self::Version { key, version: *version, revision: *revision }
    }

    fn of_rules(Key { namespace, name, life, .. }: &Key) -> Self {
        let (namespace, name) = (namespace.clone(), name.to_string());
        Self::KeyRules { namespace, name, revision: Some(life.rules.revision) }
    }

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
            Self::Revised { record, revision } => {
                let found = records.get(record)?.map(|value| revision_of(record, &value));
                found.transpose()? == Some(*revision)
            }
            Self::KeyRules { namespace, name, revision } => {
                keys::view::key(records, namespace, name)?.is_some_and(|Key { life, .. }| {
                    revision.map_or(life.rules.are_none(), |it| it == life.rules.revision)
                })
            }
        })
    }

    pub(super) fn what(&self) -> &'static str {
        match self {
            Self::Token(_) => "token",
            Self::Key { .. } | Self::KeyRules { .. } => "key",
            Self::Version { .. } => "version",
            Self::Absent(record) | Self::Revised { record, .. } => {
                revised(record).unwrap_or("absent")
            }
        }
    }

    /// An absence as a leaf lists it; the others stand with its caller and its keys. An absent id is bytes of
    /// what was sent as a ciphertext, and is left out. So is what is about access: the place of the leaf says
    /// which changes of that were in force.
    pub(super) fn listed(&self) -> Option<merkle_log::Anchor> {
        let Self::Absent(record) = self else { return None };
        if revised(record).is_some() {
            return None;
        }
        let name = record.strip_prefix(&[tables::KEY]).unwrap_or_default();
        let id = String::from_utf8_lossy(name).replace('\0', "/");
        Some(merkle_log::Anchor { what: self.what().into(), id, revision: 0 })
    }
}
