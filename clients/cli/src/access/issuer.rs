//! The `issuer` commands, which manage trusted identity providers and certificate authorities.

mod changes;
mod check;
mod put;

use clap::Subcommand;
use wire::{Issuer, Issuers};

use crate::display::output::{confirm_on_a_terminal, facts, list, notice, or_dash, rows};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create an issuer or replace all its settings; a change ends the login sessions that were
    /// started with its credentials
    Put(Box<put::Put>),
    /// Show an issuer
    Show {
        /// The name of the issuer
        name: String,
    },
    /// List issuers
    List,
    /// Check a JWT or client certificate against an issuer; exits with 2 and the reason if it is rejected
    Check(check::Check),
    /// Fetch the keys of an issuer now; exits with 2 if that fails
    Refresh {
        /// The name of the issuer
        name: String,
    },
    /// Delete an issuer, which invalidates its credentials and sessions; bindings and policies are
    /// kept
    Delete {
        /// The name of the issuer
        name: String,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
}

pub(crate) async fn run(command: Command, global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    match command {
        Command::Put(put) => {
            let (name, body) = put.request()?;
            let old = match client.issuer(&name).await {
                Err(error) if error.code().is_none() => return Err(error.into()),
                old => old.ok(),
            };
            let issuer = client.put_issuer(&name, &body).await?;
            global.show(&issuer, page)?;
            if let Some(changes) = old.and_then(|old| changes::between(&old, &issuer)) {
                notice(changes);
            }
            print_warnings(&issuer);
            Ok(())
        }
        Command::Show { name } => {
            let issuer = client.issuer(&name).await?;
            global.show(&issuer, page)?;
            print_warnings(&issuer);
            Ok(())
        }
        Command::Check(check) => check.run(&client, global).await,
        Command::List => {
            let all = Issuers { issuers: client.issuers().await?, next_page_token: None };
            global.show(&all, |all| table(&all.issuers))?;
            all.issuers.iter().for_each(print_warnings);
            Ok(())
        }
        Command::Refresh { name } => {
            let issuer = client.refresh_issuer(&name).await?;
            global.show(&issuer, page)?;
            fetch_error(&issuer).map_or(Ok(()), |message| Err(CliError::Rejected(message)))
        }
        Command::Delete { name, yes } => {
            let question =
                format!("Everyone who authenticates through {name} loses access. Delete it?");
            confirm_on_a_terminal(&question, yes)?;
            client.delete_issuer(&name).await?;
            notice(format!(
                "deleted {name}; the bindings and policies of its principals and groups stay, \
                 and will apply to any new issuer with this name"
            ));
            Ok(())
        }
    }
}

pub(crate) fn warnings(issuer: &Issuer) -> impl Iterator<Item = String> {
    let reported =
        issuer.warnings.iter().map(|warning| format!("issuer {}: {warning}", issuer.name));
    fetch_error(issuer).into_iter().chain(reported)
}

fn print_warnings(issuer: &Issuer) {
    warnings(issuer).for_each(|warning| notice(format!("warning: {warning}")));
}

fn fetch_error(issuer: &Issuer) -> Option<String> {
    let state = issuer.keys_state.as_ref()?;
    let since = state.fetched_at.map_or_default(|at| format!(" since {at}"));
    let name = &issuer.name;
    let reason = state.error.as_ref()?;
    Some(format!("the keys of the issuer {name} cannot be fetched{since}: {reason}"))
}

fn page(issuer: &Issuer) -> Page {
    fn text(value: Option<impl ToString>) -> Option<String> {
        value.map(|value| value.to_string())
    }
    fn any<T: ToString>(items: impl IntoIterator<Item = T>) -> Option<String> {
        let mut items = items.into_iter().peekable();
        items.peek().is_some().then(|| list(items))
    }
    let groups = issuer.groups.clone().unwrap_or_default();
    let mfa = issuer.mfa.clone().unwrap_or_default();
    let state = issuer.keys_state.clone().unwrap_or_default();
    let certificates =
        |pem: &Option<String>| text(pem.as_ref().map(|it| it.matches("-----BEGIN").count()));
    let fields = [
        ("name", text(Some(&issuer.name))),
        ("kind", text(Some(&issuer.kind))),
        ("url", issuer.url.clone()),
        ("jwks url", issuer.jwks_url.clone()),
        ("audiences", any(&issuer.audiences)),
        ("algorithms", any(&issuer.algorithms)),
        ("max age", text(issuer.max_age)),
        ("keys", any(issuer.keys.iter().map(|key| key["kid"].as_str().unwrap_or("(no id)")))),
        ("fetched", text(state.fetched_at)),
        ("fetch error", state.error),
        ("refresh", text(issuer.refresh)),
        ("stale for", text(issuer.stale_for)),
        ("CAs for fetching", certificates(&issuer.ca_pem)),
        ("roots", certificates(&issuer.roots_pem)),
        ("trust domain", issuer.trust_domain.clone()),
        ("subject type", text(issuer.subject.r#type)),
        ("subject claim", issuer.subject.claim.clone()),
        ("subject from", text(issuer.subject.from)),
        ("require verified email", text(issuer.options.require_verified_email)),
        ("groups claim", groups.claim),
        ("require groups", text(issuer.options.require_groups.then_some(true))),
        ("groups filter", any(&issuer.options.groups_filter)),
        ("group patterns", any(groups.patterns.iter().map(|(of, group)| format!("{of}={group}")))),
        ("mfa amr", any(&mfa.amr)),
        ("mfa acr", any(&mfa.acr)),
        ("review", text(issuer.review.then_some(true))),
        ("client id", issuer.login.as_ref().map(|login| login.client_id.clone())),
        ("client secret", issuer.options.client_secret.clone()),
        ("scopes", any(issuer.login.iter().flat_map(|login| &login.scopes))),
        ("revision", text(Some(issuer.revision))),
    ];
    facts(fields.into_iter().filter_map(|(name, value)| Some((name, value?))))
}

fn table(issuers: &[Issuer]) -> Page {
    let row = |it: &Issuer| {
        let state = it.keys_state.clone().unwrap_or_default();
        [
            it.name.clone(),
            it.kind.to_string(),
            or_dash(it.url.as_ref().or(it.trust_domain.as_ref())),
            it.keys.len().to_string(),
            or_dash(state.fetched_at),
            or_dash(state.error),
        ]
    };
    let header = ["NAME", "KIND", "URL", "KEYS", "FETCHED", "ERROR"];
    rows(header, issuers.iter().map(row)).droppable(["FETCHED"]).into()
}
