//! Resolves user-typed audit search filters, and warns when an empty result is probably due to a
//! typo.
//!
//! The lookups are best effort: the caller may lack permission to list tokens, keys or records.

use client::Client;
use model_types::{Action, TokenId};
use wire::ListKeys;

use super::failover::read_from_any_node;
use crate::CliError;
use crate::access::token::secret::PastedCredential;
use crate::display::output::notice;

/// The maximum number of keys fetched to suggest a correction for a mistyped name.
const KEYS_MAX: u32 = 1_000;
const EDIT_DISTANCE_MAX: usize = 2;

/// Converts `given` to the principal string used in audit records. Also accepts a bare id, a name,
/// or a token's secret.
pub(super) async fn resolve_principal(client: &Client, given: &str) -> Result<String, CliError> {
    if let Some(secret) = PastedCredential::find(given) {
        return Ok(format!("token:{}", secret.token_id()?));
    }
    let given = given.trim();
    let (kind, name) =
        given.split_once(':').filter(|(kind, _)| !kind.contains('/')).unwrap_or(("", given));
    let guesses = match (kind, TokenId::parse(name)) {
        ("token" | "machine", Some(id)) => return Ok(format!("{kind}:{id}")),
        ("machine", None) => return Ok(client.machine(name).await?.principal),
        ("token", None) => return choose(given, tokens_named(client, name).await),
        ("", Some(id)) => vec![format!("token:{id}"), format!("machine:{id}")],
        ("", None) if name.contains('/') => vec![format!("user:{name}"), format!("service:{name}")],
        ("", None) if name != "cluster" && !has_record(client, "principal", name).await => {
            let mut named = tokens_named(client, name).await;
            named.extend(client.machine(name).await.ok().map(|machine| machine.principal));
            return choose(given, named);
        }
        _ => Vec::new(),
    };
    let mut recorded = Vec::new();
    for guess in guesses {
        if has_record(client, "principal", &guess).await {
            recorded.push(guess);
        }
    }
    choose(given, recorded)
}

fn choose(given: &str, mut candidates: Vec<String>) -> Result<String, CliError> {
    if candidates.len() > 1 {
        let all = candidates.join(", ");
        return Err(CliError::local(format_args!("{given:?} is ambiguous: give one of {all}")));
    }
    let result = candidates.pop().inspect(|it| notice(format!("{given} is the principal {it}")));
    Ok(result.unwrap_or_else(|| given.to_owned()))
}

async fn tokens_named(client: &Client, name: &str) -> Vec<String> {
    let tokens = client.all_tokens().await.unwrap_or_default();
    tokens.iter().filter(|it| it.name == name).map(|it| format!("token:{}", it.id)).collect()
}

pub(super) async fn warn_if_unknown_principal(client: &Client, principal: &str) {
    if !has_record(client, "principal", principal).await {
        notice(format!(
            "warning: no record at all has the principal {principal:?}; records have token:<id>, \
             machine:<id>, user:<issuer>/<subject>, service:<issuer>/<subject> or cluster, and \
             never a group or a session"
        ));
    }
}

pub(super) async fn warn_if_unknown_key(client: &Client, key: &str) {
    // List the keys instead of fetching this one by name, because a failed fetch could itself add
    // the mistyped name to the audit log that is being searched.
    let keys = client.first_keys(&ListKeys::default(), KEYS_MAX).await.map(|page| page.keys);
    let keys = keys.unwrap_or_default();
    if !keys.iter().any(|it| it.name == key || it.id == key)
        && !has_record(client, "key", key).await
    {
        let tip = suggestion(key, keys.iter().map(|it| it.name.as_str()));
        notice(format!("warning: found no key with the name or id {key:?}{tip}"));
    }
}

/// Warns about an unrecognized action. It is not an error, because internal cluster tasks and newer
/// servers record additional actions.
pub(super) fn warn_if_unknown_action(action: &str) {
    if action.parse::<Action>().is_err() {
        let tip = suggestion(action, Action::ALL.iter().map(|it| it.as_str()));
        notice(format!("warning: there is no action {action:?} among the calls of the API{tip}"));
    }
}

async fn has_record(client: &Client, field: &'static str, value: &str) -> bool {
    let mut page_token = None;
    loop {
        let query = [
            (field, Some(value.to_owned())),
            ("page_size", Some("1".to_owned())),
            ("page_token", page_token),
        ];
        match read_from_any_node(client, async |node| node.audit_entries(&query).await).await {
            Ok(page) if !page.entries.is_empty() => return true,
            Ok(page) if page.next_page_token.is_some() => page_token = page.next_page_token,
            Ok(_) | Err(_) => return false,
        }
    }
}

fn suggestion<'a>(given: &str, names: impl Iterator<Item = &'a str>) -> String {
    let given = given.rsplit('/').next().unwrap_or(given).to_lowercase();
    let nearest =
        names.map(|name| (strsim::osa_distance(&given, &name.to_lowercase()), name)).min();
    let near = nearest.filter(|(distance, _)| *distance <= EDIT_DISTANCE_MAX);
    near.map(|(_, name)| format!("; did you mean {name:?}?")).unwrap_or_default()
}
