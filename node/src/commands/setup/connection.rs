//! Connects to the cluster with the first credential that it accepts.

use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use cli::{CliError, GlobalOptions};
use client::Client;
use crypto::admission::GrantFile;
use serde::Deserialize;
use trust::GrantStatement;
use wire::{ClusterStatus, Code, SecretText};

use super::folder::{self, Folder, in_file};
use super::layout::Layout;

#[derive(clap::Args, Debug)]
pub(super) struct Credentials {
    /// A file with the JSON output of `init` or `restore`, or `-` for stdin. It is saved in the
    /// folder, so you need it only once; default: the saved token, else your usual credential
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    credentials: Option<PathBuf>,
}

/// The fields that `init` and `restore` both print.
#[derive(Deserialize)]
struct PrintedCredentials {
    cluster_id: String,
    token: SecretText,
    ca: Option<String>,
}

#[derive(Debug)]
pub(super) struct Connection {
    /// The options that `client` was built from.
    pub(super) options: GlobalOptions,
    pub(super) client: Client,
    pub(super) status: ClusterStatus,
}

impl Credentials {
    /// Saves the token before its first use, after which `init` cannot print it again.
    pub(super) fn save(&self, folder: &Folder) -> Result<(), CliError> {
        let Some(file) = &self.credentials else { return Ok(()) };
        let file = if file == Path::new("-") { Path::new("/dev/stdin") } else { file };
        let text = folder::read(file)?;
        let ca_file = folder.path("ca.pem");
        // When you repeat a whole pipeline, `init` refuses to print the token again.
        if text.trim().is_empty() && ca_file.exists() {
            return Ok(());
        }
        // The parser's message could quote the token.
        let printed: PrintedCredentials = serde_json::from_str(&text).map_err(|_| {
            in_file(file, "it must hold the JSON that a successful `init` or `restore` prints, without --shell")
        })?;
        folder::replace(&folder.cluster_id(), printed.cluster_id.as_bytes())?;
        let token_file = folder.token("bootstrap");
        let token = printed.token.expose();
        if token_file.exists() && folder::read(&token_file)?.trim() != token {
            folder::move_aside(&token_file)?;
        }
        if !token_file.exists() {
            folder::create(&token_file, token.as_bytes())?;
        }
        printed.ca.map_or(Ok(()), |ca| folder::replace(&ca_file, ca.as_bytes()))
    }
}

impl Connection {
    /// Tries the saved bootstrap token, the caller's own credential, and the saved operator's token.
    pub(super) async fn open(
        layout: &Layout<'_>,
        folder: &Folder,
        mut options: GlobalOptions,
    ) -> Result<Self, CliError> {
        let described: Vec<_> = layout
            .voter_addresses()
            .map(|addresses| format!("https://{}", addresses.api))
            .collect();
        // An explicit `--addr` is kept even if it equals the default, as with `kubectl port-forward`.
        let source = crate::program().get_matches().value_source("addresses");
        if source == Some(ValueSource::DefaultValue) && !described.is_empty() {
            options.addresses = described;
        }
        options.ca = options.ca.or(Some(folder.path("ca.pem")).filter(|file| file.exists()));
        // A namespace would limit the roles of the new tokens.
        options.namespace = None;
        check_cluster_id(&options, folder).await?;

        let saved = |name: &str| Some(folder.token(name)).filter(|file| file.exists()).map(Some);
        let token_files = [saved("bootstrap"), Some(options.token_file.clone()), saved("operator")];
        let mut forbidden = None;
        for token_file in token_files.into_iter().flatten() {
            let options = GlobalOptions { token_file, ..options.clone() };
            let client = options.client()?;
            match client.cluster().await {
                Err(error) if error.code() == Some(Code::Unauthenticated) => {}
                // The caller's usual credential may be for another duty.
                Err(error) if error.code() == Some(Code::Forbidden) => forbidden = Some(error),
                status => {
                    let status = status?;
                    check_identity(&status, layout, folder)?;
                    if !folder.cluster_id().exists() {
                        folder::create(&folder.cluster_id(), status.cluster_id.as_bytes())?;
                    }
                    return Ok(Self { options, client, status });
                }
            }
        }
        if let Some(error) = forbidden {
            return Err(error.into());
        }
        Err(CliError::Rejected(
            "the cluster accepts no credential that is at hand: pass the output of `init` or `restore` to \
             --credentials, or an operator's token to --token-file. If all tokens have expired, get one from \
             `strongroom recover-access` on a node"
                .into(),
        ))
    }
}

/// Fails, without sending a token, if the addresses lead to another cluster than the folder's.
async fn check_cluster_id(options: &GlobalOptions, folder: &Folder) -> Result<(), CliError> {
    let file = folder.cluster_id();
    if !file.exists() {
        return Ok(());
    }
    let anonymous = options.client()?.without_token();
    // `health` asks only the node that responded last. This call waits for one that is a member.
    if let Err(error) = anonymous.node_names().await
        && error.code() != Some(Code::Unauthenticated)
    {
        return Err(error.into());
    }
    let found = anonymous.health().await?.cluster_id.unwrap_or_default();
    if found == folder::read(&file)?.trim() {
        return Ok(());
    }
    Err(in_file(
        &file,
        format_args!(
            "the addresses lead to another cluster, {found}: check --out, --addr and \
             STRONGROOM_ADDR. If a restore or recovery has changed the id, delete this file"
        ),
    ))
}

/// Fails if the variables in the caller's shell lead to another cluster than the described one.
fn check_identity(
    status: &ClusterStatus,
    layout: &Layout<'_>,
    folder: &Folder,
) -> Result<(), CliError> {
    let mut described = layout.targets.iter().flat_map(|target| &target.nodes);
    let mut is_same =
        described.any(|node| status.nodes.iter().any(|member| member.name == node.name));
    let file = folder.secret("bootstrap/grant");
    if file.exists() {
        let grant =
            GrantFile::parse(&folder::read(&file)?).map_err(|error| in_file(&file, error))?;
        let grant: GrantStatement =
            trust::decode(&grant.statement).map_err(|error| in_file(&file, error))?;
        is_same &= grant.lineage.to_string() == status.lineage_id;
    }
    if is_same {
        return Ok(());
    }
    Err(CliError::local(format_args!(
        "the cluster {} was not set up from {}: check --out, --addr and STRONGROOM_ADDR",
        status.cluster_id,
        folder.0.display()
    )))
}
