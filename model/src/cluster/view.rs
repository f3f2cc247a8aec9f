//! Read-only queries for the cluster record and settings.

use model_types::{ServeOn, Time};

use super::record_keys as at;
use super::settings::{CertificateNames, KekPolicy, ProtocolSettings, Settings};
use super::state::Cluster;
use crate::machine::records::read;
use crate::machine::{Records, StateReadError};

pub fn cluster(records: &dyn Records) -> Result<Option<Cluster>, StateReadError> {
    read(records, &at::cluster())
}

/// Whether the cluster has switched to state format 8.
pub fn has_format_8(records: &dyn Records) -> Result<bool, StateReadError> {
    Ok(cluster(records)?.is_some_and(|cluster| cluster.format >= super::FORMAT_8))
}

pub fn settings(records: &dyn Records) -> Result<Settings, StateReadError> {
    Ok(read(records, &at::settings())?.unwrap_or_default())
}

/// Returns the replicated clock: the latest time of any applied command.
pub fn now(records: &dyn Records) -> Result<Time, StateReadError> {
    Ok(read(records, &at::clock())?.unwrap_or_default())
}

pub fn kek_policy(records: &dyn Records) -> Result<KekPolicy, StateReadError> {
    Ok(read(records, &at::kek_policy())?.unwrap_or_default())
}

/// Returns the names allowed in node certificates, or `None` until a leader has initialized them in
/// state format 4.
pub fn certificate_names(
    records: &dyn Records,
) -> Result<Option<CertificateNames>, StateReadError> {
    read(records, &at::certificate_names())
}

/// Whether the operators declared this a development cluster, which holds no valuable keys.
pub fn is_development(records: &dyn Records) -> Result<bool, StateReadError> {
    Ok(read(records, &at::development())?.unwrap_or_default())
}

/// Returns which nodes compute cryptographic operations.
pub fn serve_on(records: &dyn Records) -> Result<ServeOn, StateReadError> {
    Ok(read(records, &at::serve_on())?.unwrap_or(ServeOn::Leader))
}

/// Returns the zone in which the leader should be, if one is set.
pub fn preferred_zone(records: &dyn Records) -> Result<Option<String>, StateReadError> {
    read(records, &at::preferred_zone())
}

pub fn protocol_settings(records: &dyn Records) -> Result<ProtocolSettings, StateReadError> {
    Ok(read(records, &at::protocol_settings())?.unwrap_or_default())
}
