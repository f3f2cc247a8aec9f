//! The form that creates a token, and the page that shows its secret once.

use axum::http::Method;
use maud::html;
use model_types::Right;
use serde_json::json;
use wire::{Code, CreatedToken, Problem};

use super::access_scope::{self as scope, list_url};
use super::new_binding::roles;
use crate::api::{Result, parse, problem};
use crate::components::input;
use crate::context::{Context, Output, needs};
use crate::form::{self, Form, checkbox, invalid, reason_field};
use crate::layout::Page;
use crate::url::Url;

#[expect(clippy::unused_async, reason = "the router awaits every form")]
pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    if !scope::allows(context, Right::CreateToken) {
        return Err(needs(Right::CreateToken));
    }
    // Only a token of the default namespace can be created with cluster-wide roles.
    let offers_cluster =
        context.parameter("namespace") == "default" && context.may_in_cluster(Right::CreateToken);
    let fields = html! {
        (scope::fields(context))
        label { "Name" input name="name" value=(context.parameter("name")) required autofocus autocomplete="off"; }
        fieldset {
            legend { "Roles in " (scope::describe(context)) }
            @for (role, label) in roles(offers_cluster) { (checkbox(context, &label, role)) }
        }
        @if offers_cluster { (checkbox(context, "Make auditor, admin and operator cluster-wide", "cluster_wide")) }
        label { "Lifetime, such as 12h, 30d or never" input name="ttl" value=(context.submitted_or("ttl", "30d")) required; }
        (input(context, "Only from these networks (optional)", "source", "10.2.0.0/16"))
        (reason_field(context))
    };
    Form { title: "Create a token", button: "Create the token", back: list_url(context), error }
        .render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let ttl = match context.parameter("ttl") {
        "never" => None,
        "" => return Err(invalid("The lifetime must be a duration such as 30d, or never.")),
        _ => form::duration(context, "ttl", "lifetime")?,
    };
    let chosen: Vec<_> =
        roles(true).filter_map(|(role, _)| context.optional(role).and(Some(role))).collect();
    let source = form::list(context, "source");
    let body =
        json!({"name": context.parameter("name"), "roles": chosen, "ttl": ttl, "source": source});
    let url = match context.optional("cluster_wide") {
        Some(_) => Url::new("/v1/tokens"),
        None => scope::api_url(context, "tokens"),
    };
    match form::submit(context, Method::POST, url, Some(body)).await {
        Err(error) if error.code == Code::AlreadyDone => Err(problem(
            error.code,
            "This token was already created, and cannot be shown again. If you did not copy it, revoke it and create another.",
        )),
        result => Ok(secret_page(&parse(&result?)?, &list_url(context))),
    }
}

/// This page is the direct response to a form, so that the secret never appears in an address.
pub(super) fn secret_page(created: &CreatedToken, back: &Url) -> Output {
    let content = html! {
        h1 { "The token was created" }
        section.card.narrow {
            p.notice.warn role="status" { "Copy it now. It cannot be shown again." }
            pre #secret { (created.token) }
            p { "Its principal is " code { "token:" (created.id) } "." }
            p.actions { button #copy.primary type="button" hidden { "Copy" } a.button href=(back) { "Done" } }
        }
    };
    Page::new("The token was created", content).into()
}
