//! `audit witnesses`: manages the external witnesses that cosign audit log checkpoints.

use clap::Subcommand;
use client::Client;
use wire::{UpdateWitnesses, Witness, WitnessConfig, Witnesses};

use crate::display::output::{notice, or_dash, rows};
use crate::display::page::Table;
use crate::{CliError, GlobalOptions};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the witnesses, and what each cosigned last
    List,
    /// Add a witness or change its URL. The witness must be configured with the log's name (origin)
    /// and public key, which `audit status` prints
    Add {
        /// The base URL of the witness, without `/add-checkpoint`
        #[arg(long, required_unless_present = "url_file")]
        url: Option<String>,
        /// A file with that URL, to keep a credential in it off the command line
        #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath, conflicts_with = "url")]
        url_file: Option<std::path::PathBuf>,
        /// The verifier key of the witness: `name+id+key`
        #[arg(long)]
        vkey: String,
        /// The name of the witness; default: the name in its key
        #[arg(long)]
        name: Option<String>,
    },
    /// Remove a witness
    Remove {
        /// The name of the witness
        name: String,
    },
}

impl Command {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let listed = client.witnesses().await?;
        let without = |should_remove: &dyn Fn(&Witness) -> bool| -> Vec<WitnessConfig> {
            let others = listed.witnesses.iter().filter(|it| !should_remove(it)).cloned();
            others
                .map(|Witness { name, url, vkey, .. }| WitnessConfig {
                    name: Some(name),
                    url,
                    vkey,
                })
                .collect()
        };
        let witnesses = match self {
            Self::List => return global.show(&listed, table),
            Self::Add { url, url_file, vkey, name } => {
                let url = super::sinks::url(url, url_file.as_deref())?.unwrap_or_default();
                [without(&|it| it.vkey == vkey.trim()), vec![WitnessConfig { name, url, vkey }]]
                    .concat()
            }
            Self::Remove { name } if listed.witnesses.iter().all(|it| it.name != name) => {
                return Err(CliError::local(format_args!("there is no witness {name}")));
            }
            Self::Remove { name } => {
                let witnesses = without(&|it| it.name == name);
                client.update_witnesses(&UpdateWitnesses { witnesses }).await?;
                notice(format!("removed the witness {name}"));
                return Ok(());
            }
        };
        global.show(&client.update_witnesses(&UpdateWitnesses { witnesses }).await?, table)
    }
}

fn table(all: &Witnesses) -> Table {
    let row = |it: &Witness| {
        [
            it.name.clone(),
            it.url.clone(),
            it.size.to_string(),
            or_dash(it.at),
            or_dash(it.failure.as_ref()),
        ]
    };
    rows(["NAME", "URL", "COSIGNED", "AT", "FAILURE"], all.witnesses.iter().map(row))
        .when_empty("there are no witnesses")
}
