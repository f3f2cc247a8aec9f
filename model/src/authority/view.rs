//! Questions about the CA, asked of one view.

use super::place as at;
use super::state::{Authority, FormerAuthority, NextAuthority};
use crate::machine::records::read;
use crate::machine::{Broken, Records};

pub fn authority(records: &impl Records) -> Result<Option<Authority>, Broken> {
    read(records, &at::authority())
}

/// The CA that issues when its time has come.
pub fn next_authority(records: &impl Records) -> Result<Option<NextAuthority>, Broken> {
    read(records, &at::next_authority())
}

/// The CA before, while what it issued is still good.
pub fn former_authority(records: &impl Records) -> Result<Option<FormerAuthority>, Broken> {
    read(records, &at::former_authority())
}

/// The certificates of the CAs that callers have to trust, that of the issuing one first.
pub fn trusted_authorities(records: &impl Records) -> Result<Vec<String>, Broken> {
    let all = [
        authority(records)?,
        next_authority(records)?.map(|next| next.authority),
        former_authority(records)?.map(|former| former.authority),
    ];
    Ok(all.into_iter().flatten().map(|authority| authority.certificate_pem).collect())
}
