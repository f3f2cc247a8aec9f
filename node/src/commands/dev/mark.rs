//! Marks a cluster as one for development, with the operator key that lies beside it.

use std::error::Error;

use client::Client;
use model::SAFEGUARDS_FORMAT;
use wire::{Patch, SettingsPatch};

use super::plan::{Plan, PlannedNode};

/// A folder of an earlier program is marked at the start that finds format 4 in force.
pub(super) async fn mark(plan: &Plan) -> Result<(), Box<dyn Error>> {
    let (ca, token) =
        (files::read_text(&plan.dir.join("ca.pem"))?, files::read_text(&plan.dir.join("token"))?);
    let addresses = plan.nodes.iter().map(PlannedNode::address);
    let client = Client::builder(addresses).ca_pem(ca.as_str()).token(token.trim()).build()?;
    if client.settings().await?.development
        || client.cluster().await?.format < SAFEGUARDS_FORMAT.into()
    {
        return Ok(());
    }
    let keys = cli::kit::operator_keys(&[plan.operator_key()])?;
    let patch = SettingsPatch { development: Patch::Set(true), ..SettingsPatch::default() };
    client.update_settings(&cli::consent::sign(&client, patch, &keys, None).await?).await?;
    Ok(())
}
