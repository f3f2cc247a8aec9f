//! `setup finish`: makes a running cluster fit for production.
//!
//! The order of the steps matters. `backup_before_use` promises that a restore has every key, so a
//! drill comes first. The bootstrap token is the only credential until the end, so it goes last.

mod backup;
mod custody;
mod kit;
mod tokens;

use std::process::ExitCode;
use std::time::Duration;

use cli::{CliError, GlobalOptions};
use client::Client;
use tokio::time::Instant;
use wire::{ClusterStatus, Phase};

use super::admit::{is_member, lacks_join_token};
use super::connection::{Connection, Credentials};
use super::description::Description;
use super::folder::{self, Folder, shell_word};
use super::layout::Layout;
use super::{Deployment, sink};
use crate::commands::membership::wait_for_voters;
use crate::logging::print_stderr;

/// How long to wait for nodes to join or for a backup. Kubernetes can take two minutes to deliver a Secret.
const WAIT_TIMEOUT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(clap::Args, Debug)]
pub(crate) struct Finish {
    #[command(flatten)]
    deployment: Deployment,
    #[command(flatten)]
    credentials: Credentials,
}

impl Finish {
    pub(super) async fn run(self, global: GlobalOptions) -> Result<ExitCode, CliError> {
        // Kubernetes sets this variable in every container.
        if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some_and(|host| !host.is_empty()) {
            return Err(CliError::local(
                "this is a Kubernetes pod, whose files would take the recovery kit with them: run \
                 `setup finish` on a machine outside the cluster",
            ));
        }
        let folder = Folder::open(&self.deployment.out)?;
        self.credentials.save(&folder)?;
        let description = Description::read(&self.deployment.file)?;
        let layout = Layout::new(&description)?;
        let sink = sink::request(&description)?;
        let connection = Connection::open(&layout, &folder, global).await?;
        let client = &connection.client;
        // A step may stop for an approval, which needs these variables.
        write_variables(&connection.options, &folder)?;

        wait_for_nodes(&connection, &layout, &folder).await?;
        kit::register(client, &description.kit, &folder, &self.deployment.operator_keys).await?;
        backup::verify_and_require(&connection, &description, &layout, &folder).await?;
        sink::add(client, &sink).await?;
        let options = tokens::replace_bootstrap_token(&connection, &folder).await?;
        let verdict = cli::run(cli::Command::Doctor, options).await;
        print_stderr(format_args!(
            "\nThe cluster's id is {}. Keep {} with the backup key, in place of any earlier id, \
             because a restore may need it.",
            connection.status.cluster_id,
            folder.cluster_id().display()
        ));
        print_stderr(custody::instructions(&layout, &folder));
        Ok(verdict)
    }
}

async fn wait_for_nodes(
    connection: &Connection,
    layout: &Layout<'_>,
    folder: &Folder,
) -> Result<(), CliError> {
    for target in &layout.targets {
        if !is_member(target, &connection.status) && lacks_join_token(target, folder)? {
            return Err(CliError::local(format_args!(
                "{} is not a member: run `strongroom setup admit`, install it, and repeat this command",
                target.name
            )));
        }
    }
    let status = wait_until(&connection.client, |status| {
        let serves = |name: &&str| {
            status
                .nodes
                .iter()
                .any(|member| member.name == *name && member.phase == Some(Phase::Serving))
        };
        let described = layout.targets.iter().flat_map(|target| &target.nodes);
        let missing: Vec<_> =
            described.map(|node| node.name.as_str()).filter(|name| !serves(name)).collect();
        (!missing.is_empty()).then(|| {
            format!("not serving yet: {}. `strongroom health` there says why", missing.join(", "))
        })
    })
    .await?;
    wait_for_voters(&connection.client, status.nodes.len(), WAIT_TIMEOUT)
        .await
        .map_err(CliError::Rejected)?;
    print_stderr(format_args!("all {} nodes serve", status.nodes.len()));
    Ok(())
}

/// Polls the cluster until `obstacle` finds nothing to wait for, and prints what it finds meanwhile.
async fn wait_until(
    client: &Client,
    obstacle: impl Fn(&ClusterStatus) -> Option<String>,
) -> Result<ClusterStatus, CliError> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let mut reported = None;
    loop {
        let status = client.cluster().await?;
        let Some(reason) = obstacle(&status) else { return Ok(status) };
        if Instant::now() >= deadline {
            return Err(CliError::Rejected(format!("{reason}. You can repeat this command")));
        }
        if reported.as_ref() != Some(&reason) {
            print_stderr(format_args!("waiting: {reason}"));
            reported = Some(reason);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Writes the file that points a shell at the cluster. It holds no token and no path, so you can pass it on.
fn write_variables(options: &GlobalOptions, folder: &Folder) -> Result<(), CliError> {
    let mut lines =
        vec![format!("export STRONGROOM_ADDR={}\n", shell_word(&options.addresses.join(",")))];
    if let Some(ca) = &options.ca {
        let pem = match cli::pem(ca) {
            Some(pem) => pem.to_owned(),
            None => folder::read(ca)?.to_string(),
        };
        lines.push(format!("export STRONGROOM_CACERT={}\n", shell_word(&pem)));
    }
    folder::replace(&folder.path("env"), lines.concat().as_bytes())
}
