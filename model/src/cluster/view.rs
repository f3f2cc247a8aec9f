//! Questions about the cluster, asked of one view.

use model_types::Time;

use super::place as at;
use super::settings::{CertificateNames, KekPolicy, Settings};
use super::state::Cluster;
use crate::machine::records::read;
use crate::machine::{Broken, Records};

pub fn cluster(records: &impl Records) -> Result<Option<Cluster>, Broken> {
    read(records, &at::cluster())
}

pub fn settings(records: &impl Records) -> Result<Settings, Broken> {
    Ok(read(records, &at::settings())?.unwrap_or_default())
}

/// The log's time.
pub fn now(records: &impl Records) -> Result<Time, Broken> {
    Ok(read(records, &at::clock())?.unwrap_or_default())
}

pub fn kek_policy(records: &impl Records) -> Result<KekPolicy, Broken> {
    Ok(read(records, &at::kek_policy())?.unwrap_or_default())
}

/// `None` until the first leader in format 4 has written them down.
pub fn certificate_names(records: &impl Records) -> Result<Option<CertificateNames>, Broken> {
    read(records, &at::certificate_names())
}

/// Whether the operators declared that the cluster keeps nothing of value.
pub fn is_development(records: &impl Records) -> Result<bool, Broken> {
    Ok(read(records, &at::development())?.unwrap_or_default())
}
