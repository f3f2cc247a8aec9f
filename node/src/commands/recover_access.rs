//! `strongroom recover-access`: creates an API token with every role after all admins are locked
//! out.
//!
//! It needs a member's admin socket and enough operator signatures. Operators need not copy their
//! private keys to a node: the request can be written to a file, signed on other machines, and then
//! submitted on a member.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use cli::consent::{ReasonOption, SIGNATURE_VALIDITY, collect, read_statement, share_reason};
use crypto::sign::OperatorKey;
use model_types::{Name, Time};
use trust::{SafeguardOverride, SettingsStatement};
use wire::Span;

use super::shared::{CONFIG, admin_at, exit_code, print_secret, text};
use crate::admin::{AdminClient, NextRecovery, RecoveredToken, SignedRecovery};
use crate::logging::print_stderr;

const TTL_MAX: Span = Span(model_types::Span::from_hours(24).0);
const SIGNATURE_BYTES: usize = 64;

#[derive(clap::Args, Debug)]
pub(crate) struct RecoverAccess {
    /// The configuration file of the local node; without it, the command only signs the `--change`
    /// file
    #[arg(long, value_name = "F", env = CONFIG, required_unless_present = "change")]
    config: Option<PathBuf>,
    /// An operator's private key (PKCS#8 PEM, Ed25519); repeat for each signer on this machine
    #[arg(
        long = "operator-key",
        env = "STRONGROOM_OPERATOR_KEY",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_name = "FILE",
        required_unless_present = "change"
    )]
    operator_keys: Vec<PathBuf>,
    /// Collect signatures in this file, to pass between operators on different machines; valid for
    /// 23 hours
    #[arg(long, value_name = "FILE")]
    change: Option<PathBuf>,
    /// The lifetime of the token, at most 24h
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = ttl)]
    ttl: Span,
    /// Create a permanent token with every role for this person instead, whose approvals count as their
    /// own under dual control
    #[arg(long, value_name = "NAME", conflicts_with = "ttl", value_parser = name)]
    administrator: Option<Name>,
    #[command(flatten)]
    reason: ReasonOption,
}

/// The kinds of token that the operators can sign for.
pub(super) enum SignedToken {
    Recovery(Span),
    Administrator(Name),
}

pub(super) fn name(input: &str) -> Result<Name, String> {
    Name::new(input).map_err(|reason| format!("a name {reason}"))
}

fn ttl(input: &str) -> Result<Span, String> {
    let ttl = input.parse::<Span>().map_err(text)?;
    let is_valid = (Span(1_000)..=TTL_MAX).contains(&ttl);
    is_valid.then_some(ttl).ok_or_else(|| "it must be from 1s to 24h".to_owned())
}

pub(crate) async fn run(request: RecoverAccess) -> ExitCode {
    let RecoverAccess { config, operator_keys, change, ttl, administrator, reason } = request;
    let kind = administrator.map_or(SignedToken::Recovery(ttl), SignedToken::Administrator);
    let outcome = async {
        let keys = cli::kit::operator_keys(&operator_keys).map_err(text)?;
        match (config, change.as_deref()) {
            (Some(config), file) => {
                recover(&admin_at(&config)?, &keys, file, &kind, reason.reason).await
            }
            (None, Some(file)) if file.exists() && !keys.is_empty() => {
                sign(file, &keys, reason.reason)
            }
            (None, Some(_) | None) => {
                Err("without --config this only signs: you must give --operator-key, and a \
                     --change file that was created on a member"
                    .to_owned())
            }
        }
    };
    exit_code(outcome.await)
}

async fn recover(
    admin: &AdminClient,
    keys: &[OperatorKey],
    file: Option<&Path>,
    kind: &SignedToken,
    reason: Option<String>,
) -> Result<(), String> {
    let RecoveredToken { id, token } = request_token(admin, keys, file, kind, reason).await?;
    match kind {
        SignedToken::Recovery(ttl) => print_stderr(format_args!(
            "the token {id} has every role for {ttl}: repair access with it, then revoke it"
        )),
        SignedToken::Administrator(name) => print_stderr(format_args!(
            "the token {id} has every role and does not expire: give it only to {name}"
        )),
    }
    print_secret(&(token + "\n"))
}

/// Collects the operators' signatures, and exchanges them for a token.
pub(super) async fn request_token(
    admin: &AdminClient,
    keys: &[OperatorKey],
    file: Option<&Path>,
    kind: &SignedToken,
    reason: Option<String>,
) -> Result<RecoveredToken, String> {
    admin.check_access()?;
    let NextRecovery { lineage, cluster, number, operators } = admin.next_recovery().await?;
    if let Some(key) = keys.iter().find(|key| !operators.keys.contains(&key.public().0)) {
        let key = hex::encode(key.public().0);
        return Err(format!("{key} is not an operator of this cluster: nothing is signed"));
    }
    if let Some(file) = file
        && let Ok(existing) = read_statement(file)
        && existing.cluster == cluster
        && matches!(existing.allows[..], [SafeguardOverride::RecoverAccess { number: signed } | SafeguardOverride::Administrator { number: signed, .. }] if signed < number)
    {
        return Err(format!(
            "{}: it may have been used already: access was recovered after it was created, and \
             each file is valid for one token; begin with a new file",
            file.display()
        ));
    }
    let (allowed, ttl) = match kind {
        SignedToken::Recovery(ttl) => (SafeguardOverride::RecoverAccess { number }, *ttl),
        SignedToken::Administrator(name) => {
            (SafeguardOverride::Administrator { number, name: name.to_string() }, TTL_MAX)
        }
    };
    let request = SettingsStatement {
        lineage,
        cluster,
        allows: vec![allowed],
        expires_at: Time(wire::Time::now().0).plus(SIGNATURE_VALIDITY),
    };
    let (statement, signatures) = collect(&request, keys, file).map_err(text)?;
    let reason = share_reason(file, reason).map_err(text)?;
    let count = signatures.0.len() / SIGNATURE_BYTES;
    let threshold = operators.threshold;
    if count < usize::from(threshold) {
        let advice = match file {
            Some(file) => format!(
                "the other operators must run `strongroom recover-access --change {} \
                 --operator-key FILE` on any machine; then run this command again",
                file.display()
            ),
            None => "operators on other machines can add theirs: see `--change`".to_owned(),
        };
        return Err(format!(
            "{count} of {threshold} signatures for the cluster {cluster}: {advice}"
        ));
    }
    admin.recover_access(&SignedRecovery { statement, signatures, ttl, reason }).await.map_err(text)
}

/// Adds operator signatures to an access recovery request in `file`, without contacting a cluster.
/// The request cannot be validated offline, so it is printed for the operator to review.
fn sign(file: &Path, keys: &[OperatorKey], reason: Option<String>) -> Result<(), String> {
    let statement = read_statement(file).map_err(text)?;
    let token = match &statement.allows[..] {
        [SafeguardOverride::RecoverAccess { .. }] => "one token".to_owned(),
        [SafeguardOverride::Administrator { name, .. }] => {
            format!("a permanent token for the administrator {name:?}")
        }
        _ => {
            return Err(format!(
                "{}: it is about another change: nothing is signed",
                file.display()
            ));
        }
    };
    collect(&statement, keys, Some(file)).map_err(text)?;
    share_reason(Some(file), reason).map_err(text)?;
    print_stderr(format_args!(
        "signed in {}: it allows {token} with every role in the cluster {}, made before {}. With enough \
         signatures, run `strongroom recover-access --config F --change FILE` on a member",
        file.display(),
        statement.cluster,
        wire::Time(statement.expires_at.0)
    ));
    Ok(())
}
