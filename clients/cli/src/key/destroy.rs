//! The `key destroy` command.

use std::io::IsTerminal;

use clap::Args;
use client::Client;
use wire::{Key, ScheduleDestruction, Span, Time};

use super::{KeySelector, show};
use crate::display::output::{confirm, count, notice};
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct Destroy {
    #[command(flatten)]
    target: KeySelector,
    /// The waiting period before destruction; default: the cluster's `destruction_after`, normally 30 days
    #[arg(long, value_name = "DURATION")]
    after: Option<Span>,
    /// Proceed even if the key was used within the key's or the cluster's `destruction_unused_for`
    /// period, or belongs to a CA whose certificate has not expired
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl Destroy {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { target: KeySelector { name, version }, after, force, yes } = self;
        // Prompt only on a terminal, so that scripts work without `--yes`.
        if !yes && std::io::stdin().is_terminal() {
            let key = client.key(&name).await?;
            let last_used_at = match version {
                None => key.usage.last_used_at,
                Some(number) => {
                    let versions = client.versions(&name).await?;
                    versions
                        .iter()
                        .find(|it| it.version == number)
                        .and_then(|it| it.usage.last_used_at)
                }
            };
            confirm(&confirmation_prompt(&key, version, last_used_at), false)?;
        }
        let body = ScheduleDestruction { after, force };
        let (description, last_used_at, destroy_at, link) = match version {
            None => {
                let key = client.schedule_destruction(&name, &body).await?;
                show::key(global, &key)?;
                (name, key.usage.last_used_at, key.destroy_at, key.link)
            }
            Some(number) => {
                let version = client.schedule_version_destruction(&name, number, &body).await?;
                show::version(global, &version)?;
                (
                    format!("{name} --version {number}"),
                    version.usage.last_used_at,
                    version.destroy_at,
                    version.link,
                )
            }
        };
        if let Some(link) = link {
            notice(format!(
                "this only unlinks it: the private key stays in the signing token {} until you destroy it with the vendor's tools",
                link.token
            ));
        }
        if let Some(at) = last_used_at {
            notice(format!("warning: it was last used at {at}"));
        }
        if let Some(at) = destroy_at {
            let namespace = client.namespace_name().map(|name| format!(" --namespace {name}"));
            let description = description + &namespace.unwrap_or_default();
            notice(format!(
                "until {at}, `strongroom key cancel-destruction {description}` prevents this"
            ));
        }
        Ok(())
    }
}

fn confirmation_prompt(key: &Key, version: Option<u32>, last_used_at: Option<Time>) -> String {
    let used = last_used_at.map_or_default(|at| format!(" It was last used at {at}."));
    if key.link.is_some() {
        let version = version.map_or_default(|number| format!("version {number} of "));
        return format!(
            "Destroying {version}{} only unlinks it: the private key stays in its signing token.{used} Unlink it?",
            key.name
        );
    }
    let versions = count(key.latest_version, "version");
    let description = match version {
        Some(version) => format!("version {version} of {} encrypted", key.name),
        None => format!("{} encrypted since {}, with {versions},", key.name, key.created_at),
    };
    format!("Everything that {description} will become unreadable.{used} Destroy it?")
}
