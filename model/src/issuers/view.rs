//! Read-only queries for credential issuers.

use model_types::Name;

use super::record_keys as at;
use super::state::{Issuer, IssuerBody, JwksFetchStatus};
use crate::access::CredentialId;
use crate::access::view::is_suspended;
use crate::machine::records::{parse, range, read, table};
use crate::machine::{Records, StateReadError, tables};

pub fn issuer(records: &dyn Records, name: &Name) -> Result<Option<Issuer>, StateReadError> {
    read(records, &at::issuer(name))
}

/// Returns all issuers, ordered by name.
pub fn issuers(records: &dyn Records) -> Result<Vec<Issuer>, StateReadError> {
    table(records, tables::ISSUER)
}

/// Like [`issuers`], but without those that a restore has suspended.
pub fn active_issuers(records: &dyn Records) -> Result<Vec<Issuer>, StateReadError> {
    let mut active = Vec::new();
    for issuer in issuers(records)? {
        if !is_suspended(records, &CredentialId::Issuer(issuer.name.clone()))? {
            active.push(issuer);
        }
    }
    Ok(active)
}

pub fn issuer_body(records: &dyn Records, issuer: &Issuer) -> Result<IssuerBody, StateReadError> {
    let prefix = at::parts(&issuer.name);
    parse(&prefix, &range::<Vec<u8>>(records, &prefix, None, u8::MAX.into())?.concat())
}

pub fn jwks_fetch_status(
    records: &dyn Records,
    name: &Name,
) -> Result<JwksFetchStatus, StateReadError> {
    Ok(read(records, &at::fetched(name))?.unwrap_or_default())
}
