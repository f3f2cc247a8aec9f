//! The key, namespace or cluster whose access a request shows or changes.
//!
//! A key's page and the Access page share their lists and forms. Both are needed, because an admin
//! manages a key's policies but may not see the key. The parameter `view` names a tab of the Access
//! page, and is empty on a key's page.

use maud::{Markup, html};
use model_types::Right;
use wire::{Machines, Tokens};

use super::key;
use crate::api::Result;
use crate::components::hidden;
use crate::context::{Context, PAGE_SIZE_MAX};
use crate::url::Url;

const PARAMETERS: [&str; 3] = ["namespace", "view", "key_name"];

pub(super) fn is_cluster(context: &Context) -> bool {
    context.parameter("view").starts_with("cluster-")
}

pub(super) fn allows(context: &Context, right: Right) -> bool {
    match context.optional("key_name") {
        _ if is_cluster(context) => context.may_in_cluster(right),
        Some(_) => context.may_on_key(right),
        None => context.may_in_namespace(right),
    }
}

pub(super) fn api_url(context: &Context, route: &'static str) -> Url {
    match context.optional("key_name") {
        _ if is_cluster(context) => Url::new("/v1/cluster").join(route),
        Some(_) => key::api_url(context).join(route),
        None => Url::api(namespace(context), route),
    }
}

pub(super) fn describe(context: &Context) -> String {
    match context.optional("key_name") {
        _ if is_cluster(context) => "the whole cluster".to_owned(),
        Some(key) => format!("the key {key}"),
        None => format!("the namespace {}", namespace(context)),
    }
}

fn namespace(context: &Context) -> &str {
    context.optional("namespace").unwrap_or("default")
}

/// The page to which a form returns.
pub(super) fn list_url(context: &Context) -> Url {
    if context.optional("view").is_none() && context.optional("key_name").is_some() {
        return key::page_url(context);
    }
    context.with_parameters(Url::new("/ui/access"), &PARAMETERS)
}

pub(super) fn form_url(context: &Context, form: &str) -> Url {
    context.with_parameters(Url::new("/ui/access").join(form), &PARAMETERS)
}

/// The link to the form that adds an item to the list `route`, if the user may add one.
pub(super) fn add_button(context: &Context, route: &str) -> Markup {
    let (right, form, label) = match route {
        "tokens" => (Right::CreateToken, "token", "Create a token"),
        "bindings" => (Right::CreateBinding, "binding", "Grant a role"),
        "policies" => (Right::PutPolicy, "policy", "Add a policy"),
        "grants" if context.optional("key_name").is_some() => {
            (Right::CreateGrant, "grant", "Create a grant")
        }
        _ => return html! {},
    };
    html! { @if allows(context, right) { a.button href=(form_url(context, form)) { (label) } } }
}

/// The hidden fields that carry the scope through a form.
pub(super) fn fields(context: &Context) -> Markup {
    html! { @for name in PARAMETERS { (hidden(name, context.parameter(name))) } }
}

/// Confirms the change that redirected to this page.
pub(super) fn confirmation(context: &Context) -> Markup {
    let text = match context.parameter("done") {
        "revoke" => "It was revoked.",
        "binding" => "The role was granted.",
        "grant" => "The grant was created.",
        "policy" => "The policy was saved.",
        "delete-policy" => "The policy was deleted.",
        _ => return html! {},
    };
    html! { p.notice.good role="status" { (text) } }
}

/// The field `principal`, which suggests the namespace's tokens and machines by their names.
pub(super) async fn principal_field(
    context: &Context,
    label: &str,
    example: &str,
) -> Result<Markup> {
    let url = |route| Url::api(namespace(context), route).query("page_size", PAGE_SIZE_MAX);
    let tokens: Option<Tokens> =
        context.get_if(context.may_in_namespace(Right::ListTokens), url("tokens")).await?;
    let machines: Option<Machines> =
        context.get_if(context.may_in_namespace(Right::ListMachines), url("machines")).await?;
    Ok(html! {
        label {
            (label)
            input name="principal" value=(context.parameter("principal")) list="principals" required
                autocomplete="off" placeholder=(example);
        }
        datalist #principals {
            @for token in tokens.iter().flat_map(|listed| &listed.tokens) { option value={ "token:" (token.id) } { (token.name) } }
            @for machine in machines.iter().flat_map(|listed| &listed.machines) { option value={ "machine:" (machine.name) } {} }
        }
    })
}
