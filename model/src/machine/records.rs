//! Where records are read from.
//!
//! A record is bytes under a key of bytes; the first byte of a key tells its table.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use thiserror::Error;
use trust::decode;

/// The state can not be read, so nothing can be decided. The replica stops.
#[derive(Clone, Debug, Error)]
#[error("a record can not be read: {0}")]
pub struct Broken(pub String);

/// The key and the value of one record.
pub type Record = (Vec<u8>, Vec<u8>);

/// What holds the records: a snapshot and sled in a replica, a map in a restore and in tests.
pub trait Records {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Broken>;

    /// Up to `limit` records whose key begins with `prefix` and is greater than `after`, in order.
    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, Broken>;
}

/// What to put (`Some`) or remove (`None`), by record key.
pub type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

impl Records for BTreeMap<Vec<u8>, Vec<u8>> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Broken> {
        Ok(BTreeMap::get(self, key).cloned())
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, Broken> {
        let from = after.filter(|after| *after > prefix).unwrap_or(prefix).to_vec();
        Ok(self
            .range(from..)
            .take_while(|(key, _)| key.starts_with(prefix))
            .filter(|(key, _)| after.is_none_or(|after| key.as_slice() > after))
            .take(limit)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }
}

/// Reads one record of a known type.
pub(crate) fn read<T: DeserializeOwned>(
    records: &impl Records,
    key: &[u8],
) -> Result<Option<T>, Broken> {
    records.get(key)?.map(|bytes| parse(key, &bytes)).transpose()
}

/// Decodes a record, saying which one when it does not decode.
pub(crate) fn parse<T: DeserializeOwned>(key: &[u8], bytes: &[u8]) -> Result<T, Broken> {
    decode(bytes).map_err(|error| Broken(format!("record {key:02x?}: {error}")))
}

/// Reads a table whole: members, epochs, joins, tokens.
pub(crate) fn table<T: DeserializeOwned>(
    records: &impl Records,
    table: u8,
) -> Result<Vec<T>, Broken> {
    records
        .scan(&[table], None, WHOLE)?
        .iter()
        .map(|(record, bytes)| parse(record, bytes))
        .collect()
}

/// The records under a prefix, from the one after `prefix` and `after` on.
pub(crate) fn range<T: DeserializeOwned>(
    records: &impl Records,
    prefix: &[u8],
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<T>, Broken> {
    let after = after.map(|after| [prefix, after].concat());
    let found = records.scan(prefix, after.as_deref(), limit)?;
    found.iter().map(|(record, bytes)| parse(record, bytes)).collect()
}

/// More than any table read whole holds.
pub(crate) const WHOLE: usize = 100_000;
