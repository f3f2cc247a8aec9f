//! Lists, edits and deletes the policies of a key, a namespace or the cluster.

use axum::http::Method;
use maud::{Markup, html};
use model_types::{AWS_POLICY_PREFIX, Name, Right};
use serde_json::json;
use wire::{Code, Policy, PolicyError, Problem};

use super::access_scope::{self as scope, form_url, list_url};
use crate::api::{Result, parse};
use crate::components::{Dialog, hidden, with_code};
use crate::context::{Context, Output, needs, redirect};
use crate::form::{self, Form, invalid, reason_field, text_area, text_field};
use crate::url::Url;

const EXAMPLE: &str = "permit(\n  principal in Group::\"corp/support\",\n  action == Action::\"decrypt\",\n  resource\n);";

pub(super) fn list(context: &Context, policies: &[Policy]) -> Markup {
    html! {
        @if policies.is_empty() { p.empty { "No policy is attached to " (scope::describe(context)) "." } }
        @for policy in policies {
            article aria-label={ "Policy " (policy.id) } {
                .heading {
                    h3 { (policy.id) @if policy.is_unreadable { " " span.badge.bad { "unreadable" } } }
                    .actions {
                        @if scope::allows(context, Right::PutPolicy) && !policy.id.starts_with(AWS_POLICY_PREFIX) {
                            a.button href=(form_url(context, "policy").query("id", &policy.id)) { "Edit" }
                        }
                        @if scope::allows(context, Right::DeletePolicy) { (delete_button(context, policy)) }
                    }
                }
                p.muted { (policy.description) }
                pre { (policy.text) }
            }
        }
    }
}

fn delete_button(context: &Context, policy: &Policy) -> Markup {
    let content = html! {
        (scope::fields(context)) (hidden("id", &policy.id)) (hidden("revision", &policy.revision.to_string()))
        p { "Its permissions and its prohibitions end at once." }
        (reason_field(context))
    };
    Dialog {
        id: &format!("delete-{}", policy.id),
        button: "Delete",
        question: &format!("Delete the policy {}?", policy.id),
        action: &Url::new("/ui/access/policy/delete"),
        is_dangerous: true,
    }
    .render(context, &content)
}

pub(crate) async fn delete(context: &Context) -> Result<Output> {
    form::submit(context, Method::DELETE, api_url(context)?, None).await?;
    Ok(redirect(&list_url(context).query("done", "delete-policy")))
}

pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    if !scope::allows(context, Right::PutPolicy) {
        return Err(needs(Right::PutPolicy));
    }
    let id = context.parameter("id");
    let was_new = context.submitted_or("revision", id).is_empty();
    let is_conflict = error.is_some_and(|error| error.code == Code::RevisionMismatch);
    // Keep the submitted revision unless the page shows the newer content. Otherwise the user could
    // overwrite a change that they have not seen.
    let shows_stored = !was_new && (is_conflict || error.is_none());
    let url = scope::api_url(context, "policies").join(id);
    let stored = match context.get_if::<Policy>(shows_stored, url).await {
        Err(error) if is_conflict && error.code == Code::NotFound => None,
        result => result?,
    };
    let revision = match &stored {
        Some(policy) => policy.revision.to_string(),
        None if is_conflict => String::new(),
        None => context.submitted_or("revision", "").to_owned(),
    };
    let text = context.submitted_or("text", stored.as_ref().map_or("", |policy| &policy.text));
    let description = stored.as_ref().map_or("", |policy| &policy.description);
    let fields = html! {
        @if let Some(error) = error { (remarks("bad", &submitted_text(context), &error.errors)) }
        (scope::confirmation(context))
        @match (&stored, is_conflict) {
            (Some(policy), true) => {
                p { "The policy now reads as follows. Copy what you want to keep, because saving again replaces it." }
                p.muted { (policy.description) }
                pre { (policy.text) }
            }
            (Some(policy), false) => { (remarks("warn", &policy.text, &policy.warnings)) }
            (None, true) => { p { "The policy was deleted. Saving creates it again." } }
            (None, false) => {}
        }
        p { "This policy applies to " (scope::describe(context)) "." }
        (scope::fields(context)) (hidden("revision", &revision))
        label { "Name" input name="id" value=(id) required readonly[!revision.is_empty()] autocomplete="off"; }
        (text_field("Description (optional)", "description", context.submitted_or("description", description), ""))
        (text_area("Statements, in Cedar", "text", text, EXAMPLE))
        p.small.muted { code { "strongroom policy schema" } " lists the actions and attributes that you can use." }
        (reason_field(context))
    };
    let title = if revision.is_empty() { "Add a policy" } else { "Edit a policy" };
    Form { title, button: "Save", back: list_url(context), error }.render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let body =
        json!({"text": submitted_text(context), "description": context.parameter("description")});
    let is_new = context.optional("revision").is_none();
    let saved: Policy =
        match form::submit(context, Method::PUT, api_url(context)?, Some(body)).await {
            Err(error) if is_new && error.code == Code::RevisionMismatch => {
                return Err(invalid(
                    "A policy with this name exists. Choose another name, or edit that policy.",
                ));
            }
            result => parse(&result?)?,
        };
    // Only the form shows a policy's warnings.
    let next = if saved.warnings.is_empty() {
        list_url(context)
    } else {
        form_url(context, "policy").query("id", &saved.id)
    };
    Ok(redirect(&next.query("done", "policy")))
}

fn api_url(context: &Context) -> Result<Url> {
    let id = context.parameter("id");
    Name::new(id).map_err(|reason| invalid(format!("The name {reason}")))?;
    Ok(scope::api_url(context, "policies").join(id))
}

/// Browsers send every line break as CRLF, which would count twice against the size limit.
fn submitted_text(context: &Context) -> String {
    context.request.raw("text").trim_start_matches('\u{feff}').replace("\r\n", "\n")
}

/// Shows errors or warnings with their line numbers in `text`.
fn remarks(tone: &str, text: &str, remarks: &[PolicyError]) -> Markup {
    html! {
        @for PolicyError { offset, message } in remarks {
            @let line = text.get(..*offset as usize).unwrap_or(text).split('\n').count();
            p.notice.(tone) { "Line " (line) ": " (with_code(message)) }
        }
    }
}
