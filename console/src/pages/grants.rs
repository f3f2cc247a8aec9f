//! Lists, creates and revokes the grants on keys.

use axum::http::Method;
use maud::{Markup, html};
use model_types::{Right, action_label};
use serde_json::json;
use wire::{Grant, GrantConstraints, GrantOperation, Key, Problem, Span, Time};

use super::access_scope::{self as scope, list_url};
use super::key;
use crate::api::Result;
use crate::components::{Dialog, hidden, input, principal, time, time_or_never};
use crate::context::{Context, Output, needs, redirect};
use crate::form::{self, Form, checkbox, invalid, reason_field, text_area};
use crate::table::{columns, table};
use crate::url::Url;

pub(super) async fn list(context: &Context, grants: &[Grant]) -> Result<Markup> {
    let principals = grants.iter().flat_map(|grant| [grant.grantee.as_str(), &grant.grantor]);
    let names = context.names(principals.collect()).await?;
    let columns = columns! { |grant: &Grant|
        "Key" => { (grant.key) }
        "Grantee" => { (principal(context, &names, &grant.grantee)) }
        "May" => { (grant.operations.iter().map(|operation| action_label(&operation.to_string())).collect::<Vec<_>>().join(", ")) }
        "Conditions" => {
            @if let Some(start) = grant.not_before.filter(|start| *start > context.now) { div { "starts " (time(context, start)) } }
            @if let Some(constraints) = &grant.constraints { (conditions(constraints)) }
        }
        "Grantor" => { (principal(context, &names, &grant.grantor)) }
        "Expires" => { (time_or_never(context, grant.expires_at)) }
        "Action", "pinned" => { (revoke_button(context, grant)) }
    };
    Ok(table(
        "Grants",
        &columns,
        grants,
        "There are no grants. A user of a key can create one on the key's page.",
    ))
}

fn conditions(constraints: &GrantConstraints) -> Markup {
    html! {
        @for (verb, pairs) in [("is", &constraints.aad_pairs_equal), ("includes", &constraints.aad_pairs_include)] {
            @if let Some(pairs) = pairs { div { "associated data " (verb) " " (json!(pairs)) } }
        }
        @if let Some(hash) = &constraints.aad_sha256 { div title=(hash) { "associated data has a fixed hash" } }
        @if !constraints.source.is_empty() { div { "from " (constraints.source.join(", ")) } }
        @if constraints.sealed_only { div { "secrets are returned encrypted" } }
    }
}

fn revoke_button(context: &Context, grant: &Grant) -> Markup {
    let user = &context.permissions.principal;
    let may_revoke = scope::allows(context, Right::RevokeGrant);
    // The role `user` cannot revoke grants, but can retire its own.
    let may_retire = grant.grantor == *user || grant.retiring.as_ref() == Some(user);
    let content = html! {
        (scope::fields(context)) (hidden("key", &grant.key)) (hidden("id", &grant.id))
        @if !may_revoke { (hidden("retire", "true")) }
        p { "The grants that were made under it end too. This cannot be undone." }
    };
    let dialog = Dialog {
        id: &format!("revoke-{}", grant.id),
        button: "Revoke",
        question: &format!("Revoke this grant on {}?", grant.key),
        action: &Url::new("/ui/access/grant/revoke"),
        is_dangerous: true,
    };
    html! { @if may_revoke || may_retire { (dialog.render(context, &content)) } }
}

pub(crate) async fn revoke(context: &Context) -> Result<Output> {
    let key = Url::api(context.parameter("namespace"), "keys").join(context.parameter("key"));
    let url = key.join("grants").join(context.parameter("id"));
    match context.optional("retire") {
        Some(_) => context.api.send(Method::POST, url.join("retire"), None).await?,
        None => context.api.send(Method::DELETE, url, None).await?,
    };
    Ok(redirect(&list_url(context).query("done", "revoke")))
}

pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    if !context.may_on_key(Right::CreateGrant) {
        return Err(needs(Right::CreateGrant));
    }
    let key: Key = context.api.get(key::api_url(context)).await?;
    let main_rights = key::main_rights(&key.purpose);
    // A grantor can pass on only their own permissions.
    let (common, others): (Vec<GrantOperation>, Vec<GrantOperation>) = GrantOperation::ALL
        .iter()
        .copied()
        .filter(|operation| operation.right().is_none_or(|right| context.may_on_key(right)))
        .partition(|operation| {
            context.optional(operation.as_str()).is_some()
                || main_rights.iter().any(|right| right.as_str() == operation.as_str())
                || (*operation == GrantOperation::MakeDataKey
                    && key.purpose == wire::Purpose::EncryptDecrypt)
        });
    let choices = |operations: &[GrantOperation]| {
        html! {
            @for operation in operations { (checkbox(context, &action_label(operation.as_str()), operation.as_str())) }
        }
    };
    let grantee =
        scope::principal_field(context, "Grantee", "machine:billing or user:corp/ann").await?;
    let fields = html! {
        p { "A grant lets another principal use " (scope::describe(context)) " with some of your permissions, for as long as you have them." }
        (scope::fields(context)) (grantee)
        fieldset { legend { "Operations" } (choices(&common)) details { summary { "More operations" } (choices(&others)) } }
        (input(context, "Expires (optional, UTC)", "expires", "30d or 2030-01-31"))
        (text_area("Associated data must include, one on each line (optional)", "aad", context.parameter("aad"), "tenant=7"))
        (input(context, "Only from these networks (optional)", "source", "10.2.0.0/16"))
        (reason_field(context))
        // A duration counts from this time, so that submitting the form twice sends the same request.
        (hidden("opened_at", context.submitted_or("opened_at", &context.now.to_string())))
    };
    Form { title: "Create a grant", button: "Create the grant", back: list_url(context), error }
        .render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let is_chosen = |operation: &&GrantOperation| context.optional(operation.as_str()).is_some();
    let operations: Vec<_> = GrantOperation::ALL.iter().filter(is_chosen).collect();
    if operations.is_empty() {
        return Err(invalid("You must choose at least one operation."));
    }
    let mut body = json!({"grantee": context.parameter("principal"), "operations": operations});
    if let Some(text) = context.optional("expires") {
        let Time(start) = context.parameter("opened_at").parse().unwrap_or(context.now);
        let end = text.parse().ok().map(|Span(span)| Time(start.saturating_add(span)));
        let rule =
            "The expiry must be a duration such as 30d, or a time in UTC such as 2030-01-31 14:00.";
        body["expires_at"] =
            json!(end.or(Time::parse_bound(text, true)).ok_or_else(|| invalid(rule))?);
    }
    if let Some(text) = context.optional("aad") {
        body["constraints"]["aad_pairs_include"] = json!(form::pairs(text)?);
    }
    if context.optional("source").is_some() {
        body["constraints"]["source"] = json!(form::list(context, "source"));
    }
    form::submit(context, Method::POST, key::api_url(context).join("grants"), Some(body)).await?;
    Ok(redirect(&list_url(context).query("done", "grant")))
}
