//! The `ca acme-binding` commands.

use clap::{Args, Subcommand};
use client::Client;
use wire::{AcmeBinding, AcmeBindings, CreateAcmeBinding};

use crate::display::lifetime::Lifetime;
use crate::display::output::{list, notice, rows};
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct ProfileName {
    /// The name of the CA
    #[arg(id = "ca_name", value_name = "CA")]
    ca: String,
    /// The name of the profile
    profile: String,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a binding, which admits one ACME account, and print its secret once
    ///
    /// Requires the role `admin`, and also `user` unless the `minting` setting is `open`.
    Create {
        #[command(flatten)]
        of: ProfileName,
        /// The name of the binding
        name: String,
        /// A host name, or a pattern of them, that the account may have; the profile must allow it
        #[arg(long, value_name = "PATTERN", value_delimiter = ',', required = true)]
        dns_name: Vec<String>,
    },
    /// List a profile's bindings
    List(ProfileName),
    /// Delete a binding, which ends its account; its certificates stay valid
    Delete {
        #[command(flatten)]
        of: ProfileName,
        /// The name of the binding, or its kid
        name: String,
    },
}

impl Command {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        match self {
            Self::Create { of, name, dns_name } => {
                let body = CreateAcmeBinding { name, dns_names: dns_name };
                let created = client.create_acme_binding(&of.ca, &of.profile, &body).await?;
                let fields = [
                    ("directory", created.directory.clone()),
                    ("kid", created.kid.clone()),
                    ("hmac_key", created.hmac_key.expose().to_owned()),
                ];
                global.show_credential("binding", Lifetime::Unlimited, &created, fields)
            }
            Self::List(of) => {
                let bindings = client.acme_bindings(&of.ca, &of.profile).await?;
                let row = |binding: &AcmeBinding| {
                    [
                        binding.name.clone(),
                        binding.kid.clone(),
                        binding.account.clone(),
                        list(&binding.dns_names),
                    ]
                };
                global.show(&AcmeBindings { bindings, next_page_token: None }, |all| {
                    rows(["NAME", "KID", "ACCOUNT", "HOST NAMES"], all.bindings.iter().map(row))
                })
            }
            Self::Delete { of, name } => {
                client.delete_acme_binding(&of.ca, &of.profile, &name).await?;
                notice(format!("deleted {name}"));
                Ok(())
            }
        }
    }
}
