//! Turns on the `development` setting of a `dev` cluster, signing with the operator key in its
//! directory.

use std::error::Error;

use client::Client;
use wire::{Patch, SettingsPatch};

use super::plan::ClusterPlan;

/// Turns on the cluster's `development` setting, which lets settings be changed without operator
/// signatures, except for `minting` (whether admins may grant themselves roles).
pub(super) async fn mark_as_development(plan: &ClusterPlan) -> Result<(), Box<dyn Error>> {
    let ca = files::read_text(&plan.dir.join("ca.pem"))?;
    let token = files::read_text(&plan.dir.join("token"))?;

    let client =
        Client::builder(plan.addresses()).ca_pem(ca.as_str()).token(token.trim()).build()?;
    if client.settings().await?.development {
        return Ok(());
    }
    let keys = cli::kit::operator_keys(&[plan.operator_key()])?;
    let patch = SettingsPatch { development: Patch::Set(true), ..SettingsPatch::default() };
    client.update_settings(&cli::consent::sign(&client, patch, &keys, None).await?).await?;
    Ok(())
}
