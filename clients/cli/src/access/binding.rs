//! The `binding` commands, which assign roles to principals and groups.

use clap::{Args, Subcommand};
use client::Place;
use wire::{Binding, Bindings, CreateBinding, TokenRole};

use crate::choice::one_of;
use crate::display::output::{notice, rows};
use crate::display::page::Table;
use crate::{CliError, GlobalOptions, display::tip};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Give a role to a principal or a group
    Create {
        /// `token:ID`, `user:ISSUER/SUBJECT`, `service:ISSUER/SUBJECT`, `machine:NAME` or `group:ISSUER/NAME`
        subject: String,
        /// The role; `operator` needs `--cluster`
        #[arg(long, value_parser = one_of!(TokenRole))]
        role: TokenRole,
        #[command(flatten)]
        scope: ScopeOption,
    },
    /// List bindings
    List {
        /// Show only the bindings of this principal or group
        #[arg(long)]
        subject: Option<String>,
        /// Show only the bindings of this role
        #[arg(long, value_parser = one_of!(TokenRole))]
        role: Option<TokenRole>,
        #[command(flatten)]
        scope: ScopeOption,
    },
    /// Delete a role binding, with immediate effect on every node
    Delete {
        /// The id of the binding
        id: String,
        #[command(flatten)]
        scope: ScopeOption,
    },
}

#[derive(Args, Debug)]
pub struct ScopeOption {
    /// Use the cluster scope, which covers every namespace; default: the current namespace
    #[arg(long)]
    cluster: bool,
}

impl ScopeOption {
    pub(crate) fn place(&self) -> Place {
        if self.cluster { Place::Cluster } else { Place::Namespace }
    }
}

pub(crate) async fn run(command: Command, global: &GlobalOptions) -> Result<(), CliError> {
    let (Command::Create { scope, .. }
    | Command::List { scope, .. }
    | Command::Delete { scope, .. }) = &command;
    let target_scope = scope.place();
    let result = call(command, global).await;
    result.map_err(|failure| {
        tip::for_scope(failure, &target_scope, "--namespace and --cluster", global)
    })
}

async fn call(command: Command, global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    match command {
        Command::Create { subject, role, scope } => {
            let body = CreateBinding { subject, role };
            let created = client.create_binding(&scope.place(), &body).await?;
            global.show(&created, |created| table(std::slice::from_ref(created)))
        }
        Command::List { subject, role, scope } => {
            let bindings = client.bindings(&scope.place(), subject.as_deref(), role).await?;
            global
                .show_with_names(
                    &global.client()?,
                    &Bindings { bindings, next_page_token: None },
                    |all| table(&all.bindings),
                )
                .await
        }
        Command::Delete { id, scope } => {
            client.delete_binding(&scope.place(), &id).await?;
            notice(format!("deleted {id}"));
            Ok(())
        }
    }
}

pub(crate) fn table(bindings: &[Binding]) -> Table {
    let row = |it: &Binding| {
        [
            it.id.clone(),
            it.subject.clone(),
            it.role.to_string(),
            it.scope.clone(),
            it.created_at.to_string(),
            it.inherited.to_string(),
        ]
    };
    rows(["ID", "SUBJECT", "ROLE", "SCOPE", "CREATED", "INHERITED"], bindings.iter().map(row))
        .droppable(["CREATED", "INHERITED"])
}
