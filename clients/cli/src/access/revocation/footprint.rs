//! Finds and revokes what a revoked principal leaves behind: the tokens and machines that it created.
//! Also warns if no trace of the principal is found, which suggests a mistyped name.

use std::collections::BTreeSet;

use client::{Client, Error, Place};
use model_types::Namespace;
use wire::{Code, Time, Token};

use crate::display::output::{count, notice};

const LISTED_MAX: usize = 20;
const LOG_SEARCH_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Footprint {
    created: Vec<Created>,
    /// Other people's machines for which it created a credential. The cluster does not record which
    /// credential that is, and revoking the machine would stop its other users.
    shared: Vec<Created>,
    /// The places that could not be searched, with the reasons.
    failures: Vec<String>,
}

/// A token or machine that is still valid.
#[derive(Debug, Default)]
struct Created {
    /// `token:ID` or `machine:ID`.
    principal: String,
    namespace: String,
    name: String,
    creators: Vec<String>,
    credentials_by: Vec<String>,
}

impl Footprint {
    pub(super) async fn search(client: &Client, principal: &str) -> Self {
        // A machine can be given by its name, but records refer to it by its id.
        let machine = match principal.strip_prefix("machine:") {
            Some(name) => client.machine(name).await.ok(),
            None => None,
        };
        let principal = machine.as_ref().map_or(principal, |machine| &machine.principal);
        let mut footprint = Self::default();
        let namespaces = match client.namespaces().await {
            Ok(all) => all.into_iter().map(|namespace| namespace.name).collect(),
            Err(error) => {
                footprint.failures.push(format!("the other namespaces ({error})"));
                vec![client.namespace_name().unwrap_or(Namespace::DEFAULT).to_owned()]
            }
        };
        let mut all = Vec::new();
        for namespace in &namespaces {
            if let Err(error) = list(&client.in_namespace(namespace), namespace, &mut all).await {
                footprint.failures.push(format!("the namespace {namespace} ({error})"));
            }
        }
        // The search must also work for a caller who may not read the audit log.
        let logged =
            tokio::time::timeout(LOG_SEARCH_TIMEOUT, access_changes(client, principal)).await;
        if let Ok(Ok(changes)) = logged {
            add_logged_creator(&mut all, &changes, principal);
        }
        if all
            .iter()
            .any(|other| other.principal.starts_with("machine:") && other.creators.is_empty())
        {
            footprint
                .failures
                .push("a node of release 0.5, which names no machine's creator".into());
        }
        footprint.created = take_descendants(&mut all, principal);
        let is_own = |by: &String| {
            by == principal || footprint.created.iter().any(|own| own.principal == *by)
        };
        all.retain(|other| other.credentials_by.iter().any(is_own));
        footprint.shared = all;
        if footprint.remainder(false).is_none()
            && matches!(is_known(client, &namespaces, principal).await, Ok(false))
        {
            notice(format!(
                "warning: you can see no binding, audit record or session of {principal}: check the \
                 name, also for upper and lower case"
            ));
        }
        footprint
    }

    /// Revokes the tokens and machines that were found. Those that fail stay in `created`.
    pub(super) async fn revoke_all(&mut self, client: &Client) {
        // The caller may be among them, and must go last.
        let own = client.whoami().await.map_or_default(|caller| caller.principal);
        self.created.sort_by_key(|created| created.principal == own);
        for created in std::mem::take(&mut self.created) {
            let client = client.in_namespace(&created.namespace);
            let result = match created.principal.split_once(':') {
                Some(("token", id)) => client.revoke_token(id).await,
                _ => client.revoke_machine(&created.name).await,
            };
            match result {
                Err(error) if error.code() != Some(Code::NotFound) => {
                    notice(format!("warning: cannot revoke {}: {error}", created.principal));
                    self.created.push(created);
                }
                _ => notice(format!("revoked {} ({:?})", created.principal, created.name)),
            }
        }
    }

    pub(super) fn has_credentials(&self) -> bool {
        !self.created.is_empty() || !self.shared.is_empty()
    }

    /// Describes what is still valid, or may be. `is_kept` says that the user has chosen so.
    pub(super) fn remainder(&self, is_kept: bool) -> Option<String> {
        let mut lines = Vec::new();
        if !self.created.is_empty() {
            let choice = if is_kept {
                "To revoke"
            } else {
                "Run this again with --revoke-created or --keep-created, or revoke"
            };
            lines.push(format!(
                "the principal is revoked, but created {} that can still be used. {choice} some of them:",
                count(self.created.len() as u64, "credential")
            ));
            lines.extend(self.created.iter().take(LISTED_MAX).map(Created::command));
            lines.extend((self.created.len() > LISTED_MAX).then(|| "  ...".to_owned()));
        }
        lines.extend(self.shared.iter().map(|Created { name, namespace, .. }| {
            format!(
                "the principal created a credential for someone else's machine. Revoke the secrets and \
                 certificates that you do not recognize, and then pass --keep-created:\n  \
                 strongroom machine show {name} --namespace {namespace}"
            )
        }));
        if let Some(first) = self.failures.first() {
            lines.push(format!(
                "the principal is revoked, but its tokens and machines could not be searched for in \
                 {}, such as {first}: have an admin of the cluster run this command",
                count(self.failures.len() as u64, "place")
            ));
        }
        (!lines.is_empty()).then(|| lines.join("\n"))
    }
}

impl Created {
    /// A token's name is left out, because the revoked principal chose it, and could use it to inject
    /// code when the user pastes the command into a shell.
    fn command(&self) -> String {
        let Self { principal, namespace, name, .. } = self;
        match principal.strip_prefix("token:") {
            Some(id) => format!("  strongroom token revoke {id} --namespace {namespace}"),
            None => format!("  strongroom machine revoke {name} --namespace {namespace}"),
        }
    }
}

async fn list(client: &Client, namespace: &str, all: &mut Vec<Created>) -> Result<(), Error> {
    let tokens = client.all_tokens().await?.into_iter().filter(survives_revocation);
    all.extend(tokens.map(|token| Created {
        principal: format!("token:{}", token.id),
        namespace: namespace.to_owned(),
        name: token.name,
        creators: token.created_by.into_iter().chain(token.owner).collect(),
        credentials_by: Vec::new(),
    }));
    all.extend(client.machines().await?.into_iter().map(|machine| Created {
        principal: machine.principal,
        namespace: machine.namespace,
        name: machine.name,
        creators: machine.created_by,
        credentials_by: machine.credentials_by,
    }));
    Ok(())
}

async fn access_changes(
    client: &Client,
    principal: &str,
) -> Result<Vec<wire::AccessRecord>, Error> {
    let client = client.without_namespace();
    let mut query =
        wire::ActivityQuery { principals: vec![principal.to_owned()], ..Default::default() };
    let mut changes = Vec::new();
    loop {
        let part = client.activity(&query).await?;
        changes.extend(part.access_changes);
        if part.next_leaf.is_none() {
            return Ok(changes);
        }
        query.principals = part.principals;
        query.next_leaf = part.next_leaf;
    }
}

/// Adds what only the audit log knows. The state records a principal that has every role only as
/// the direct creator of a token or machine, so that it can still approve their requests.
fn add_logged_creator(all: &mut [Created], changes: &[wire::AccessRecord], principal: &str) {
    let mut own = BTreeSet::from([principal.to_owned()]);
    let mut holders = BTreeSet::new();
    for change in changes {
        if !own.contains(&change.principal) {
            continue;
        }
        let named = |kind: &str| change.details.get(kind).map(|id| format!("{kind}:{id}"));
        match change.action.as_str() {
            "create_token" => own.extend(named("token")),
            "create_machine" => own.extend(named("machine")),
            "create_machine_secret" => holders.extend(named("machine")),
            "create_access_key" | "register_certificate" => {
                holders.extend(change.details.get("subject").cloned());
            }
            _ => {}
        }
    }
    for other in all {
        if own.contains(&other.principal) {
            other.creators.push(principal.to_owned());
        } else if holders.contains(&other.principal) && other.principal.starts_with("machine:") {
            other.credentials_by.push(principal.to_owned());
        }
    }
}

/// Returns what `principal` created, and what those tokens and machines created in turn.
fn take_descendants(others: &mut Vec<Created>, principal: &str) -> Vec<Created> {
    others.retain(|created| created.principal != principal);
    let mut found = Vec::new();
    let mut creators = BTreeSet::from([principal.to_owned()]);
    while !creators.is_empty() {
        let is_child =
            |created: &mut Created| created.creators.iter().any(|by| creators.contains(by));
        let children: Vec<_> = others.extract_if(.., is_child).collect();
        creators = children.iter().map(|child| child.principal.clone()).collect();
        found.extend(children);
    }
    found
}

async fn is_known(client: &Client, namespaces: &[String], principal: &str) -> Result<bool, Error> {
    // The cluster refuses to revoke a token or machine that does not exist.
    if principal.starts_with("token:") || principal.starts_with("machine:") {
        return Ok(true);
    }
    let cluster = client.without_namespace();
    let query = [("principal", Some(principal.to_owned())), ("page_size", Some("1".to_owned()))];
    let records = cluster.audit_entries(&query).await;
    if records.is_ok_and(|page| !page.entries.is_empty() || page.next_page_token.is_some())
        || !cluster.bindings(&Place::Cluster, Some(principal), None).await?.is_empty()
    {
        return Ok(true);
    }
    for namespace in namespaces {
        let client = client.in_namespace(namespace);
        if !client.bindings(&Place::Namespace, Some(principal), None).await?.is_empty()
            || client
                .sessions()
                .await?
                .iter()
                .any(|session| session.principal.as_deref() == Some(principal))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a token stays valid after its creator is revoked. Child tokens do not: they end
/// with their parent.
fn survives_revocation(token: &Token) -> bool {
    token.parent.is_none() && token.expires_at.is_none_or(|end| end > Time::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_followed_through_other_credentials_and_a_long_list_is_cut() {
        let token = |number: usize, by: String| Created {
            principal: format!("token:{number}"),
            namespace: "default".into(),
            name: "$(reboot)".into(),
            creators: vec![by],
            ..Created::default()
        };
        let mut all: Vec<_> = (1..26).rev().map(|n| token(n, format!("token:{}", n - 1))).collect();
        all.push(token(99, "user:a/b".into()));
        let footprint =
            Footprint { created: take_descendants(&mut all, "token:0"), ..Footprint::default() };
        let text = footprint.remainder(false).unwrap();
        assert_eq!(text.matches("strongroom token revoke").count(), LISTED_MAX);
        assert!(text.contains("25 credentials") && !text.contains("reboot"), "{text}");
        let unsearched = Footprint { failures: vec!["shop".into()], ..Footprint::default() };
        assert!(unsearched.remainder(false).unwrap().contains("could not be searched"));
    }
}
