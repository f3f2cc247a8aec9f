//! The operators' signatures under a change that loosens the settings.

use std::path::Path;

use client::Client;
use crypto::sign::OperatorKey;
use serde::{Deserialize, Serialize};
use terms::{ClusterId, Lineage, Span, Time};
use trust::signature::SETTINGS;
use trust::{Loosening, SettingsStatement};
use wire::{Bytes64, Patch, SettingsPatch};

use crate::{Failure, kit, target};

/// An hour less than a cluster takes, for clocks that differ.
const VALID: Span = Span(SettingsStatement::VALID_MAX.0 - Span::from_hours(1).0);

/// As a file it goes from one operator's machine to the next.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Signed {
    statement: Bytes64,
    signatures: Vec<Bytes64>,
}

/// The patch with the signatures of these keys, and with those that `file` has collected.
pub async fn sign(
    client: &Client,
    patch: SettingsPatch,
    keys: &[OperatorKey],
    file: Option<&Path>,
) -> Result<SettingsPatch, Failure> {
    let wanted = statement(client, &patch).await?;
    let Signed { statement, mut signatures } = match file.filter(|file| file.exists()) {
        Some(file) => read(file, &wanted)?,
        None => Signed { statement: Bytes64(trust::encode(&wanted)), signatures: Vec::new() },
    };
    let operators = client.operators().await?.operators;
    for key in keys {
        if !operators.iter().any(|operator| operator.0 == key.public().0) {
            let key = hex::encode(key.public().0);
            return Err(Failure::local(format_args!(
                "{key} is not an operator of this cluster: nothing is signed"
            )));
        }
        let signature = Bytes64(key.sign(SETTINGS, &statement.0).to_vec());
        if !signatures.contains(&signature) {
            signatures.push(signature);
        }
    }
    let signed = Signed { statement, signatures };
    if let Some(file) = file {
        target::replace(file, &serde_json::to_vec_pretty(&signed).map_err(Failure::local)?)?;
    }
    let signatures = Bytes64(signed.signatures.into_iter().flat_map(|one| one.0).collect());
    Ok(SettingsPatch { statement: Some(signed.statement), signatures: Some(signatures), ..patch })
}

async fn statement(client: &Client, patch: &SettingsPatch) -> Result<SettingsStatement, Failure> {
    let (cluster, in_force) = (client.cluster().await?, client.settings().await?);
    let wait =
        if let Patch::Set(wait) = patch.min_destruction_after { Some(Span(wait.0)) } else { None };
    let mut allows = Loosening::of(
        Span(in_force.min_destruction_after.0),
        wait,
        Some(patch.development == Patch::Set(true)),
    );
    if let (Some(in_force), Patch::Set(wanted)) = (in_force.audit, &patch.audit) {
        allows
            .extend(Loosening::of_retention(in_force.retention.0, wanted.retention.map(|it| it.0)));
    }
    let strange = || Failure::local("the server's ids are not 32 hexadecimal digits");
    Ok(SettingsStatement {
        lineage: Lineage::parse(&cluster.lineage_id).ok_or_else(strange)?,
        cluster: ClusterId::parse(&cluster.cluster_id).ok_or_else(strange)?,
        allows,
        expires_at: Time(wire::Time::now().0).plus(VALID),
    })
}

/// Each operator signs what they typed, whatever the file says.
fn read(file: &Path, wanted: &SettingsStatement) -> Result<Signed, Failure> {
    let signed: Signed =
        serde_json::from_str(&kit::read(file)?).map_err(|error| Failure::at(file, error))?;
    let found: SettingsStatement =
        trust::decode(&signed.statement.0).map_err(|error| Failure::at(file, error))?;
    let now = Time(wire::Time::now().0);
    let is_current = (now..=now.plus(SettingsStatement::VALID_MAX)).contains(&found.expires_at);
    if !is_current || *wanted != (SettingsStatement { expires_at: wanted.expires_at, ..found }) {
        return Err(Failure::at(
            file,
            "it is about another change or cluster, or has expired: begin with a new file",
        ));
    }
    Ok(signed)
}
