//! Read-only queries for the cluster's CA.

use super::record_keys as at;
use super::state::{ClusterCa, FormerClusterCa, NextClusterCa};
use crate::machine::records::read;
use crate::machine::{Records, StateReadError};

pub fn cluster_ca(records: &dyn Records) -> Result<Option<ClusterCa>, StateReadError> {
    read(records, &at::cluster_ca())
}

/// Returns the announced CA that has not started issuing yet, if any.
pub fn next_cluster_ca(records: &dyn Records) -> Result<Option<NextClusterCa>, StateReadError> {
    read(records, &at::next_cluster_ca())
}

/// Returns the previous CA, if it is still trusted.
pub fn former_cluster_ca(records: &dyn Records) -> Result<Option<FormerClusterCa>, StateReadError> {
    read(records, &at::former_cluster_ca())
}

/// Returns the PEM certificates of all CAs that clients must trust, the issuing CA first.
pub fn trusted_cluster_cas(records: &dyn Records) -> Result<Vec<String>, StateReadError> {
    let all = [
        cluster_ca(records)?,
        next_cluster_ca(records)?.map(|next| next.authority),
        former_cluster_ca(records)?.map(|former| former.authority),
    ];
    Ok(all.into_iter().flatten().map(|authority| authority.certificate_pem).collect())
}
