//! `issuer check`: shows which principal a credential maps to, or why it is rejected.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, ValueHint};
use client::Client;
use wire::{CheckCredential, CredentialCheck, SecretText};

use super::put::certificates;
use crate::display::output::{facts, list, notice, or_dash};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions, input::source};

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("credential").required(true)))]
pub struct Check {
    /// The name of the issuer
    name: String,
    /// A file with the JWT; `-` for stdin
    #[arg(long, group = "credential", value_name = "FILE", value_hint = ValueHint::FilePath)]
    jwt: Option<PathBuf>,
    /// A file with the client certificate, followed by its intermediates; no private key is needed
    #[arg(long, group = "credential", value_name = "FILE", value_hint = ValueHint::FilePath)]
    certificate: Option<PathBuf>,
}

impl Check {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let request = CheckCredential {
            jwt: self.jwt.as_deref().map(read_jwt).transpose()?,
            certificate_pem: self.certificate.as_deref().map(certificates).transpose()?,
        };
        let result = client.check_credential(&self.name, &request).await?;
        global.show(&result, page)?;
        for warning in &result.warnings {
            notice(format!("warning: {warning}"));
        }
        match result.reason {
            Some(reason) => {
                Err(CliError::Rejected(format!("{} rejects the credential: {reason}", self.name)))
            }
            None => Ok(()),
        }
    }
}

fn read_jwt(file: &Path) -> Result<SecretText, CliError> {
    // Detect a JWT that was passed in place of a file path, because the "file not found" error
    // would print the secret JWT.
    if file.to_string_lossy().starts_with("eyJ") && !file.exists() {
        return Err(CliError::local("--jwt takes a file, or `-` for stdin, not the token itself"));
    }
    let text = files::read_text(source::resolve_path(file)).map_err(CliError::unreadable)?;
    Ok(SecretText::new(text.trim().trim_start_matches("Bearer ")))
}

fn page(result: &CredentialCheck) -> Page {
    let mut rows = vec![("accepted", result.accepted.to_string())];
    if result.accepted {
        rows.extend([
            ("principal", or_dash(result.principal.as_ref())),
            ("groups", list(&result.groups)),
            ("mfa", result.mfa.to_string()),
            ("accepted until", or_dash(result.expires_at)),
        ]);
    }
    facts(rows)
}
