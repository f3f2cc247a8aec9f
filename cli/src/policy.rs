//! `policy`: policies in Cedar, of the cluster, a namespace or a key.

mod draft;
mod trial;

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use client::Place;
use wire::{Policies, Policy, PutPolicy};

use self::draft::Draft;
use crate::output::{facts, notice, rows, write};
use crate::page::Page;
use crate::{Failure, Global, binding, printable};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create or replace a policy
    Put {
        /// The name of the policy
        id: String,
        /// A file with `permit` and `forbid` statements in Cedar; `-` for stdin
        #[arg(value_hint = ValueHint::FilePath)]
        file: PathBuf,
        /// What it is for
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        description: String,
        /// Replace it only if it still has this revision
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
        #[command(flatten)]
        owner: Owner,
    },
    /// Show a policy
    Show {
        /// The name of the policy
        id: String,
        /// Print its text alone, as `policy put` takes it
        #[arg(long)]
        text: bool,
        #[command(flatten)]
        owner: Owner,
    },
    /// List policies
    List {
        #[command(flatten)]
        owner: Owner,
    },
    /// Delete a policy
    Delete {
        /// The name of the policy
        id: String,
        #[command(flatten)]
        owner: Owner,
    },
    /// Print the entities, actions and context that policies can name
    Schema {
        /// Print the built-in roles instead
        #[arg(long)]
        roles: bool,
    },
    /// Show which recorded calls a change of policies would decide otherwise; nothing is changed
    Test(trial::Trial),
}

#[derive(Args, Debug)]
pub struct Owner {
    #[command(flatten)]
    scope: binding::Scope,
    /// At this key
    #[arg(long, value_name = "NAME", conflicts_with = "cluster")]
    key: Option<String>,
}

impl Owner {
    fn place(self) -> Place {
        self.key.map_or_else(|| self.scope.place(), Place::Key)
    }
}

pub(crate) async fn run(command: Command, global: &Global) -> Result<(), Failure> {
    let mut client = global.client()?;
    match command {
        Command::Put { id, file, description, if_match, owner } => {
            let draft = Draft::read(&file)?;
            if let Some(revision) = if_match {
                client = client.with_header("If-Match", &format!("\"{revision}\""))?;
            }
            let body = PutPolicy { text: draft.text.clone(), description };
            let put = client.put_policy(&owner.place(), &id, &body).await;
            global.show(&put.map_err(|error| draft.locate(error))?, about)
        }
        Command::Show { id, text, owner } => {
            let policy = client.policy(&owner.place(), &id).await?;
            match text {
                true if io::stdout().is_terminal() => {
                    crate::print(&printable::lines(&shown(&policy.text)))
                }
                true => write(policy.text.as_bytes()),
                false => global.show(&policy, |policy| about(policy).and(shown(&policy.text))),
            }
        }
        Command::List { owner } => {
            let policies = client.policies(&owner.place()).await?;
            let row = |it: &Policy| {
                let state = state(it).to_owned();
                [
                    it.id.clone(),
                    it.scope.clone(),
                    state,
                    it.revision.to_string(),
                    it.description.clone(),
                ]
            };
            global.show(&Policies { policies, next_page_token: None }, |all| {
                rows(
                    ["ID", "SCOPE", "STATE", "REVISION", "DESCRIPTION"],
                    all.policies.iter().map(row),
                )
            })
        }
        Command::Delete { id, owner } => {
            client.delete_policy(&owner.place(), &id).await?;
            notice(format!("deleted {id}"));
            Ok(())
        }
        Command::Schema { roles } => global.show(&client.policy_schema().await?, |it| {
            shown(if roles { &it.roles } else { &it.schema })
        }),
        Command::Test(trial) => trial.run(&client, global).await,
    }
}

fn about(policy: &Policy) -> Page {
    facts([
        ("id", policy.id.clone()),
        ("scope", policy.scope.clone()),
        ("state", state(policy).to_owned()),
        ("description", policy.description.clone()),
        ("revision", policy.revision.to_string()),
    ])
}

fn state(policy: &Policy) -> &'static str {
    if policy.is_unreadable { "unreadable" } else { "active" }
}

/// Cedar for people. Tabs and the line ends of Windows would be escaped.
pub(crate) fn shown(text: &str) -> String {
    text.trim_end().replace('\t', "    ").replace("\r\n", "\n")
}
