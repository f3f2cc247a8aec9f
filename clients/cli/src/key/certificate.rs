//! `key csr` and `key certificate`. Both print PEM.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use wire::{CsrRequest, SelfSigned, Span};

use crate::{CliError, GlobalOptions, input::source, input::user_file};

#[derive(Args, Debug)]
pub struct Csr {
    /// The name of the key
    name: String,
    /// The subject, such as `CN=shop,O=Example` or `/O=Example/CN=shop`
    #[arg(long)]
    subject: String,
    /// An alternative name that begins with `dns:`, `ip:`, `uri:` or `email:`; repeat it, or
    /// separate several with commas
    #[arg(long, value_name = "NAME")]
    san: Vec<String>,
}

#[derive(Args, Debug)]
pub struct Certificate {
    /// The name of the key
    name: String,
    /// Print the chain stored for this version; default: the primary version
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["store", "self_signed"])]
    version: Option<u32>,
    /// Store the chain in this PEM file, under the key version that matches its leaf certificate;
    /// `-` for stdin
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "self_signed")]
    store: Option<PathBuf>,
    /// Print a new self-signed certificate that is valid this long; it is not stored
    #[arg(long, value_name = "DURATION", requires = "subject")]
    self_signed: Option<Span>,
    /// The subject of the self-signed certificate, such as `CN=shop,O=Example` or
    /// `/O=Example/CN=shop`
    #[arg(long, requires = "self_signed")]
    subject: Option<String>,
    /// A subject alternative name that begins with `dns:`, `ip:`, `uri:` or `email:`; repeat it,
    /// or separate several with commas
    #[arg(long, value_name = "NAME", requires = "self_signed")]
    san: Vec<String>,
    /// Make the self-signed certificate a CA certificate
    #[arg(long = "ca", requires = "self_signed")]
    is_authority: bool,
}

impl Csr {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { name, subject, san } = self;
        global.show(&client.csr(&name, &CsrRequest { subject, san }).await?, |created| {
            created.csr.clone()
        })
    }
}

impl Certificate {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { name, version, store, self_signed, subject, san, is_authority } = self;
        let certificate = if let Some((ttl, subject)) = self_signed.zip(subject) {
            let body = SelfSigned { subject, san, ttl, ca: is_authority };
            client.self_signed_certificate(&name, body).await?
        } else if let Some(file) = store {
            // Send only the certificates: the file may also contain a private key.
            let chain = files::pem::certificates(&user_file::read(&file)?);
            client
                .store_certificate(
                    &name,
                    chain.map_err(|reason| source::read_error(&file, reason))?,
                )
                .await?
        } else {
            let version = match version {
                Some(version) => version,
                None => client.key(&name).await?.primary_version,
            };
            let stored =
                client.certificates(&name).await?.into_iter().find(|it| it.version == version);
            stored.ok_or_else(|| {
                CliError::Rejected(format!(
                    "no certificate is stored with version {version} of {name}"
                ))
            })?
        };
        global.show(&certificate, |it| it.certificate.clone())
    }
}
