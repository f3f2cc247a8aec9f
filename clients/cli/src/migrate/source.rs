//! Reads transit keys from a running Vault or OpenBao, or from a backup file.

use std::env;
use std::path::{Path, PathBuf};

use client::{Response, Web};
use crypto::key::file::{VaultBackup, VaultBackupError};
use http::{HeaderName, HeaderValue, StatusCode};
use model_types::KeyName;
use serde::Deserialize;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::CliError;
use crate::access::login::proxy;

/// Enough for a backup of 10,000 RSA-4096 versions, each of which Vault lists twice.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// The transit engine of a running Vault. Only `GET` requests are sent to it.
pub(super) struct VaultServer {
    web: Web,
    address: String,
    mount: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct VaultResponse<'a> {
    #[serde(borrow)]
    data: VaultData<'a>,
    errors: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct VaultData<'a> {
    keys: Vec<String>,
    backup: &'a str,
}

impl VaultServer {
    pub(super) fn from_environment(mount: &str) -> Result<Self, CliError> {
        let missing = |name| {
            CliError::local(format_args!(
                "set VAULT_{name} for the Vault to copy from, or use --backup"
            ))
        };
        let address =
            variable("ADDR").ok_or_else(|| missing("ADDR"))?.trim_end_matches('/').to_owned();
        Web::check(&address)
            .map_err(|error| CliError::local(format_args!("VAULT_ADDR: {error}")))?;
        let token = variable("TOKEN").or_else(saved_token).ok_or_else(|| missing("TOKEN"))?;
        if token.starts_with("sr.") {
            return Err(CliError::local(
                "VAULT_TOKEN is a Strongroom token: set VAULT_ADDR and VAULT_TOKEN for the Vault to copy from",
            ));
        }
        let ca = variable("CACERT");
        let path = |text: &Zeroizing<String>| PathBuf::from(text.as_str());
        let identity = match (variable("CLIENT_CERT"), variable("CLIENT_KEY")) {
            (Some(certificate), Some(key)) => Some((path(&certificate), path(&key))),
            (None, None) => None,
            _ => {
                return Err(CliError::local(
                    "set both VAULT_CLIENT_CERT and VAULT_CLIENT_KEY, or neither",
                ));
            }
        };
        let identity =
            identity.as_ref().map(|(certificate, key)| (certificate.as_path(), key.as_path()));
        let mut web = Web::with_identity(ca.as_ref().map(path).as_deref(), identity)?
            .with_proxy(proxy::from_environment)
            .with_response_limit(RESPONSE_BYTES_MAX);
        for (name, value) in
            [("x-vault-token", Some(token)), ("x-vault-namespace", variable("NAMESPACE"))]
        {
            let Some(value) = value else { continue };
            let value = HeaderValue::from_bytes(value.trim().as_bytes()).map_err(|_| {
                CliError::local(format_args!("the value for {name} must be one line of text"))
            })?;
            web = web.with_header(HeaderName::from_static(name), value);
        }
        let mount = mount.trim_matches('/');
        if !mount.split('/').all(|part| KeyName::check(part.trim_start_matches('_')).is_ok()) {
            return Err(CliError::local(
                "--mount must be a path of letters, digits, `.`, `_` and `-`",
            ));
        }
        Ok(Self { web, address, mount: mount.to_owned() })
    }

    pub(super) async fn key_names(&self) -> Result<Vec<String>, CliError> {
        let response = self.get("keys?list=true").await?;
        let VaultResponse { data, errors } = parse(&response);
        match response.status {
            StatusCode::OK if !data.keys.is_empty() => Ok(data.keys),
            StatusCode::NOT_FOUND if errors.is_empty() => Err(CliError::local(format_args!(
                "{} has no keys in {}/",
                self.address, self.mount
            ))),
            _ => Err(CliError::local(format_args!(
                "cannot list the keys of {}/: {}",
                self.mount,
                failure(&response, &errors)
            ))),
        }
    }

    /// Fails with [`CliError::Rejected`] if the problem concerns only this key.
    pub(super) async fn backup(&self, name: &str) -> Result<VaultBackup, CliError> {
        // The name becomes part of a URL. Vault allows more names than Strongroom, but only these characters.
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
            || name.starts_with('.')
        {
            return Err(CliError::Rejected("Vault has no key with such a name".into()));
        }
        let response = self.get(&format!("backup/{name}")).await?;
        let VaultResponse { data, errors } = parse(&response);
        if response.status == StatusCode::OK {
            return VaultBackup::parse(data.backup).map_err(|error| {
                CliError::Rejected(format!("its backup cannot be migrated: {error}"))
            });
        }
        Err(CliError::Rejected(
            if errors.iter().any(|it| it.contains("is disallowed on the policy")) {
                format!(
                    "Vault does not back this key up. The following command allows it, and cannot be undone:\n  \
                 vault write {}/keys/{name}/config exportable=true allow_plaintext_backup=true",
                    self.mount
                )
            } else {
                failure(&response, &errors)
            },
        ))
    }

    async fn get(&self, path: &str) -> Result<Response, CliError> {
        Ok(self.web.get(&format!("{}/v1/{}/{path}", self.address, self.mount)).await?)
    }
}

/// Reads one of Vault's variables, or OpenBao's name for it.
fn variable(name: &str) -> Option<Zeroizing<String>> {
    let read = |prefix| env::var(format!("{prefix}_{name}")).ok().filter(|it| !it.is_empty());
    read("VAULT").or_else(|| read("BAO")).map(Zeroizing::new)
}

/// The token that `vault login` saved.
fn saved_token() -> Option<Zeroizing<String>> {
    files::read_text(&Path::new(&env::var_os("HOME")?).join(".vault-token")).ok()
}

fn parse(response: &Response) -> VaultResponse<'_> {
    serde_json::from_slice(&response.body).unwrap_or_default()
}

fn failure(response: &Response, errors: &[String]) -> String {
    let words: Vec<_> = errors.iter().flat_map(|it| it.split_whitespace()).collect();
    let location = response.headers.get(http::header::LOCATION).and_then(|it| it.to_str().ok());
    match location {
        Some(location) => {
            format!("Vault redirects to {location}: set VAULT_ADDR to its active node")
        }
        None => format!("Vault responded with {} {}", response.status, words.join(" "))
            .trim_end()
            .to_owned(),
    }
}

pub(super) fn read_backup_file(file: &Path) -> Result<Vec<VaultBackup>, CliError> {
    let path = if file == Path::new("-") { Path::new("/dev/stdin") } else { file };
    let text = files::read_text(path).map_err(CliError::unreadable)?;
    parse_backups(&text).map_err(|error| CliError::in_file(file, error))
}

/// Parses the output of one or more runs of `vault read`: tables, JSON, or the fields alone.
fn parse_backups(text: &str) -> Result<Vec<VaultBackup>, VaultBackupError> {
    let documents = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
    let documents =
        documents.map(|document| document.map(RawValue::get)).collect::<Result<Vec<_>, _>>();
    let in_tables: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("backup ")).collect();
    let outputs = match documents {
        Ok(documents) if !documents.is_empty() => documents,
        Ok(_) | Err(_) if !in_tables.is_empty() => in_tables,
        Ok(_) | Err(_) => split_fields(text),
    };
    outputs.into_iter().map(parse_backup_output).collect()
}

/// Splits base64 backups. `vault read -field` ends none with a line break if it writes to a file.
fn split_fields(text: &str) -> Vec<&str> {
    /// How every backup starts: `{"policy":{"` in base64.
    const START: &str = "eyJwb2xpY3kiOnsi";
    let text = text.trim();
    let later_starts = text.match_indices(START).map(|(at, _)| at).filter(|at| *at > 0);
    let mut start = 0;
    later_starts
        .chain([text.len()])
        .map(|end| &text[std::mem::replace(&mut start, end)..end])
        .collect()
}

/// Parses one backup: Vault's JSON response, the backup's own JSON, or its base64.
fn parse_backup_output(text: &str) -> Result<VaultBackup, VaultBackupError> {
    if let Ok(VaultResponse { data, .. }) = serde_json::from_str(text) {
        return if data.backup.is_empty() {
            VaultBackup::from_json(text.as_bytes())
        } else {
            VaultBackup::parse(data.backup)
        };
    }
    VaultBackup::parse(text)
}
