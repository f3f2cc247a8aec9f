//! `audit prune`: permanently deletes the oldest audit records.

use clap::Args;
use client::Client;
use hex::FromHex;
use merkle_log::Hash;
use trust::SafeguardOverride;
use wire::PruneAudit;

use crate::consent::{self, SignerOptions};
use crate::display::output::confirm;
use crate::kit::operator_keys;
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct Prune {
    /// The first leaf to keep. Deleting leaves that are less than 90 days old requires operator
    /// signatures
    #[arg(long, value_name = "LEAF")]
    before: u64,
    /// The SHA-256 of the export that archives the pruned leaves, to be recorded in the audit log
    #[arg(long, value_name = "HEX", value_parser = |text: &str| Hash::from_hex(text).map_err(|_| "expected 64 hexadecimal digits"))]
    archived_sha256: Option<Hash>,
    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    signers: SignerOptions,
}

impl Prune {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { before, archived_sha256: archived, yes, signers } = self;
        confirm(
            &format!("The leaves before {before} will be permanently deleted from every node."),
            yes,
        )?;
        let mut prune = PruneAudit {
            before,
            archived_sha256: archived.map(hex::encode),
            ..PruneAudit::default()
        };
        let client = &signers.reason.add_to(client);
        let pruned = match client.prune_audit(&prune).await {
            Err(error) if signers.can_retry_signed(&error) => {
                let allows = vec![SafeguardOverride::Prune { before, archived }];
                let keys = operator_keys(&signers.operator_keys)?;
                let signed =
                    consent::sign_overrides(client, allows, &keys, signers.change.as_deref())
                        .await?;
                (prune.statement, prune.signatures) = Some(signed).unzip();
                signers
                    .add_reason_to(client)?
                    .prune_audit(&prune)
                    .await
                    .inspect_err(|it| signers.advise(it))
            }
            pruned => pruned,
        };
        global.show(&pruned?, |it| format!("the log is kept from leaf {}", it.minimum))
    }
}
