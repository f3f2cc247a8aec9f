//! The `login`, `logout` and `whoami` commands.

mod browser;
mod callback;
mod device;
mod kubernetes;
mod pkce;
mod provider;
pub(crate) mod proxy;
mod rejection;
#[cfg(test)]
mod tests;

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use client::Client;
use wire::{Caller, Code, LoginIssuer, LoginMethod, Session, Span, Time};

use self::provider::OidcProvider;
use crate::access::session::{SavedSession, SessionStore};
use crate::display::lifetime::Lifetime;
use crate::display::output::{facts, list, notice, or_dash};
use crate::display::page::Page;
use crate::display::target::STDIO_PATH;
use crate::{CliError, Format, GlobalOptions, access::binding, access::jwt, input::user_file};

#[derive(Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each bool is a command-line flag")]
pub struct Login {
    /// Log in with a code that you type on another device, for a machine without a browser
    #[arg(long, group = "way", conflicts_with = "jwt_file")]
    device: bool,
    /// Log in with the secret of a machine, from `--secret-file` or stdin
    #[arg(long, group = "way", conflicts_with_all = ["jwt_file", "issuer"])]
    machine: bool,
    /// Log in with the Kubernetes service account token in `--jwt-file`; default:
    /// `/var/run/secrets/strongroom/token`, else the pod's automounted token
    #[arg(long, group = "way")]
    kubernetes: bool,
    /// Log in with the client certificate of `--client-cert`
    #[arg(long, group = "way", conflicts_with = "jwt_file")]
    certificate: bool,
    /// Log in with the JWT in this file; `-` for stdin
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    jwt_file: Option<PathBuf>,
    /// A file with the secret of the machine
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "machine")]
    secret_file: Option<PathBuf>,
    /// The issuer to log in with; default: the only suitable one
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// The CA certificates to trust for the identity provider; default: those of the system
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    issuer_cacert: Option<PathBuf>,
    /// The OAuth client secret, for providers that require one from public clients; default: the issuer's
    #[arg(long, env = "STRONGROOM_CLIENT_SECRET", hide_env_values = true, value_name = "TEXT")]
    client_secret: Option<String>,
    /// The port of the browser redirect, `http://127.0.0.1:PORT/callback`; default: any free port
    #[arg(long, value_name = "PORT", conflicts_with_all = ["way", "jwt_file"])]
    port: Option<u16>,
    /// Shorten the session's lifetime to this duration
    #[arg(long, value_name = "DURATION")]
    ttl: Option<Span>,
    /// Print the session token instead of saving it
    #[arg(long)]
    print_token: bool,
    /// Print the identity provider's ID token, for `issuer check`, and start no session
    #[arg(long, conflicts_with_all = ["machine", "kubernetes", "certificate", "jwt_file", "print_token", "ttl"])]
    print_id_token: bool,
}

impl Login {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let client = global.builder()?.build()?;
        if self.print_id_token {
            let (_, token) = self.id_token(&client).await?;
            if let Some(seconds) =
                jwt::claims(&token).and_then(|claims| claims.get("exp")?.as_u64())
            {
                let end = Time(seconds.saturating_mul(1_000)).min(Time::MAX);
                notice(format!("the ID token {}", Lifetime::Until(end)));
            }
            return global.show(&serde_json::json!({"id_token": token}), |_| token.clone());
        }
        if self.print_token {
            return show_session(&self.session(&client, global).await?, global);
        }
        let sessions = SessionStore::for_current_user().ok_or_else(|| {
            CliError::local(
                "there is no directory to save the session in: set XDG_RUNTIME_DIR or HOME, or \
                 use --print-token",
            )
        })?;
        sessions.prepare()?;
        let mut session = self.session(&client, global).await?;
        sessions.save(SavedSession {
            addresses: client.addresses().to_vec(),
            token: session
                .token
                .take()
                .ok_or_else(|| CliError::local("the response has no token"))?,
            principal: session.principal.clone(),
            expires_at: session.expires_at,
        })?;
        show_session(&session, global)?;
        if let Some(credential) = global.given_credential() {
            notice(format!(
                "warning: commands use {credential}, and not this session, while it is set"
            ));
        }
        Ok(())
    }

    async fn session(&self, client: &Client, global: &GlobalOptions) -> Result<Session, CliError> {
        let mut login = wire::Login {
            method: LoginMethod::Jwt,
            issuer: self.issuer.clone(),
            jwt: None,
            machine: None,
            secret: None,
            ttl: self.ttl,
            recipient: None,
        };
        let mut jwt_file = self.jwt_file.clone();
        if self.machine {
            login.method = LoginMethod::Machine;
            login.secret =
                Some(secret(self.secret_file.as_deref().unwrap_or(STDIO_PATH.as_ref()))?);
        } else if self.certificate {
            if global.client_cert.is_none() {
                return Err(CliError::local("--certificate needs --client-cert and --client-key"));
            }
            login.method = LoginMethod::Certificate;
        } else if self.kubernetes {
            login.method = LoginMethod::Kubernetes;
            let default = || kubernetes::token_file(kubernetes::SECRETS_DIR.as_ref());
            let file = jwt_file.take().map_or_else(default, Ok)?;
            login.jwt = Some(read_jwt(jwt_file.insert(file))?);
        } else if let Some(file) = &self.jwt_file {
            login.jwt = Some(read_jwt(file)?);
        } else {
            let (issuer, token) = self.id_token(client).await?;
            (login.issuer, login.jwt) = (Some(issuer), Some(token));
        }
        let response = client.login(&login).await;
        Ok(response.map_err(|error| rejection::explain(error, &login, jwt_file.as_deref()))?.value)
    }

    /// Logs in at the identity provider. Returns the issuer's name and the ID token.
    async fn id_token(&self, client: &Client) -> Result<(String, String), CliError> {
        let issuer = choose_issuer(client.login_issuers().await?, self.issuer.as_deref())?;
        let name = issuer.name.clone();
        let mut provider = OidcProvider::discover(issuer, self.issuer_cacert.as_deref()).await?;
        if let Some(secret) = self.client_secret.clone().filter(|secret| !secret.is_empty()) {
            provider.client_secret = Some(secret);
        }
        let token = if self.device {
            device::id_token(&provider, tokio::time::sleep).await?
        } else {
            browser::id_token(&provider, self.port.unwrap_or(0), browser::open_browser).await?
        };
        Ok((name, token))
    }
}

fn secret(file: &Path) -> Result<String, CliError> {
    if file.as_os_str() == STDIO_PATH && io::stdin().is_terminal() {
        return Err(CliError::local(
            "a terminal would show the secret: use --secret-file or a pipe",
        ));
    }
    let secret = user_file::text_value(file, "secret")?;
    if !secret.starts_with("srm.") {
        return Err(crate::input::source::read_error(
            file,
            "it must contain a machine secret (`srm.…`)",
        ));
    }
    Ok(secret)
}

fn read_jwt(file: &Path) -> Result<String, CliError> {
    let text = user_file::text_value(file, "id_token")?;
    match jwt::claims(&text) {
        Some(_) => Ok(text),
        None => Err(crate::input::source::read_error(file, "it has no JWT")),
    }
}

fn choose_issuer(
    mut issuers: Vec<LoginIssuer>,
    requested: Option<&str>,
) -> Result<LoginIssuer, CliError> {
    let names = list(issuers.iter().map(|issuer| &issuer.name));
    if issuers.is_empty() {
        return Err(CliError::Rejected(
            "the cluster has no issuer for interactive login: an admin can add one with `issuer \
             put --client-id`"
                .to_owned(),
        ));
    }
    issuers.retain(|issuer| requested.is_none_or(|requested| issuer.name == requested));
    match issuers.pop() {
        Some(issuer) if issuers.is_empty() => Ok(issuer),
        _ => Err(CliError::local(format_args!("name one of these with --issuer: {names}"))),
    }
}

fn show_session(session: &Session, global: &GlobalOptions) -> Result<(), CliError> {
    global.show(session, page)?;
    global.note_lifetime("session", Lifetime::Until(session.expires_at));
    Ok(())
}

fn page(session: &Session) -> Page {
    let fields = [
        ("principal", session.principal.clone()),
        ("groups", list(&session.groups)),
        ("expires", session.expires_at.to_string()),
        ("id", session.id.clone()),
    ];
    facts(fields.into_iter().chain(session.token.clone().map(|token| ("token", token))))
}

/// Ends the session saved by `login`, or else the session whose token was given explicitly.
pub(crate) async fn logout(global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.builder()?.build()?;
    let sessions = SessionStore::for_current_user();
    let saved = sessions.as_ref().and_then(|sessions| sessions.find(client.addresses()));
    let (Some(sessions), Some(saved)) = (sessions, saved) else {
        if global.token()?.is_none() {
            notice("no session is saved for these addresses");
            return Ok(());
        }
        client.logout().await?;
        notice("logged out");
        return Ok(());
    };
    // Delete the local token first, so that it is removed even if the cluster is unreachable.
    sessions.remove(client.addresses())?;
    match client.with_token(&saved.token)?.logout().await {
        Ok(()) => notice(format!("logged out {}", saved.principal)),
        Err(error) if error.code() == Some(Code::Unauthenticated) => {
            notice("the session had ended already");
        }
        Err(error) => {
            let end = saved.expires_at;
            notice(format!("warning: the session is deleted here, but may be valid until {end}"));
            return Err(error.into());
        }
    }
    Ok(())
}

pub(crate) async fn whoami(global: &GlobalOptions) -> Result<(), CliError> {
    let caller = global.client()?.whoami().await?;
    if global.client_cert.is_some()
        && let (Some(_), Some(credential)) = (global.token()?, global.given_credential())
    {
        notice(format!(
            "warning: commands use {credential}, and not the client certificate, while it is set"
        ));
    }
    if global.format == Format::Name {
        return global.show(&caller, |caller| caller.principal.clone());
    }
    global.show(&caller, |Caller { principal, method, mfa, groups, expires_at, bindings }| {
        facts([
            ("principal", principal.clone()),
            ("method", method.to_string()),
            ("mfa", mfa.to_string()),
            ("groups", list(groups)),
            ("expires", or_dash(*expires_at)),
        ])
        .and(
            binding::table(bindings)
                .when_empty("no role: your permissions come only from policies"),
        )
    })
}
