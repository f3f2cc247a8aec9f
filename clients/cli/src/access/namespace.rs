//! The `namespace` commands, which manage tenants and their quotas.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use client::Error;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use wire::{Code, CreateNamespace, Namespace, Namespaces, Patch, UpdateNamespace};

use crate::display::output::{confirm_on_a_terminal, facts, notice, or_dash, rows};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions, display::tip, input::values};

const QUOTAS: [&str; 8] = [
    "keys",
    "versions_per_key",
    "tokens",
    "machines",
    "policies",
    "bindings",
    "uses_per_second",
    "changes_per_second",
];

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a namespace
    Create(NamespaceOptions),
    /// List the namespaces that you may see
    List,
    /// Show a namespace, with its quotas and usage
    Show {
        /// The name of the namespace
        name: String,
    },
    /// Change the labels and quotas of a namespace
    Update {
        #[command(flatten)]
        settings: NamespaceOptions,
        /// A label to remove; repeat it for each
        #[arg(long = "remove-label", value_name = "NAME")]
        removed: Vec<String>,
    },
    /// Block all key operations and changes in a namespace; reading and revoking still work
    Freeze(ConfirmOptions),
    /// Put a frozen namespace back into service
    Thaw {
        /// The name of the namespace
        name: String,
    },
    /// Delete an empty namespace; its name cannot be reused
    Delete(ConfirmOptions),
}

#[derive(Args, Debug)]
pub struct NamespaceOptions {
    /// The name of the namespace
    name: String,
    /// A label; repeat it for each
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    #[arg(
        long = "quota",
        value_name = "NAME=NUMBER",
        value_parser = quota,
        help = format!("A quota, or NAME=none; repeat it for each: {}", QUOTAS.join(", "))
    )]
    quotas: Vec<(String, Option<u32>)>,
}

#[derive(Args, Debug)]
pub struct ConfirmOptions {
    /// The name of the namespace
    name: String,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

pub(crate) async fn run(command: Command, global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    let namespace = match command {
        Command::Create(NamespaceOptions { name, labels, quotas }) => {
            let labels = labels.into_iter().collect();
            let quotas = quotas_from_args(quotas)?;
            let body = CreateNamespace { name, labels, quotas };
            match client.create_namespace(&body).await {
                Err(error) if error.code() == Some(Code::AlreadyExists) => {
                    let existing = client.namespace(&body.name).await;
                    let is_deleted = existing.is_err_and(|it| it.code() == Some(Code::NotFound));
                    let tip = "it was deleted, and the names of deleted namespaces stay taken";
                    return Err(
                        CliError::from(error).with_tip(|_| is_deleted.then(|| tip.to_owned()))
                    );
                }
                created => created?,
            }
        }
        Command::List => {
            let all = Namespaces {
                namespaces: client.namespaces().await.map_err(with_permission_tip)?,
                next_page_token: None,
            };
            return global.show(&all, |all| table(&all.namespaces));
        }
        Command::Show { name } => client.namespace(&name).await.map_err(with_permission_tip)?,
        Command::Update { settings: NamespaceOptions { name, labels, quotas }, removed } => {
            let set = labels.into_iter().map(|(name, value)| (name, Some(value)));
            let labels: BTreeMap<_, _> =
                set.chain(removed.into_iter().map(|it| (it, None))).collect();
            let labels = if labels.is_empty() { Patch::Keep } else { Patch::Set(labels) };
            let has_quotas = !quotas.is_empty();
            let patch = UpdateNamespace { labels, quotas: quotas_from_args(quotas)?.into() };
            match client.update_namespace(&name, &patch).await {
                Err(error) if has_quotas && error.code() == Some(Code::Forbidden) => {
                    let tip =
                        "--quota requires the role `admin` at the cluster, not in the namespace";
                    return Err(CliError::WithTip { error, tip: tip.to_owned() });
                }
                updated => updated.map_err(with_permission_tip)?,
            }
        }
        Command::Freeze(ConfirmOptions { name, yes }) => {
            let question = format!("No key of {name} can be used until it is thawed. Freeze it?");
            confirm_on_a_terminal(&question, yes)?;
            client.freeze_namespace(&name).await.map_err(with_permission_tip)?
        }
        Command::Thaw { name } => client.thaw_namespace(&name).await?,
        Command::Delete(ConfirmOptions { name, yes }) => {
            confirm_on_a_terminal(
                &format!("The name {name} cannot be used again. Delete it?"),
                yes,
            )?;
            client.delete_namespace(&name).await?;
            notice(format!("deleted {name}"));
            return Ok(());
        }
    };
    global.show(&namespace, page)
}

/// Adds a troubleshooting tip to a "permission denied" error. Unlike the usual tip, it does not
/// suggest `--namespace`, because the `namespace` commands ignore that option.
fn with_permission_tip(error: Error) -> CliError {
    CliError::from(error).with_tip(|error| tip::forbidden(error, None))
}

fn quota(text: &str) -> Result<(String, Option<u32>), String> {
    let (name, value) = text.split_once('=').ok_or("a quota must have the form NAME=NUMBER")?;
    let name = name.replace('-', "_");
    if !QUOTAS.contains(&name.as_str()) {
        return Err(format!("the quotas are {}", QUOTAS.join(", ")));
    }
    let number = (value != "none").then(|| value.parse::<u32>()).transpose();
    Ok((name, number.map_err(|reason| format!("{reason}; use `none` to remove the quota"))?))
}

/// Converts `--quota` arguments to an API type, whose field names are the quota names.
fn quotas_from_args<T: DeserializeOwned>(
    quotas: Vec<(String, Option<u32>)>,
) -> Result<Option<T>, CliError> {
    let given = (!quotas.is_empty()).then(|| Value::from_iter(quotas));
    given.map(serde_json::from_value).transpose().map_err(CliError::local)
}

fn labels(namespace: &Namespace) -> String {
    let labels = namespace.labels.iter().map(|(name, value)| format!("{name}={value}"));
    labels.collect::<Vec<_>>().join(" ")
}

fn page(namespace: &Namespace) -> Page {
    let quotas = json!(namespace.quotas);
    let counts = json!(namespace.counts);
    let row = |name: &str| [name.to_owned(), or_dash(counts.get(name)), or_dash(quotas.get(name))];
    facts([
        ("name", namespace.name.clone()),
        ("state", namespace.state.to_string()),
        ("labels", labels(namespace)),
        ("created", namespace.created_at.to_string()),
        ("revision", namespace.revision.to_string()),
        ("AWS account", or_dash(namespace.aws_account_id.as_ref())),
    ])
    .and(rows(["QUOTA", "USED", "LIMIT"], QUOTAS.map(row)))
}

fn table(namespaces: &[Namespace]) -> Page {
    let row = |it: &Namespace| {
        [
            it.name.clone(),
            it.state.to_string(),
            it.counts.keys.to_string(),
            it.counts.tokens.to_string(),
            it.counts.machines.to_string(),
            it.created_at.to_string(),
            labels(it),
        ]
    };
    let header = ["NAME", "STATE", "KEYS", "TOKENS", "MACHINES", "CREATED", "LABELS"];
    rows(header, namespaces.iter().map(row)).droppable(["CREATED", "LABELS"]).into()
}

#[cfg(test)]
mod tests {
    use wire::QuotasPatch;

    use super::*;

    #[test]
    fn each_quota_can_be_set_and_cleared() {
        for name in QUOTAS {
            for (value, sent) in [("7", json!(7)), ("none", Value::Null)] {
                let given = quota(&format!("{}={value}", name.replace('_', "-"))).unwrap();
                assert_eq!(
                    json!(quotas_from_args::<QuotasPatch>(vec![given]).unwrap()),
                    json!({name: sent})
                );
            }
        }
        assert!(quota("key=1").unwrap_err().contains("versions_per_key"));
        assert!(quota("keys=-1").unwrap_err().contains("`none`"));
    }
}
