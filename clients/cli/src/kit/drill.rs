//! `recovery-kit drill`: reconstructs a recovery kit's private key from its secret shares, and
//! tests that it decrypts the copy of every KEK that the cluster has wrapped for that kit.
//!
//! The same test against a backup is in the `node` crate, which can open backups.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use serde::Serialize;
use wire::KekState;

use super::shares::{combine, hex_id};
use crate::display::output::{facts, notice};
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct Drill {
    /// A file with one secret share of the recovery kit; repeat for as many shares as the kit
    /// requires
    #[arg(long = "share", value_name = "FILE", value_hint = ValueHint::FilePath, required = true)]
    pub shares: Vec<PathBuf>,
    /// Test with this backup file, folder or bucket in place of the cluster
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "identity")]
    pub backup: Option<PathBuf>,
    /// A file with the private key that opens the backup; repeatable
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "backup")]
    pub identity: Vec<PathBuf>,
    /// The cluster whose backups to use, if the folder or bucket has those of several
    #[arg(long, value_name = "ID", value_parser = crate::backup::cluster_id, requires = "backup")]
    pub cluster: Option<model_types::ClusterId>,
}

#[derive(Serialize)]
struct DrillReport {
    kit: String,
    name: String,
    epochs: Vec<u32>,
}

impl Drill {
    pub(super) async fn run(
        &self,
        client: &Client,
        global: &GlobalOptions,
    ) -> Result<(), CliError> {
        global.show(&self.test(client).await?, |DrillReport { kit, name, epochs }| {
            facts([
                ("kit", format!("{kit} {name}")),
                ("opens", format!("the KEK of each epoch in use: {epochs:?}")),
            ])
        })
    }

    /// Uses the recovery kit's private key to decrypt the disaster-recovery (escrowed) copy of each
    /// KEK in use, and verifies the result against the KEK's stored check value.
    async fn test(&self, client: &Client) -> Result<DrillReport, CliError> {
        let kit = combine(&self.shares)?;
        let id = hex_id(&kit);
        let kits = client.recovery_kits().await?;
        let registered =
            kits.into_iter().find(|registered| registered.id == id).ok_or_else(|| {
                CliError::local(format_args!(
                    "the recovery kit {id} is not registered with this cluster"
                ))
            })?;
        if !registered.escrow.iter().any(|escrow| escrow.state == KekState::Active) {
            return Err(CliError::local("the active KEK has not been encrypted for this kit"));
        }
        for escrow in &registered.escrow {
            let mut kek = [0; 16];
            hex::decode_to_slice(&escrow.kek_id, &mut kek).map_err(CliError::local)?;
            let epoch = escrow.epoch;
            let copies = std::iter::once(&escrow.share).chain(&escrow.second_share);
            let copies: Vec<_> = copies.map(|copy| copy.0.clone()).collect();
            let count = copies.len();
            let intact = kit
                .intact_copies(copies, &kek, &escrow.canary.0)
                .map_err(|error| CliError::local(format_args!("epoch {epoch}: {error}")))?;
            if intact.len() < count {
                notice(format!(
                    "warning: an HSM got one of the two copies of epoch {epoch} wrong. The other \
                     works. Run `strongroom cluster rotate-kek` to have two again"
                ));
            }
        }
        let epochs = registered.escrow.iter().map(|escrow| escrow.epoch).collect();
        Ok(DrillReport { kit: id, name: registered.name, epochs })
    }
}
