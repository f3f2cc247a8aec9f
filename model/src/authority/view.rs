//! Read-only queries for the cluster's CA.

use super::record_keys as at;
use super::state::{Authority, FormerAuthority, NextAuthority};
use crate::machine::records::read;
use crate::machine::{Records, StateReadError};

pub fn authority(records: &dyn Records) -> Result<Option<Authority>, StateReadError> {
    read(records, &at::authority())
}

/// Returns the announced CA that has not started issuing yet, if any.
pub fn next_authority(records: &dyn Records) -> Result<Option<NextAuthority>, StateReadError> {
    read(records, &at::next_authority())
}

/// Returns the previous CA, if it is still trusted.
pub fn former_authority(records: &dyn Records) -> Result<Option<FormerAuthority>, StateReadError> {
    read(records, &at::former_authority())
}

/// Returns the PEM certificates of all CAs that clients must trust, the issuing CA first.
pub fn trusted_authorities(records: &dyn Records) -> Result<Vec<String>, StateReadError> {
    let all = [
        authority(records)?,
        next_authority(records)?.map(|next| next.authority),
        former_authority(records)?.map(|former| former.authority),
    ];
    Ok(all.into_iter().flatten().map(|authority| authority.certificate_pem).collect())
}
