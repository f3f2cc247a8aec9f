//! `audit sinks`: manages the external destinations that receive the audit log.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueHint};
use client::Client;
use wire::{
    CreateSink, Patch, SecretText, Sink, SinkFilter, SinkKind, SinkOptionsPatch, SinkTransport,
    SyslogFraming, UpdateSink,
};

use super::filter::{resolve_principal, warn_if_unknown_action};
use crate::choice::one_of;
use crate::display::output::{facts, notice, or_dash, rows};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the sinks, and how far behind each is
    List,
    /// Show a sink
    Show {
        /// The name of the sink
        id: String,
    },
    /// Add a sink. It receives new records, or those starting at --position
    Add {
        /// The name of the new sink
        id: String,
        /// The type of sink: `file`, `syslog`, `webhook` or `otlp`
        #[arg(long)]
        kind: SinkKind,
        #[command(flatten)]
        options: Box<SinkArgs>,
    },
    /// Change a sink. Omitted options keep their values
    Update {
        /// The name of the sink
        id: String,
        #[command(flatten)]
        options: Box<SinkArgs>,
    },
    /// Remove a sink
    Remove {
        /// The name of the sink
        id: String,
    },
}

#[derive(Args, Debug)]
pub struct SinkArgs {
    /// For webhook and otlp sinks: the URL to POST records to
    #[arg(long)]
    url: Option<String>,
    /// A file with that URL, to keep a credential in it off the command line
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "url")]
    url_file: Option<PathBuf>,
    /// For webhook sinks: a file with the key that signs each request
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    secret_file: Option<PathBuf>,
    /// For webhook and otlp sinks: a file with the value of the `Authorization` header, or of the
    /// header named by --header
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    authorization_file: Option<PathBuf>,
    /// For webhook and otlp sinks: the HTTP header that carries the content of
    /// --authorization-file, such as `api-key`
    #[arg(long, value_name = "NAME")]
    header: Option<String>,
    /// For syslog sinks: how messages are separated; default: octet-counting
    #[arg(long, value_parser = one_of!(SyslogFraming))]
    framing: Option<SyslogFraming>,
    /// For syslog sinks: the TCP address of the server
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
    /// For syslog sinks: whether to use TLS; default: false
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    tls: Option<bool>,
    /// The certificate to trust for TLS to the sink: its CA's or its own; default: the system trust
    /// store of the leader
    #[arg(long = "ca", value_name = "FILE", value_hint = ValueHint::FilePath)]
    receiver_ca: Option<PathBuf>,
    /// For file sinks: the path, relative to the directory set by `files` in each node's `[audit]`
    /// section
    #[arg(long)]
    path: Option<String>,
    /// For file sinks: rotate the file at this size in bytes; default: 104857600
    #[arg(long, value_name = "NUMBER")]
    rotate_bytes: Option<u64>,
    /// For file sinks: the number of rotated files to keep; default: 5
    #[arg(long, value_name = "NUMBER")]
    keep: Option<u32>,
    /// Send only records about these keys, separated by commas; empty for all
    #[arg(long, value_name = "KEYS")]
    key: Option<String>,
    /// Send only records of these principals
    #[arg(long, value_name = "PRINCIPALS")]
    principal: Option<String>,
    /// Send only records of these actions
    #[arg(long, value_name = "ACTIONS")]
    action: Option<String>,
    /// Send only records with these outcomes
    #[arg(long, value_name = "OUTCOMES")]
    outcome: Option<String>,
    /// The index of the next audit leaf to send
    #[arg(long, value_name = "LEAF")]
    position: Option<u64>,
}

impl Command {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        match self {
            Self::List => global.show(&client.sinks().await?, |all| {
                let row = |it: &Sink| {
                    [
                        it.id.clone(),
                        it.kind.to_string(),
                        destination(it),
                        it.position.to_string(),
                        it.lag.to_string(),
                        or_dash(it.failure.as_ref()),
                    ]
                };
                rows(
                    ["ID", "KIND", "WHERE", "POSITION", "LAG", "FAILURE"],
                    all.sinks.iter().map(row),
                )
                .when_empty("there are no sinks")
            }),
            Self::Show { id } => global.show(&client.sink(&id).await?, page),
            Self::Add { id, kind, options } => {
                let UpdateSink { options, filter, position, transport } =
                    options.patch(client).await?;
                let body = CreateSink { id: Some(id), kind, options, filter, position, transport };
                global.show(&client.create_sink(&body).await?, page)
            }
            Self::Update { id, options } => {
                let patch = options.patch(client).await?;
                global.show(&client.update_sink(&id, &patch).await?, page)
            }
            Self::Remove { id } => {
                client.delete_sink(&id).await?;
                notice(format!("removed the sink {id}"));
                Ok(())
            }
        }
    }
}

impl SinkArgs {
    async fn patch(mut self, client: &Client) -> Result<UpdateSink, CliError> {
        if let Some(list) = self.principal.as_mut().filter(|it| !it.is_empty()) {
            *list = resolve_principals(client, list).await?;
        }
        self.action
            .iter()
            .flat_map(|it| it.split_terminator(','))
            .map(str::trim)
            .for_each(warn_if_unknown_action);
        let only = |words: Option<String>| {
            if words.as_deref() == Some("") { Patch::Clear } else { words.into() }
        };
        let filter = SinkFilter {
            key: only(self.key),
            principal: only(self.principal),
            action: only(self.action),
            outcome: only(self.outcome),
        };
        let options = SinkOptionsPatch {
            url: url(self.url, self.url_file.as_deref())?.into(),
            address: self.address.into(),
            tls: self.tls.into(),
            ca: self.receiver_ca.as_deref().map(certificates).transpose()?.into(),
            path: self.path.into(),
            rotate_bytes: self.rotate_bytes.into(),
            keep: self.keep.into(),
            secret: self.secret_file.as_deref().map(secret).transpose()?.into(),
            authorization: self.authorization_file.as_deref().map(secret).transpose()?.into(),
        };
        let transport = SinkTransport { framing: self.framing.into(), header: self.header.into() };
        Ok(UpdateSink { options, filter: Patch::Set(filter), position: self.position, transport })
    }
}

/// Expands a comma-separated list of principals, accepting the same short forms as `audit search`.
/// A list that contains `ISSUER/SUBJECT` is not split, because subjects may contain commas.
async fn resolve_principals(client: &Client, list: &str) -> Result<String, CliError> {
    let mut resolved = Vec::new();
    for given in list.splitn(if list.contains('/') { 1 } else { usize::MAX }, ',') {
        let is_complete = ["user:", "service:"].iter().any(|kind| given.contains(kind));
        let principal =
            if is_complete { given.to_owned() } else { resolve_principal(client, given).await? };
        let has_kind = ["token:", "machine:", "user:", "service:", "cluster", "stranger"]
            .iter()
            .any(|kind| principal.starts_with(kind));
        if !has_kind && model_types::TokenId::parse(&principal).is_none() {
            notice(format!(
                "warning: {principal:?} selects no records: write token:<id>, machine:<id>, \
                 user:<issuer>/<subject> or service:<issuer>/<subject>"
            ));
        }
        resolved.push(principal);
    }
    Ok(resolved.join(","))
}

/// Returns the URL of `--url` or `--url-file`.
pub(super) fn url(given: Option<String>, file: Option<&Path>) -> Result<Option<String>, CliError> {
    let text = file.map(files::read_text).transpose().map_err(CliError::unreadable)?;
    Ok(given.or(text.map(|text| text.trim().to_owned())))
}

fn secret(file: &Path) -> Result<SecretText, CliError> {
    Ok(SecretText::new(files::read_text(file).map_err(CliError::unreadable)?.trim()))
}

fn certificates(file: &Path) -> Result<String, CliError> {
    files::pem::certificates(&files::read(file).map_err(CliError::unreadable)?)
        .map_err(|reason| CliError::in_file(file, reason))
}

fn destination(Sink { options, .. }: &Sink) -> String {
    let tls = if options.tls == Some(true) { " (TLS)" } else { "" };
    or_dash(options.url.as_ref().or(options.address.as_ref()).or(options.path.as_ref())) + tls
}

fn page(sink: &Sink) -> Page {
    let options = &sink.options;
    let filter = sink.filter.clone().unwrap_or_default();
    let all = [
        ("id", Some(sink.id.clone())),
        ("kind", Some(sink.kind.to_string())),
        ("where", Some(destination(sink))),
        ("framing", sink.transport.framing.value().map(ToString::to_string)),
        ("header", sink.transport.header.over(None)),
        ("trusts", options.ca.as_ref().map(|_| "a CA of its own".to_owned())),
        (
            "rotation",
            options
                .rotate_bytes
                .zip(options.keep)
                .map(|(bytes, keep)| format!("at {bytes} bytes, {keep} kept")),
        ),
        ("only keys", filter.key.over(None)),
        ("only principals", filter.principal.over(None)),
        ("only actions", filter.action.over(None)),
        ("only outcomes", filter.outcome.over(None)),
        ("position", Some(format!("{}, {} behind", sink.position, sink.lag))),
        ("fails on", sink.failure.clone()),
    ];
    facts(all.into_iter().filter_map(|(name, value)| Some((name, value?))))
}
