//! Read-only queries for credential issuers.

use model_types::Name;

use super::record_keys as at;
use super::state::{Issuer, IssuerBody, KeysFetched};
use crate::machine::records::{parse, range, read, table};
use crate::machine::{Broken, Records, tables};

pub fn issuer(records: &impl Records, name: &Name) -> Result<Option<Issuer>, Broken> {
    read(records, &at::issuer(name))
}

/// Returns all issuers, ordered by name.
pub fn issuers(records: &impl Records) -> Result<Vec<Issuer>, Broken> {
    table(records, tables::ISSUER)
}

pub fn issuer_body(records: &impl Records, issuer: &Issuer) -> Result<IssuerBody, Broken> {
    let prefix = at::parts(&issuer.name);
    parse(&prefix, &range::<Vec<u8>>(records, &prefix, None, u8::MAX.into())?.concat())
}

pub fn keys_fetched(records: &impl Records, name: &Name) -> Result<KeysFetched, Broken> {
    Ok(read(records, &at::fetched(name))?.unwrap_or_default())
}
