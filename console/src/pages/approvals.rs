//! The requests that need approval, and deciding about one.

use axum::http::Method;
use maud::{Markup, html};
use serde_json::json;
use wire::{Approval, ApprovalDecision, ApprovalState, Approvals, Code, PrincipalNames};

use crate::api::{Result, problem};
use crate::components::{Dialog, any_or, badge, hidden, key_link, pager, principal, select, time};
use crate::context::{Context, Output, redirect};
use crate::layout::Page;
use crate::table::{columns, table};
use crate::url::Url;

pub(crate) fn page_url(id: &str) -> Url {
    Url::new("/ui/approvals").join(id)
}

pub(crate) async fn list(context: &Context) -> Result<Output> {
    let url = context
        .with_parameters(Url::new("/v1/approvals"), &["state", "page_token"])
        .query("page_size", "50");
    let Approvals { approvals, next_page_token } = context.api.get(url).await?;
    let names = context.names(approvals.iter().map(|it| it.requester.as_str()).collect()).await?;
    let columns = columns! { |request: &Approval|
        "Operation" => { strong { a href=(page_url(&request.id)) { (request.operation) } } }
        "Key" => { (keys(request)) }
        "Namespace" => { (request.namespace.as_deref().unwrap_or("whole cluster")) }
        "Requester" => { (principal(context, &names, &request.requester)) }
        "State", "pinned" => { (badge(&request.state)) @if request.may_approve { " " span.badge.warn { "you can approve" } } }
        "Approvals", "nowrap" => { (request.have) " of " (request.needed) }
        "Requested" => { (time(context, request.created_at)) }
    };
    let empty = "There is no request that you may see. `strongroom approval-rule put` makes operations wait for approval.";
    let content = html! {
        h1 { "Approvals" }
        form.filters action="/ui/approvals" {
            (select(context, "State", "state", any_or(ApprovalState::ALL.iter().map(|it| it.as_str()))))
            button { "Apply" }
        }
        section #requests.card data-live {
            (table("Requests", &columns, approvals.iter(), empty))
            (pager(context, &context.with_parameters(Url::new("/ui/approvals"), &["state"]), next_page_token.as_deref()))
        }
    };
    Ok(Page::new("Approvals", content).refreshed_every(10).into())
}

pub(crate) async fn show(context: &Context) -> Result<Output> {
    let it: Approval =
        context.api.get(Url::new("/v1/approvals").join(context.parameter("id"))).await?;
    let mut mentioned = Vec::new();
    it.request.body.iter().for_each(|body| collect_texts(body, &mut mentioned));
    let deciders = it.approvals.iter().chain(&it.closed).map(|it| it.principal.as_str());
    let names = context
        .names(deciders.chain([it.requester.as_str()]).chain(mentioned.iter().copied()).collect())
        .await?;
    let is_open = it.state == ApprovalState::Pending || it.state == ApprovalState::Approved;
    let is_own = it.requester == context.permissions.principal;
    let needs_client =
        it.request.method.is_none() || !it.request.secret_fields.is_empty() || it.returns_secret();
    let is_ready = is_own && it.state == ApprovalState::Approved && !it.target_changed;
    let content = html! {
        p.breadcrumb { a href="/ui/approvals" { "Approvals" } }
        .heading {
            h1 { (it.operation) " " (badge(&it.state)) }
            .actions {
                @if it.may_approve {
                    (dialog(context, &it, "approve", "Approve", "The requester can then execute exactly this request, once."))
                    (dialog(context, &it, "reject", "Reject", "The request ends. The requester can make it again."))
                }
                @if is_ready && !needs_client { (dialog(context, &it, "execute", "Execute", "The request takes effect now.")) }
                @if is_own && is_open { (dialog(context, &it, "cancel", "Withdraw", "The request ends without taking effect.")) }
            }
        }
        @if it.target_changed {
            p.notice.bad { "The target has changed since this request was made, so it must be made again." }
        } @else if is_ready && needs_client {
            p.notice.good { "Your request is approved. To execute it, repeat it from the client that made it." }
        } @else if is_own && it.state == ApprovalState::Pending {
            p.notice.warn role="status" { "Nothing has changed yet. Send this page's address to someone who can approve it." }
        }
        section.card {
            h2 { "Request" }
            dl.facts {
                div { dt { "Requester" } dd { (principal(context, &names, &it.requester)) } }
                div { dt { "Namespace" } dd { (it.namespace.as_deref().unwrap_or("whole cluster")) } }
                @if !it.keys.is_empty() { div { dt { "Key" } dd { (keys(&it)) } } }
                div { dt { "Requested" } dd { (time(context, it.created_at)) } }
                @if is_open { div { dt { "Expires" } dd { (time(context, it.expires_at)) } } }
                @for id in mentioned.iter().filter(|id| names.names.contains_key(**id)) {
                    div { dt { "Concerns" } dd { (principal(context, &names, id)) } }
                }
            }
        }
        section.card {
            h2 { "What was sent" }
            pre {
                @if let Some((method, path)) = it.request.method.as_ref().zip(it.request.path.as_ref()) { (method) " " (path) "\n" }
                @if let Some(body) = &it.request.body { (visible(&format!("{body:#}"))) }
                @for (name, value) in &it.request.details { (visible(&format!("{name}={value}"))) "\n" }
            }
            p.small.muted { "Hash: " code { (it.hash) } }
        }
        section.card { h2 { (it.have) " of " (it.needed) " approvals" } (decisions(context, &names, &it)) }
    };
    Ok(Page::new("Approval", content).into())
}

pub(crate) async fn decide(context: &Context) -> Result<Output> {
    let (id, action) = (context.parameter("id"), context.parameter("action"));
    let body = match action {
        "approve" | "reject" => Some(
            json!({"hash": context.parameter("hash"), "comment": context.parameter("comment")}),
        ),
        "cancel" | "execute" => None,
        _ => return Err(problem(Code::Malformed, "The form names an unknown action.")),
    };
    context.api.send(Method::POST, Url::new("/v1/approvals").join(id).join(action), body).await?;
    Ok(redirect(&page_url(id)))
}

fn dialog(
    context: &Context,
    approval: &Approval,
    action: &str,
    button: &str,
    effect: &str,
) -> Markup {
    let content = html! {
        (hidden("action", action)) (hidden("hash", &approval.hash))
        p { (effect) }
        @if matches!(action, "approve" | "reject") { label { "Comment (optional)" input name="comment"; } }
    };
    let question = format!("{button} this request?");
    Dialog {
        id: action,
        button,
        question: &question,
        action: &page_url(&approval.id),
        is_dangerous: action == "reject",
    }
    .render(context, &content)
}

fn keys(approval: &Approval) -> Markup {
    html! { @for key in &approval.keys { (key_link(approval.namespace.as_deref().unwrap_or_default(), key)) " " } }
}

fn decisions(context: &Context, names: &PrincipalNames, approval: &Approval) -> Markup {
    let votes = approval
        .approvals
        .iter()
        .map(|it| (it, badge(if it.counts { "approved" } else { "no longer counts" })));
    let columns = columns! { |(it, what): (&ApprovalDecision, Markup)|
        "Principal" => { (principal(context, names, &it.principal)) }
        "Decision" => { (what) }
        "When" => { (time(context, it.at)) }
        "Comment" => { (it.comment) }
    };
    let rows = votes.chain(approval.closed.iter().map(|it| (it, badge(&approval.state))));
    table("Decisions", &columns, rows, "Nobody has decided yet.")
}

fn collect_texts<'a>(value: &'a serde_json::Value, all: &mut Vec<&'a str>) {
    all.extend(value.as_str());
    let children = value
        .as_array()
        .into_iter()
        .flatten()
        .chain(value.as_object().into_iter().flat_map(|it| it.values()));
    children.for_each(|child| collect_texts(child, all));
}

/// Escapes invisible characters, with which a request could look like another one.
fn visible(text: &str) -> String {
    let is_plain =
        |it: char| it == '\n' || model_types::text::is_plain_line(it.encode_utf8(&mut [0; 4]));
    text.chars()
        .map(|it| if is_plain(it) { it.to_string() } else { it.escape_unicode().to_string() })
        .collect()
}
