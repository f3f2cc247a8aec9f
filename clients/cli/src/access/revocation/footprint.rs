//! Reports what a revoked principal leaves behind: the API tokens and machine identities that it
//! created. Also warns if no trace of the principal is found, which suggests a mistyped name.

use std::collections::BTreeSet;

use client::{Client, Error, Place};
use wire::{AuditEntries, Time, Token};

use crate::access::namespace_scan;
use crate::display::output::notice;

const LISTED_MAX: usize = 20;

#[derive(Debug, Default)]
struct PrincipalFootprint {
    /// Suggested commands that revoke the tokens and machines created by the principal.
    commands: Vec<String>,
    is_known: bool,
    /// Whether the search for the revoked principal's tokens and role bindings ran to the end,
    /// without errors or truncated lists, in every namespace that the caller can list.
    is_complete: bool,
    /// The ids of the machine identities that the revoked principal created, or created login
    /// secrets for. Only the audit log has this information, so it is `None` if that log cannot be
    /// read.
    machines: Option<BTreeSet<String>>,
}

pub(super) async fn report(client: &Client, principal: &str) {
    // If the principal is given as `machine:NAME`, look up the machine's id, because audit records
    // and token metadata refer to machines by id.
    let machine = match principal.strip_prefix("machine:") {
        Some(name) => client.with_deadline(namespace_scan::SCAN_TIMEOUT).machine(name).await.ok(),
        None => None,
    };
    let principal = machine.as_ref().map_or(principal, |it| &it.principal);
    for warning in PrincipalFootprint::collect(client, principal).await.warnings(principal) {
        notice(warning);
    }
}

impl PrincipalFootprint {
    async fn collect(client: &Client, principal: &str) -> Self {
        // The cluster refuses to revoke a `token:` or `machine:` principal that does not exist. The
        // revocation has already succeeded, so such a name cannot be a typo.
        let is_known = principal.starts_with("token:") || principal.starts_with("machine:");
        let mut footprint = Self { is_known, is_complete: true, ..Self::default() };
        let cluster = async {
            let client = client.without_namespace();
            let bindings = client.bindings(&Place::Cluster, Some(principal), None).await;
            footprint.is_known |= bindings.is_ok_and(|all| !all.is_empty());
            footprint.machines = footprint.read_log(&client, principal).await.ok();
        };
        drop(tokio::time::timeout(namespace_scan::SCAN_TIMEOUT, cluster).await);
        let visited_all = namespace_scan::each(client, async |client, namespace| {
            let result = footprint.search_namespace(client, namespace, principal).await;
            footprint.is_complete &= result.is_ok();
        })
        .await;
        footprint.is_complete &= visited_all;
        footprint
    }

    async fn read_log(
        &mut self,
        client: &Client,
        principal: &str,
    ) -> Result<BTreeSet<String>, Error> {
        let search = async |action: Option<&str>, size: u32| -> Result<AuditEntries, Error> {
            let query = [
                ("principal", Some(principal.to_owned())),
                ("action", action.map(str::to_owned)),
                ("page_size", Some(size.to_string())),
            ];
            client.audit_entries(&query).await
        };
        let any = search(None, 1).await?;
        self.is_known |= !any.entries.is_empty() || any.next_page_token.is_some();
        let mut machines = BTreeSet::new();
        for action in ["create_machine", "create_machine_secret"] {
            let page = search(Some(action), wire::PAGE_SIZE_MAX).await?;
            self.is_complete &= page.next_page_token.is_none();
            machines
                .extend(page.entries.into_iter().filter_map(|mut it| it.details.remove("machine")));
        }
        Ok(machines)
    }

    async fn search_namespace(
        &mut self,
        client: &Client,
        namespace: &str,
        principal: &str,
    ) -> Result<(), Error> {
        let is_principal = |name: &Option<String>| name.as_deref() == Some(principal);
        for token in client.all_tokens().await?.iter().filter(|token| is_principal(&token.owner)) {
            self.is_known = true;
            if survives_revocation(token) {
                // Leave the token's name out of the suggested command. The revoked principal chose
                // that name, and could use it to inject code when the user pastes the command into
                // a shell.
                self.commands.push(format!("token revoke {} --namespace {namespace}", token.id));
            }
        }
        if let Some(created) = self.machines.as_ref().filter(|created| !created.is_empty()) {
            let all = client.machines().await?;
            let names = all.iter().filter(|it| created.contains(&it.id)).map(|it| &it.name);
            self.commands
                .extend(names.map(|name| format!("machine revoke {name} --namespace {namespace}")));
        }
        self.is_known = self.is_known
            || !client.bindings(&Place::Namespace, Some(principal), None).await?.is_empty()
            || client.sessions().await?.iter().any(|session| is_principal(&session.principal));
        Ok(())
    }

    fn warnings(&self, principal: &str) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.is_known && self.is_complete {
            let record = if self.machines.is_some() { ", audit record" } else { "" };
            warnings.push(format!(
                "warning: you can see no binding{record} or session of {principal}: check the name, also for upper and lower case"
            ));
        }
        let lines = self.commands.iter().take(LISTED_MAX);
        let lines = lines.fold(String::new(), |lines, it| lines + "\n  strongroom " + it);
        warnings.push(match self.commands.len() {
            0 => "tokens and machines that it made stay valid; none was found".to_owned(),
            1..=LISTED_MAX => format!(
                "warning: tokens and machines that it made stay valid. To revoke them:{lines}"
            ),
            all => format!(
                "warning: {all} tokens and machines that it made stay valid. Revoke these, then run this again:{lines}"
            ),
        });
        if !self.is_complete {
            warnings.push(
                "warning: not every namespace was searched: see OWNER in `token list -o wide --namespace NAME`"
                    .to_owned(),
            );
        }
        if self.machines.is_none() {
            warnings.push(format!(
                "machines were not searched: an auditor finds them with `audit search --action create_machine_secret --principal {principal}`"
            ));
        }
        warnings
    }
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
    fn long_list_is_truncated_and_partial_search_suggests_no_typo() {
        let commands = (0..25).map(|n| format!("token revoke {n}")).collect();
        let output = PrincipalFootprint { commands, ..PrincipalFootprint::default() }
            .warnings("user:a/b")
            .join("\n");
        assert_eq!(output.matches("strongroom token revoke").count(), LISTED_MAX);
        assert!(output.contains("25 tokens") && output.contains("not every namespace"), "{output}");
        assert!(!output.contains("check the name"), "{output}");
    }
}
