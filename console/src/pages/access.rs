//! The credentials, role bindings and policies of a namespace.

use axum::http::Method;
use maud::{Markup, html};
use model_types::Right;
use wire::{
    AccessKey, AccessKeys, Binding, Bindings, ClientCertificate, ClientCertificates, Code, Grants,
    Machine, Machines, Policies, Token, Tokens,
};

use super::attention::end_of;
use super::{access_scope as scope, grants, policies};
use crate::api::{Result, problem};
use crate::components::{
    Dialog, badge, csrf_field, hidden, input, pager, principal, select, time, time_or_never,
    verbatim,
};
use crate::context::{Context, Output, needs, redirect};
use crate::format::duration;
use crate::layout::Page;
use crate::table::{columns, table};
use crate::url::Url;

/// One tab of the page.
struct View {
    name: &'static str,
    label: &'static str,
    route: &'static str,
    list: Right,
    /// The permission for the Revoke button. `None` for grants and policies, whose modules render
    /// their own buttons.
    revoke: Option<Right>,
}

#[rustfmt::skip]
const VIEWS: [View; 10] = [
    View { name: "tokens", label: "Tokens", route: "tokens", list: Right::ListTokens, revoke: Some(Right::RevokeToken) },
    View { name: "sessions", label: "Sessions", route: "tokens", list: Right::ListTokens, revoke: Some(Right::RevokeToken) },
    View { name: "machines", label: "Machines", route: "machines", list: Right::ListMachines, revoke: Some(Right::RevokeMachine) },
    View { name: "certificates", label: "Client certificates", route: "client-certificates", list: Right::ListTokens, revoke: Some(Right::RevokeToken) },
    View { name: "access-keys", label: "Access keys", route: "access-keys", list: Right::ListTokens, revoke: Some(Right::RevokeToken) },
    View { name: "grants", label: "Grants", route: "grants", list: Right::ListGrants, revoke: None },
    View { name: "bindings", label: "Bindings", route: "bindings", list: Right::ListBindings, revoke: Some(Right::DeleteBinding) },
    View { name: "policies", label: "Policies", route: "policies", list: Right::ListPolicies, revoke: None },
    View { name: "cluster-bindings", label: "Cluster bindings", route: "bindings", list: Right::ListBindings, revoke: Some(Right::DeleteBinding) },
    View { name: "cluster-policies", label: "Cluster policies", route: "policies", list: Right::ListPolicies, revoke: None },
];

/// A rendered list, and the token of its next page.
type List = (Markup, Option<String>);

impl View {
    fn selected(context: &Context) -> &'static Self {
        VIEWS.iter().find(|view| view.name == context.parameter("view")).unwrap_or(&VIEWS[0])
    }

    fn is_for_cluster(&self) -> bool {
        self.name.starts_with("cluster-")
    }

    fn allows(&self, context: &Context, right: Right) -> bool {
        if self.is_for_cluster() {
            context.may_in_cluster(right)
        } else {
            context.may_in_namespace(right)
        }
    }

    fn page_url(&self, context: &Context) -> Url {
        context.with_parameters(Url::new("/ui/access"), &["namespace"]).query("view", self.name)
    }

    /// The button that revokes one item, if the user may do that.
    fn revoke_button(&self, context: &Context, id: &str, what: &str, effect: &str) -> Markup {
        let content = html! {
            (hidden("namespace", context.parameter("namespace"))) (hidden("view", self.name)) (hidden("id", id))
            p { (effect) " This cannot be undone." }
        };
        let question = format!("Revoke {what}?");
        let action = Url::new("/ui/access");
        let dialog = Dialog {
            id: &format!("revoke-{id}"),
            button: "Revoke",
            question: &question,
            action: &action,
            is_dangerous: true,
        };
        html! { @if self.revoke.is_some_and(|right| self.allows(context, right)) { (dialog.render(context, &content)) } }
    }
}

pub(crate) async fn list(context: &Context) -> Result<Output> {
    let namespaces = context.namespaces_with(Right::ListTokens);
    let view = View::selected(context);
    if context.parameter("namespace").is_empty() {
        // The permissions are loaded for the namespace in the address.
        let first = namespaces.first().ok_or_else(|| needs(Right::ListTokens))?;
        return Ok(redirect(&view.page_url(context).query("namespace", first)));
    }
    let url = context
        .with_parameters(scope::api_url(context, view.route), &["page_token"])
        .query("page_size", "50");
    let (items, next) = match view.name {
        "tokens" => tokens(context, view, context.api.get(url).await?).await?,
        "sessions" => {
            tokens(context, view, context.api.get(url.query("kind", "session")).await?).await?
        }
        "machines" => machines(context, view, context.api.get(url).await?).await?,
        "certificates" => certificates(context, view, context.api.get(url).await?).await?,
        "access-keys" => access_keys(context, view, context.api.get(url).await?).await?,
        "grants" => {
            let listed: Grants = context.api.get(url).await?;
            (grants::list(context, &listed.grants).await?, listed.next_page_token)
        }
        "bindings" | "cluster-bindings" => {
            bindings(context, view, context.api.get(url).await?).await?
        }
        _ => {
            let listed: Policies = context.api.get(url).await?;
            (policies::list(context, &listed.policies), listed.next_page_token)
        }
    };
    let content = html! {
        .heading {
            h1 { "Access" }
            .actions {
                @if view.name != "sessions" { (scope::add_button(context, view.route)) }
                @if context.may_in_namespace(Right::Explain) {
                    a.button href=(context.with_parameters(Url::new("/ui/access/explain"), &["namespace"])) {
                        "Explain a decision"
                    }
                }
            }
        }
        (scope::confirmation(context))
        .toolbar {
            form.filters action="/ui/access" {
                (hidden("view", view.name))
                (select(context, "Namespace", "namespace", verbatim(namespaces)))
                @if matches!(view.name, "policies" | "grants") { (input(context, "Key (optional)", "key_name", "name")) }
                button { "Show" }
            }
            // This form is posted, so that a pasted token stays out of the browser's history.
            form.filters method="post" action="/ui/access/find" {
                (csrf_field(context)) (hidden("namespace", context.parameter("namespace")))
                label.long {
                    "Find a principal"
                    input name="text" required autocomplete="off" placeholder="a leaked token, a name or an id";
                }
                button { "Find" }
            }
        }
        section.card {
            nav.tabs aria-label="Kinds of access" {
                @for tab in VIEWS.iter().filter(|view| view.allows(context, view.list)) {
                    a href=(tab.page_url(context)) aria-current=[(tab.name == view.name).then_some("page")] { (tab.label) }
                }
            }
            (items)
            (pager(context, &scope::list_url(context), next.as_deref()))
        }
    };
    Ok(Page::new("Access", content).into())
}

pub(crate) async fn revoke(context: &Context) -> Result<Output> {
    let view = View::selected(context);
    view.revoke
        .ok_or_else(|| problem(Code::Malformed, "The form names nothing that can be revoked."))?;
    let url = scope::api_url(context, view.route).join(context.parameter("id"));
    context.api.send(Method::DELETE, url, None).await?;
    Ok(redirect(&view.page_url(context).query("done", "revoke")))
}

async fn tokens(
    context: &Context,
    view: &View,
    Tokens { tokens, next_page_token }: Tokens,
) -> Result<List> {
    let principal_of =
        |token: &Token| token.principal.clone().unwrap_or_else(|| format!("token:{}", token.id));
    let principals: Vec<_> = tokens.iter().map(principal_of).collect();
    let names = context
        .names(
            principals
                .iter()
                .chain(tokens.iter().flat_map(|token| &token.owner))
                .map(String::as_str)
                .collect(),
        )
        .await?;
    let columns = columns! { |(token, id): (&Token, &String)|
        "Principal" => { (principal(context, &names, id)) }
        "Roles" => { @for it in &token.bindings { span title=(it.scope) { (badge(&it.role)) } " " } }
        "Created by" => { @if let Some(owner) = &token.owner { (principal(context, &names, owner)) } }
        "Created" => { (time(context, token.created_at)) }
        "Last used" => { (time_or_never(context, token.last_used_at)) }
        "Expires" => { (time_or_never(context, token.expires_at)) }
        "Action", "pinned" => {
            @if view.name == "sessions" {
                (view.revoke_button(context, &token.id, "this session", "The session ends at once. Its user can sign in again."))
            } @else {
                (view.revoke_button(context, &token.id, &format!("the token {}", token.name), "The token, its sessions and its child tokens stop working at once."))
            }
        }
    };
    Ok((
        table(view.label, &columns, tokens.iter().zip(&principals), "This namespace has none."),
        next_page_token,
    ))
}

async fn machines(
    context: &Context,
    view: &View,
    Machines { machines, next_page_token }: Machines,
) -> Result<List> {
    let names =
        context.names(machines.iter().map(|machine| machine.principal.as_str()).collect()).await?;
    let columns = columns! { |machine: &Machine|
        "Machine" => { (principal(context, &names, &machine.principal)) }
        "Sessions last" => { (duration(machine.session_ttl)) }
        "Networks" => { @if machine.source.is_empty() { "any" } @else { (machine.source.join(", ")) } }
        "Created" => { (time(context, machine.created_at)) }
        "Action", "pinned" => { (view.revoke_button(context, &machine.id, &format!("the machine {}", machine.name), "The machine loses its secrets, sessions and roles at once.")) }
    };
    let empty = "This namespace has no machines. `strongroom machine create` adds one.";
    Ok((table(view.label, &columns, machines.iter(), empty), next_page_token))
}

async fn access_keys(context: &Context, view: &View, listed: AccessKeys) -> Result<List> {
    let all = &listed.access_keys;
    let names = context.names(all.iter().map(|key| key.principal.as_str()).collect()).await?;
    let columns = columns! { |key: &AccessKey|
        "Name" => { (key.name) " " code { (key.access_key_id) } @if let Some(kind) = &key.kind { " " (badge(kind)) } }
        "Principal" => { (principal(context, &names, &key.principal)) }
        "Roles" => { @for role in &key.roles { (badge(role)) " " } }
        "Last used" => { (time_or_never(context, key.last_used_at)) }
        "Expires" => { (time_or_never(context, key.expires_at)) }
        "Action", "pinned" => { (view.revoke_button(context, &key.id, &format!("the access key {}", key.name), "Its client loses access at once.")) }
    };
    let empty = "This namespace has no AWS clients. `strongroom access-key create` adds one.";
    Ok((table(view.label, &columns, all.iter(), empty), listed.next_page_token))
}

async fn certificates(context: &Context, view: &View, listed: ClientCertificates) -> Result<List> {
    let all = &listed.client_certificates;
    let names = context
        .names(all.iter().map(|certificate| certificate.principal.as_str()).collect())
        .await?;
    let columns = columns! { |certificate: &ClientCertificate|
        "Name" => { (certificate.name) }
        "Principal" => { (principal(context, &names, &certificate.principal)) }
        "Roles" => { @for role in &certificate.roles { (badge(role)) " " } }
        "Expires" => { (time(context, end_of(certificate))) }
        "Action", "pinned" => { (view.revoke_button(context, &certificate.id, &format!("the certificate {}", certificate.name), "Its client loses access at once, on open connections too.")) }
    };
    let empty =
        "This namespace has no KMIP clients. `strongroom client-certificate create` adds one.";
    Ok((table(view.label, &columns, all.iter(), empty), listed.next_page_token))
}

async fn bindings(
    context: &Context,
    view: &View,
    Bindings { bindings, next_page_token }: Bindings,
) -> Result<List> {
    let names =
        context.names(bindings.iter().map(|binding| binding.subject.as_str()).collect()).await?;
    let columns = columns! { |binding: &Binding|
        "Principal or group" => { (principal(context, &names, &binding.subject)) }
        "Role" => { (badge(&binding.role)) }
        "Granted" => { (time(context, binding.created_at)) }
        "Action", "pinned" => { (view.revoke_button(context, &binding.id, &format!("the role {} from {}", binding.role, names.names.get(&binding.subject).unwrap_or(&binding.subject)), "The role ends at once.")) }
    };
    let empty = "No roles are granted here.";
    Ok((table(view.label, &columns, bindings.iter(), empty), next_page_token))
}
