//! `audit prune`: gives up the oldest leaves.

use clap::Args;
use client::Client;
use hex::FromHex;
use merkle_log::Hash;
use trust::Loosening;
use wire::PruneAudit;

use crate::consent::{self, Signers};
use crate::kit::operator_keys;
use crate::output::confirm;
use crate::{Failure, Global};

#[derive(Args, Debug)]
pub struct Prune {
    /// The first leaf that stays. If those before it are younger than 90 days, the operators must sign
    #[arg(long, value_name = "LEAF")]
    before: u64,
    /// The SHA-256 of the export that has the pruned leaves, for the record
    #[arg(long, value_name = "HEX", value_parser = |text: &str| Hash::from_hex(text).map_err(|_| "expected 64 hexadecimal digits"))]
    archived_sha256: Option<Hash>,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    signers: Signers,
}

impl Prune {
    pub(super) async fn run(self, client: &Client, global: &Global) -> Result<(), Failure> {
        let Self { before, archived_sha256: archived, yes, signers } = self;
        confirm(&format!("No node will have the leaves before {before} any more."), yes)?;
        let mut prune = PruneAudit {
            before,
            archived_sha256: archived.map(hex::encode),
            ..PruneAudit::default()
        };
        let pruned = match client.prune_audit(&prune).await {
            Err(refusal) if signers.may_overcome(&refusal) => {
                let (allows, keys) = (
                    vec![Loosening::Prune { before, archived }],
                    operator_keys(&signers.operator_keys)?,
                );
                let signed =
                    consent::allow(client, allows, &keys, signers.change.as_deref()).await?;
                (prune.statement, prune.signatures) = Some(signed).unzip();
                client.prune_audit(&prune).await.inspect_err(|it| signers.advise(it))
            }
            pruned => pruned,
        };
        global.show(&pruned?, |it| format!("the log is kept from leaf {}", it.minimum))
    }
}
