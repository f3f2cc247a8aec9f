//! A copy in memory of the access records, with all the values that they have had.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use model_types::{KeyId, KeyName, Name, Namespace, Purpose, Scope, Time};
use serde::de::DeserializeOwned;

use super::state::{HistoryEntry, entry_prefix, parse_entry_key};
use crate::machine::records::parse;
use crate::machine::tables::{self, record_key, scope_part};
use crate::machine::{Principal, Record, Records, StateReadError};
use crate::{
    Account, AcmeBinding, Binding, CertificateProfile, CredentialId, Grant, Issuer, Key, Machine,
    Policy, Token, TokenDetails, at,
};

/// The most records that are read at once, because an open view holds memory.
const PAGE_SIZE: usize = 1_000;

/// A point in the history. The Raft index orders the changes within one millisecond.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Moment {
    pub time: Time,
    pub index: u64,
}

/// The moments from a start up to an end, which is not included.
pub type Interval = Range<Moment>;

impl Moment {
    pub const MIN: Self = Self::start_of(Time(0));
    pub const MAX: Self = Self::end_of(Time(u64::MAX));

    pub const fn start_of(time: Time) -> Self {
        Self { time, index: 0 }
    }

    pub const fn end_of(time: Time) -> Self {
        Self { time, index: u64::MAX }
    }
}

/// The value that a record had during an interval.
#[derive(Clone, Debug)]
pub struct RecordVersion<T> {
    pub interval: Interval,
    /// Who wrote the value, if the history reaches back that far.
    pub by: Option<Principal>,
    pub value: T,
}

type Versions<T> = Result<Vec<RecordVersion<T>>, StateReadError>;

/// The access records as they were at any moment up to one Raft index.
#[derive(Debug)]
pub struct PastRecords {
    last_index: u64,
    /// Each record's values, oldest first.
    records: BTreeMap<Vec<u8>, Vec<RecordVersion<Vec<u8>>>>,
}

impl PastRecords {
    /// Copies the records that decide access to `key`, or to all keys. `state` must have applied
    /// `last_index`. It may keep changing between reads, because the history undoes those changes.
    pub fn load(
        state: &dyn Records,
        last_index: u64,
        key: Option<&Key>,
    ) -> Result<Self, StateReadError> {
        use tables::{
            ACCOUNT, ACME_BINDING, BINDING, CERTIFICATE_PROFILE, ISSUER, KEY, KEY_GRANT, KEY_NAME,
            MACHINE, NAMESPACE, POLICY, POLICY_DOCUMENT, SUSPENDED_CREDENTIAL, TOKEN,
            TOKEN_DETAILS,
        };
        let mut past = Self { last_index, records: BTreeMap::new() };
        for table in
            [TOKEN, TOKEN_DETAILS, ACCOUNT, MACHINE, ISSUER, SUSPENDED_CREDENTIAL, NAMESPACE]
        {
            past.copy(state, &[table])?;
        }
        if key.is_none_or(|key| key.purpose == Purpose::CertificateAuthority) {
            past.copy(state, &[CERTIFICATE_PROFILE])?;
            past.copy(state, &[ACME_BINDING])?;
        }
        let Some(key) = key else {
            for table in [BINDING, POLICY, POLICY_DOCUMENT, KEY_GRANT, KEY, KEY_NAME] {
                past.copy(state, &[table])?;
            }
            return Ok(past);
        };
        past.copy(state, &at::key_name(key.id))?;
        past.copy(state, &record_key(POLICY_DOCUMENT, &[&key.id.0]))?;
        let mut scopes = vec![Scope::Cluster, Scope::Namespace(key.namespace.clone())];
        for name in past.key_names(key.id)? {
            let (namespace, name) = name.value;
            past.copy(state, &at::key(&namespace, &name))?;
            scopes.push(Scope::Key(namespace, name));
        }
        for scope in &scopes {
            for table in [BINDING, POLICY, KEY_GRANT] {
                past.copy(state, &in_scope(table, scope))?;
            }
        }
        Ok(past)
    }

    fn copy(&mut self, state: &dyn Records, prefix: &[u8]) -> Result<(), StateReadError> {
        // Read the current values before the history. If a record changes in between, the history
        // then has the entry that is needed to undo that change.
        let mut current = BTreeMap::from_iter(scan_all(state, prefix)?);
        let stored = scan_all(state, &entry_prefix(prefix))?;
        let entries = stored.iter().map(|(key, bytes)| Ok((parse_entry_key(key)?, bytes)));
        let mut entries = entries.collect::<Result<Vec<_>, StateReadError>>()?;
        entries.sort_by_key(|(record_and_index, _)| *record_and_index);
        for changes in entries.chunk_by(|((one, _), _), ((other, _), _)| one == other) {
            let ((record, _), _) = changes[0];
            let mut last = current.remove(record);
            let mut versions = Vec::with_capacity(1);
            let mut start = Moment::MIN;
            let mut by = None;
            for &((_, index), bytes) in changes {
                let entry: HistoryEntry = parse(record, bytes)?;
                if index > self.last_index {
                    last = entry.before;
                    break;
                }
                let end = Moment { time: entry.at.max(start.time), index };
                versions.extend(entry.before.map(|value| RecordVersion {
                    interval: start..end,
                    by,
                    value,
                }));
                start = end;
                by = Some(entry.by);
            }
            versions.extend(last.map(|value| RecordVersion {
                interval: start..Moment::MAX,
                by,
                value,
            }));
            self.records.insert(record.to_vec(), versions);
        }
        for (record, value) in current {
            let unchanged = RecordVersion { interval: Moment::MIN..Moment::MAX, by: None, value };
            self.records.insert(record, vec![unchanged]);
        }
        Ok(())
    }

    /// The records at one moment, for the queries in [`crate::view`]. A key or credential can appear
    /// before its `created_at`, because creating it leaves no entry in the history.
    pub fn at(&self, moment: Moment) -> impl Records {
        RecordsAt { past: self, moment }
    }

    /// The moments at which a namespace changed, or one of its keys or that key's AWS policy.
    pub fn resource_changes(
        &self,
        namespace: &Namespace,
        key: Option<KeyId>,
    ) -> Result<BTreeSet<Moment>, StateReadError> {
        let mut records = vec![record_key(tables::NAMESPACE, &[namespace.as_bytes()])];
        if let Some(id) = key {
            let document = record_key(tables::POLICY_DOCUMENT, &[&id.0]);
            records.extend(self.under(&document).map(|(part, _)| part.clone()));
            records
                .extend(self.key_names(id)?.iter().map(|name| at::key(namespace, &name.value.1)));
            records.push(at::key_name(id));
        }
        let versions = records.iter().filter_map(|record| self.records.get(record)).flatten();
        Ok(versions.flat_map(|version| [version.interval.start, version.interval.end]).collect())
    }

    /// The ids of all copied keys, by namespace.
    pub fn key_ids(&self) -> Result<BTreeMap<Namespace, Vec<KeyId>>, StateReadError> {
        let mut ids = BTreeMap::<_, Vec<_>>::new();
        for (record, _) in self.under(&[tables::KEY_NAME]) {
            let id = at::parse_key_name(record)?;
            if let Some(RecordVersion { value: (namespace, _), .. }) = self.key_names(id)?.pop() {
                ids.entry(namespace).or_default().push(id);
            }
        }
        Ok(ids)
    }

    pub fn key_names(&self, id: KeyId) -> Versions<(Namespace, KeyName)> {
        self.versions(&at::key_name(id))
    }

    /// The keys that have had this name.
    pub fn keys_named(&self, namespace: &Namespace, name: &KeyName) -> Versions<Key> {
        self.versions(&at::key(namespace, name))
    }

    pub fn bindings(&self, scope: &Scope) -> Versions<Binding> {
        self.versions_under(&in_scope(tables::BINDING, scope))
    }

    pub fn grants(&self, key: &Scope) -> Versions<Grant> {
        self.versions_under(&in_scope(tables::KEY_GRANT, key))
    }

    /// The profiles of the CA that has this key.
    pub fn profiles(&self, key: KeyId) -> Versions<CertificateProfile> {
        self.versions_under(&record_key(tables::CERTIFICATE_PROFILE, &[&key.0]))
    }

    /// The ACME bindings of the CA that has this key.
    pub fn acme_bindings(&self, key: KeyId) -> Versions<AcmeBinding> {
        let mut all = self.versions_under::<AcmeBinding>(&[tables::ACME_BINDING])?;
        all.retain(|binding| binding.value.secret_from.0 == key);
        Ok(all)
    }

    pub fn policies(
        &self,
        scope: &Scope,
    ) -> Result<Vec<(Name, RecordVersion<Policy>)>, StateReadError> {
        let prefix = in_scope(tables::POLICY, scope);
        let mut all = Vec::new();
        for (record, _) in self.under(&prefix) {
            let id = Name::new(String::from_utf8_lossy(&record[prefix.len()..]))
                .map_err(|_| tables::malformed(record))?;
            all.extend(self.versions(record)?.into_iter().map(|version| (id.clone(), version)));
        }
        Ok(all)
    }

    /// Who wrote the AWS policy that a key had at `moment`.
    pub fn document_author(&self, key: KeyId, moment: Moment) -> Option<Principal> {
        let prefix = record_key(tables::POLICY_DOCUMENT, &[&key.0]);
        let parts = self.under(&prefix).filter_map(|(_, versions)| version_at(versions, moment));
        parts.max_by_key(|part| part.interval.start)?.by.clone()
    }

    /// Returns a token's last value and its details. Login sessions have no history, and give
    /// `None`.
    pub fn token(
        &self,
        id: model_types::TokenId,
    ) -> Result<Option<(RecordVersion<Token>, TokenDetails)>, StateReadError> {
        let details = self.versions::<TokenDetails>(&at::token_details(id))?.pop();
        let details =
            details.map(|version| version.value).filter(|details| details.session.is_none());
        Ok(self.versions(&at::token(id))?.pop().zip(details))
    }

    pub fn machine(&self, id: model_types::MachineId) -> Versions<Machine> {
        self.versions(&at::machine(id))
    }

    pub fn issuer(&self, name: &Name) -> Versions<Issuer> {
        self.versions(&record_key(tables::ISSUER, &[name.as_bytes()]))
    }

    pub fn account(&self, principal: &Principal) -> Versions<Account> {
        self.versions(&at::account(principal))
    }

    /// The intervals in which a restore had suspended a credential.
    pub fn suspensions(&self, id: &CredentialId) -> Vec<Interval> {
        let versions = self.records.get(&id.record()).into_iter().flatten();
        versions.map(|version| version.interval.clone()).collect()
    }

    fn versions<T: DeserializeOwned>(&self, record: &[u8]) -> Versions<T> {
        self.records
            .get(record)
            .into_iter()
            .flatten()
            .map(|version| decode(record, version))
            .collect()
    }

    fn versions_under<T: DeserializeOwned>(&self, prefix: &[u8]) -> Versions<T> {
        self.under(prefix)
            .flat_map(|(record, versions)| versions.iter().map(|version| decode(record, version)))
            .collect()
    }

    fn under<'a>(
        &'a self,
        prefix: &'a [u8],
    ) -> impl Iterator<Item = (&'a Vec<u8>, &'a Vec<RecordVersion<Vec<u8>>>)> {
        let following = self.records.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        following.take_while(move |(record, _)| record.starts_with(prefix))
    }
}

struct RecordsAt<'a> {
    past: &'a PastRecords,
    moment: Moment,
}

impl Records for RecordsAt<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        let version = self.past.records.get(key).and_then(|all| version_at(all, self.moment));
        Ok(version.map(|version| version.value.clone()))
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        let records = self.past.under(prefix).filter(|(key, _)| Some(key.as_slice()) > after);
        let present = records.filter_map(|(key, versions)| {
            Some((key.clone(), version_at(versions, self.moment)?.value.clone()))
        });
        Ok(present.take(limit).collect())
    }
}

fn version_at<T>(versions: &[RecordVersion<T>], moment: Moment) -> Option<&RecordVersion<T>> {
    let position = versions.partition_point(|version| version.interval.end <= moment);
    versions.get(position).filter(|version| version.interval.start <= moment)
}

fn decode<T: DeserializeOwned>(
    record: &[u8],
    version: &RecordVersion<Vec<u8>>,
) -> Result<RecordVersion<T>, StateReadError> {
    let value = parse(record, &version.value)?;
    Ok(RecordVersion { interval: version.interval.clone(), by: version.by.clone(), value })
}

/// The storage keys of bindings, policies and grants all start with their scope.
fn in_scope(table: u8, scope: &Scope) -> Vec<u8> {
    record_key(table, &[&scope_part(scope)])
}

fn scan_all(state: &dyn Records, prefix: &[u8]) -> Result<Vec<Record>, StateReadError> {
    let mut all: Vec<Record> = Vec::new();
    loop {
        let page = state.scan(prefix, all.last().map(|(key, _)| key.as_slice()), PAGE_SIZE)?;
        let is_last = page.len() < PAGE_SIZE;
        all.extend(page);
        if is_last {
            return Ok(all);
        }
    }
}
