//! Access-control warnings for `status`, limited to what the caller is allowed to see.

use std::time::Duration;

use client::{Client, Error, Place};
use model_types::Right;
use wire::{Binding, Minting, NamespaceState, Page, Time, TokenRole, Word};

use crate::display::output::{abbreviated_list, count};
use crate::{access::issuer, access::token};

/// The time limit for each query. The warnings are optional, so slow queries are abandoned.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn warnings(client: &Client) -> Vec<String> {
    let client = &client.without_namespace().with_deadline(QUERY_TIMEOUT);
    let Ok(caller) = client.whoami().await else { return Vec::new() };
    // Query only what the caller's roles permit, because each denial would create an audit record.
    let is_permitted = |right| caller.bindings.iter().any(|binding| permits(binding, right));
    let page = Page { page_size: Some(wire::PAGE_SIZE_MAX), ..Page::default() };
    let admin = Some(TokenRole::Admin);
    let (settings, tokens, admins, issuers, policies, namespaces) = tokio::join!(
        query_if(is_permitted(Right::ShowSettings), client.settings()),
        query_if(is_permitted(Right::ListTokens), client.tokens(&page)),
        query_if(is_permitted(Right::ListBindings), client.bindings(&Place::Cluster, None, admin)),
        query_if(is_permitted(Right::ListIssuers), client.issuers()),
        query_if(is_permitted(Right::ListPolicies), client.policies(&Place::Cluster)),
        query_if(is_permitted(Right::ListNamespaces), client.namespaces()),
    );

    let mut lines = Vec::new();
    if settings.minting == Some(Minting::Open) {
        lines.push(
            "minting is open, so admins and operators can give themselves every role: \
             `cluster settings --minting within` enforces separation of duties"
                .to_owned(),
        );
    }
    let may_list_rules =
        settings.minting == Some(Minting::Open) && is_permitted(Right::ListApprovalRules);
    if !query_if(may_list_rules, client.approval_rules(&Place::Cluster))
        .await
        .approval_rules
        .is_empty()
    {
        lines.push("dual control is not enforced: under open minting, the bootstrap token can create its own approvers".to_owned());
    }
    lines.extend(token::risk_warnings(&tokens.tokens, Time::now()));
    let inherited = admins.iter().filter(|binding| binding.inherited).count();
    if inherited > 0 {
        lines.push(format!(
            "the upgrade gave `admin` to operators' tokens, in {}: see `binding list --cluster --role admin`",
            count(inherited as u64, "inherited binding")
        ));
    }
    lines.extend(issuers.iter().flat_map(issuer::warnings));
    lines.extend(policies.iter().filter(|policy| policy.is_unreadable).map(|policy| {
        let id = &policy.id;
        format!(
            "the policy {id} of the cluster is unreadable and denies almost every request: \
             replace or delete it"
        )
    }));
    let frozen = namespaces.into_iter().filter(|it| it.state == NamespaceState::Frozen);
    let frozen = abbreviated_list(&frozen.map(|it| it.name).collect::<Vec<_>>());
    lines.extend(frozen.map(|names| format!("these namespaces are frozen: {names}")));
    lines
}

fn permits(binding: &Binding, right: Right) -> bool {
    binding.scope == "cluster" && matches!(binding.role, Word::Known(role) if role.has(right))
}

async fn query_if<T: Default>(
    is_permitted: bool,
    query: impl Future<Output = Result<T, Error>>,
) -> T {
    if !is_permitted {
        return T::default();
    }
    tokio::time::timeout(QUERY_TIMEOUT, query).await.ok().and_then(Result::ok).unwrap_or_default()
}
