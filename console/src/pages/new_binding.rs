//! The form that grants a role to a principal or a group.

use axum::http::Method;
use maud::html;
use model_types::Right;
use serde_json::json;
use wire::{Problem, TokenRole};

use super::access_scope::{self as scope, list_url};
use crate::api::Result;
use crate::components::select;
use crate::context::{Context, Output, needs, redirect};
use crate::form::{self, Form, reason_field};

/// The roles with their descriptions. `operator` exists only for the whole cluster.
pub(super) fn roles(is_cluster: bool) -> impl Iterator<Item = (&'static str, String)> {
    [
        (TokenRole::User, "uses keys"),
        (TokenRole::Officer, "manages keys"),
        (TokenRole::Auditor, "reads settings and the audit log"),
        (TokenRole::Admin, "manages access"),
        (TokenRole::Operator, "runs the cluster"),
    ]
    .into_iter()
    .filter(move |(role, _)| is_cluster || *role != TokenRole::Operator)
    .map(|(role, description)| (role.as_str(), format!("{role}: {description}")))
}

pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    if !scope::allows(context, Right::CreateBinding) {
        return Err(needs(Right::CreateBinding));
    }
    let example = "user:corp/ann, group:corp/ops or machine:billing";
    let subject = scope::principal_field(context, "Principal or group", example).await?;
    let fields = html! {
        p { "The role applies in " (scope::describe(context)) "." }
        (scope::fields(context)) (subject)
        (select(context, "Role", "role", roles(scope::is_cluster(context))))
        (reason_field(context))
    };
    Form { title: "Grant a role", button: "Grant the role", back: list_url(context), error }
        .render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let body =
        json!({"subject": context.parameter("principal"), "role": context.parameter("role")});
    form::submit(context, Method::POST, scope::api_url(context, "bindings"), Some(body)).await?;
    Ok(redirect(&list_url(context).query("done", "binding")))
}
