//! The `k8s-kms` command.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueHint};
use client::Client;
use k8s_kms::{Provider, Socket};
use tokio::net::TcpListener;
use wire::{Login, LoginMethod, Span};

use crate::display::notice::notice;
use crate::signals::StopSignals;
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct Options {
    /// The Unix socket to create, which the API server's `EncryptionConfiguration` names
    #[arg(long, value_name = "PATH", value_hint = ValueHint::FilePath)]
    socket: PathBuf,
    /// The name of a symmetric encryption key
    #[arg(long, value_name = "NAME")]
    key: String,
    /// Log in with the machine secret in this file, instead of using a token
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "token_file")]
    secret_file: Option<PathBuf>,
    /// Serve /livez, /healthz and /metrics at this address, over plain HTTP
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// How long to wait for one node before trying the next
    #[arg(long, value_name = "DURATION", default_value = "1s")]
    node_timeout: Span,
}

impl Options {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let client = self.client(global)?;
        let mut signals = StopSignals::install()?;
        let monitoring = match self.listen {
            Some(address) => Some(TcpListener::bind(address).await.map_err(|error| {
                CliError::local(format_args!("cannot listen on {address}: {error}"))
            })?),
            None => None,
        };
        // Accept the form in which the `EncryptionConfiguration` gives the path.
        let path = self.socket.to_str().and_then(|it| it.strip_prefix("unix://"));
        let path = path.map_or(self.socket.clone(), PathBuf::from);
        let socket = Socket::bind(&path).map_err(|error| CliError::in_file(&path, error))?;
        notice(format!("serving Kubernetes KMS v2 at {}", path.display()));

        let provider = Provider::new(client, self.key, global.timeout.into(), notice);
        k8s_kms::serve(provider, socket, monitoring, signals.recv()).await;
        Ok(())
    }

    fn client(&self, global: &GlobalOptions) -> Result<Client, CliError> {
        if Duration::from(self.node_timeout).is_zero() {
            return Err(CliError::local("--node-timeout must be greater than zero"));
        }
        let client = global.build(global.builder()?.attempt_timeout(self.node_timeout.into()))?;
        let Some(file) = &self.secret_file else {
            if global.given_credential().is_none() && global.session(&client).is_none() {
                return Err(CliError::local(
                    "the provider needs a credential: pass --token-file, --secret-file or --client-cert",
                ));
            }
            return Ok(client);
        };
        let login = Login {
            method: LoginMethod::Machine,
            issuer: None,
            jwt: None,
            machine: None,
            secret: None,
            ttl: None,
            recipient: None,
        };
        Ok(client.with_login_file(login, file)?)
    }
}
