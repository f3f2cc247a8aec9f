//! The `policy` commands, which manage the Cedar policies of the cluster, a namespace or a key.

mod draft;
mod dry_run;

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use client::{Client, Place};
use wire::{Policies, Policy, PutPolicy};

use self::draft::PolicySource;
use crate::display::output::{facts, notice, rows, write};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions, access::binding, display::printable, display::tip};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create or replace a policy
    Put {
        /// The name of the policy
        id: String,
        /// A file with `permit` and `forbid` statements in Cedar; `-` for stdin
        #[arg(value_hint = ValueHint::FilePath)]
        file: PathBuf,
        /// A description of the policy
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        description: String,
        /// Replace the policy only if it still has this revision
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
        #[command(flatten)]
        owner: PolicyScope,
    },
    /// Show a policy
    Show {
        /// The name of the policy
        id: String,
        /// Print only the Cedar text, suitable for `policy put`
        #[arg(long)]
        text: bool,
        #[command(flatten)]
        owner: PolicyScope,
    },
    /// List the policies of a namespace, the cluster or a key
    List {
        #[command(flatten)]
        owner: PolicyScope,
    },
    /// Delete a policy
    Delete {
        /// The name of the policy
        id: String,
        #[command(flatten)]
        owner: PolicyScope,
    },
    /// Print the entities, actions and context that policies can refer to
    Schema {
        /// Print the built-in roles instead
        #[arg(long)]
        roles: bool,
    },
    /// Dry-run a policy change against calls recorded in the audit log, and show the access
    /// decisions that would differ
    Test(dry_run::TestOptions),
}

#[derive(Args, Debug)]
pub struct PolicyScope {
    #[command(flatten)]
    scope: binding::ScopeOption,
    /// Use the policies attached to this key
    #[arg(long, value_name = "NAME", conflicts_with = "cluster")]
    key: Option<String>,
}

impl PolicyScope {
    fn place(&self) -> Place {
        self.key.clone().map_or_else(|| self.scope.place(), Place::Key)
    }
}

pub(crate) async fn run(command: Command, global: &GlobalOptions) -> Result<(), CliError> {
    let (scope, flags) = match &command {
        Command::Put { owner, .. }
        | Command::Show { owner, .. }
        | Command::List { owner }
        | Command::Delete { owner, .. } => (owner.place(), "--namespace, --cluster and --key"),
        Command::Test(options) => (options.scope.place(), "--namespace and --cluster"),
        Command::Schema { .. } => return call(command, global).await,
    };
    call(command, global).await.map_err(|failure| tip::for_scope(failure, &scope, flags, global))
}

async fn call(command: Command, global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    match command {
        Command::Put { id, file, description, if_match, owner } => {
            let draft = PolicySource::read(&file)?;
            let conditional_client = match if_match {
                Some(revision) => client.with_header("If-Match", &format!("\"{revision}\""))?,
                None => client.clone(),
            };
            let body = PutPolicy { text: draft.text.clone(), description };
            let put = conditional_client.put_policy(&owner.place(), &id, &body).await;
            let policy = put.map_err(|error| draft.locate(error))?;
            global.show(&policy, summary)?;
            draft.warn(&policy.warnings);
            warn_if_locked_out(&client, &owner.place(), &id, &body).await;
            Ok(())
        }
        Command::Show { id, text, owner } => {
            let policy = client.policy(&owner.place(), &id).await?;
            PolicySource::stored(&policy).warn(&policy.warnings);
            match text {
                true if io::stdout().is_terminal() => {
                    crate::print(&printable::lines(&for_display(&policy.text)))
                }
                true => write(policy.text.as_bytes()),
                false => {
                    global.show(&policy, |policy| summary(policy).and(for_display(&policy.text)))
                }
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
            })?;
            if owner.place() == Place::Namespace {
                notice(
                    "policies attached to a key are listed with --key NAME, those of the cluster with --cluster",
                );
            }
            Ok(())
        }
        Command::Delete { id, owner } => {
            client.delete_policy(&owner.place(), &id).await?;
            notice(format!("deleted {id}"));
            Ok(())
        }
        Command::Schema { roles } => global.show(&client.policy_schema().await?, |it| {
            for_display(if roles { &it.roles } else { &it.schema })
        }),
        Command::Test(options) => options.run(&client, global).await,
    }
}

async fn warn_if_locked_out(client: &Client, scope: &Place, id: &str, body: &PutPolicy) {
    if !body.text.contains("forbid")
        || client.may_change_policy(scope, id, body).await.unwrap_or(true)
    {
        return;
    }
    let wider = match scope {
        Place::Cluster => "an admin of the cluster whom it does not forbid",
        Place::Namespace => "an admin of the cluster",
        Place::Key(_) => "an admin of the namespace or of the cluster",
    };
    notice(format!(
        "warning: you have locked yourself out: you can neither replace nor delete {id}. Ask \
         {wider}, or use `strongroom recover-access`"
    ));
}

fn summary(policy: &Policy) -> Page {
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

/// Prepares Cedar text for display by normalizing tabs and CRLF, which would otherwise be printed
/// as escapes.
pub(crate) fn for_display(text: &str) -> String {
    text.trim_end().replace('\t', "    ").replace("\r\n", "\n")
}
