//! Finds and revokes what a revoked principal leaves behind: the tokens and machines that it created.
//! Also warns if no trace of the principal is found, which suggests a mistyped name.

use std::collections::BTreeSet;

use client::{Client, Error, Place};
use model_types::Namespace;
use wire::{Code, Time, Token};

use crate::display::output::{count, notice};

const LISTED_MAX: usize = 20;

#[derive(Debug, Default)]
pub(super) struct Footprint {
    created: Vec<Created>,
    /// The places that could not be searched, with the reasons.
    failures: Vec<String>,
}

/// A token or machine that is still valid.
#[derive(Debug)]
struct Created {
    /// `token:ID` or `machine:ID`.
    principal: String,
    namespace: String,
    name: String,
    creators: Vec<String>,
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
        footprint.created = descendants(all, principal);
        if footprint.remainder().is_none()
            && matches!(is_known(client, &namespaces, principal).await, Ok(false))
        {
            notice(format!(
                "warning: you can see no binding, audit record or session of {principal}: check the \
                 name, also for upper and lower case"
            ));
        }
        footprint
    }

    /// Keeps in the list what it could not revoke.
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

    /// Describes what is still valid, or may be.
    pub(super) fn remainder(&self) -> Option<String> {
        let mut lines = Vec::new();
        if !self.created.is_empty() {
            lines.push(format!(
                "the principal is revoked, but created {} that can still be used. Run this again \
                 with --revoke-created or --keep-created, or revoke some of them:",
                count(self.created.len() as u64, "credential")
            ));
            lines.extend(self.created.iter().take(LISTED_MAX).map(Created::command));
            lines.extend((self.created.len() > LISTED_MAX).then(|| "  ...".to_owned()));
        }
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
    }));
    all.extend(client.machines().await?.into_iter().map(|machine| Created {
        principal: machine.principal,
        namespace: machine.namespace,
        name: machine.name,
        creators: machine.created_by,
    }));
    Ok(())
}

/// Returns what `principal` created, and what those tokens and machines created in turn.
fn descendants(mut others: Vec<Created>, principal: &str) -> Vec<Created> {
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
        };
        let mut all: Vec<_> = (1..26).rev().map(|n| token(n, format!("token:{}", n - 1))).collect();
        all.push(token(99, "user:a/b".into()));
        let footprint = Footprint { created: descendants(all, "token:0"), failures: Vec::new() };
        let text = footprint.remainder().unwrap();
        assert_eq!(text.matches("strongroom token revoke").count(), LISTED_MAX);
        assert!(text.contains("25 credentials") && !text.contains("reboot"), "{text}");
        let unsearched = Footprint { created: Vec::new(), failures: vec!["shop".into()] };
        assert!(unsearched.remainder().unwrap().contains("could not be searched"));
    }
}
