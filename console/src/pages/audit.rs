//! Searching, following and exporting the audit log.

use std::collections::BTreeSet;

use axum::body::Body;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::IntoResponse;
use futures_util::{StreamExt, stream};
use maud::html;
use model_types::{Action, Right, outcome_label};
use serde::Deserialize;
use serde_json::value::RawValue;
use wire::{AuditEntries, Code, Span, Time};

use super::principal::look_up;
use crate::api::{Api, Result, problem};
use crate::components::{action_options, any_or, audit_table, input, pager, select, verbatim};
use crate::context::{Context, Output, PAGE_SIZE_MAX, needs};
use crate::layout::Page;
use crate::url::Url;

/// The parameters that are passed to the API unchanged, and those that the console interprets.
const FILTERS: [&str; 7] =
    ["key", "principal", "action", "outcome", "request_id", "name", "serial"];
const OPTIONS: [&str; 4] = ["namespace", "from", "to", "reads"];
const OUTCOMES: [&str; 8] =
    ["released", "done", "denied", "failed", "rejected", "superseded", "replayed", "noted"];
/// The cluster's own actions that the filter offers beside those of requests.
const CLUSTER_ACTIONS: &[&str] = &[
    "answers_lost",
    "evict_session",
    "rename_key",
    "retire_version",
    "promote_version",
    "destroy_key",
    "destroy_version",
    "expire_key",
    "expire_material",
    "pruned",
    "strangers",
    "succeeded",
    "term_began",
];

/// The namespace through which the user reads the log, or an empty string for the whole cluster.
pub(super) fn scope(context: &Context) -> Result<&str> {
    match context.parameter("namespace") {
        "" if context.may_in_cluster(Right::ReadAudit) => Ok(""),
        "" => context
            .namespaces_with(Right::ReadAudit)
            .first()
            .copied()
            .ok_or_else(|| needs(Right::ReadAudit)),
        namespace => Ok(namespace),
    }
}

pub(crate) async fn search(context: &Context) -> Result<Output> {
    let scope = scope(context)?;
    let is_live = !context.parameter("live").is_empty();
    let url = context
        .with_parameters(search_url(context).await?, &["page_token"])
        .query("page_size", "50");
    let AuditEntries { entries, next_page_token } = context.api.get(url).await?;
    let names =
        context.names(entries.iter().map(|entry| entry.principal.as_str()).collect()).await?;
    let link =
        |path| context.with_parameters(context.with_parameters(Url::new(path), &FILTERS), &OPTIONS);
    let namespaces = context.namespaces_with(Right::ReadAudit);
    let action = context.parameter("action");
    let empty = if next_page_token.is_some() {
        "No record matches in this part of the log. The next page searches older records."
    } else {
        "No record matches."
    };
    let content = html! {
        .heading {
            h1 { "Audit log " @if is_live { span.badge.good { "live" } } }
            .actions {
                @if is_live {
                    a.button href=(link("/ui/audit")) { "Stop following" }
                } @else {
                    a.button href=(link("/ui/audit").query("live", "on")) { "Follow live" }
                }
                a.button href=(link("/ui/audit/export")) { "Export as JSON Lines" }
                @if context.may_in_cluster(Right::MakeReport) { a.button href="/ui/report" { "Evidence report" } }
            }
        }
        form.filters action="/ui/audit" {
            @if context.may_in_cluster(Right::ReadAudit) {
                (select(context, "Namespace", "namespace", any_or(namespaces)))
            } @else {
                (select(context, "Namespace", "namespace", verbatim(namespaces)))
            }
            (input(context, "Key", "key", "name or id"))
            (input(context, "Principal", "principal", "name or token:<id>"))
            (select(context, "Action", "action", any_or([]).chain(action_options(actions(context)))))
            (select(context, "Outcome", "outcome", any_or([]).chain(OUTCOMES.map(outcome_option))))
            (input(context, "Request id", "request_id", ""))
            (input(context, "Name in a certificate", "name", ""))
            (input(context, "Serial number", "serial", ""))
            (input(context, "From (UTC)", "from", "2h or 2030-01-31"))
            (input(context, "To (UTC)", "to", "2030-01-31 14:00"))
            label.check { input type="checkbox" name="reads" checked[includes_reads(context)]; "Include reads" }
            button { "Search" }
        }
        @if !action.is_empty() && action.parse::<Action>().is_err() && !CLUSTER_ACTIONS.contains(&action) && entries.is_empty() {
            p.notice.warn { "No request of the API is called " code { (action) } "." }
        }
        section #records.card data-live {
            (audit_table(context, &names, scope, &entries, empty))
            (pager(context, &link("/ui/audit"), next_page_token.as_deref()))
        }
    };
    let page = Page::new("Audit log", content);
    Ok(if is_live { page.refreshed_every(2) } else { page }.into())
}

/// The actions that the filter offers. A link may have selected any other action.
fn actions(context: &Context) -> BTreeSet<&str> {
    let audited = Action::ALL.iter().filter(|action| !action.is_public());
    let mut names: BTreeSet<&str> =
        audited.map(|action| action.audit_name()).chain(CLUSTER_ACTIONS.iter().copied()).collect();
    names.extend(context.optional("action"));
    names
}

fn outcome_option(name: &str) -> (&str, String) {
    // These two outcomes have the same label.
    let qualifier = match name {
        "released" => " (use of a key)",
        "done" => " (change)",
        _ => "",
    };
    (name, format!("{}{qualifier}", outcome_label(name)))
}

/// Streams all matching records, oldest first. A later failure aborts the download, so that the
/// browser does not keep a partial file.
pub(crate) async fn export(context: &Context) -> Result<Output> {
    let url = search_url(context).await?.query("order", "oldest").query("page_size", PAGE_SIZE_MAX);
    let (first, next) = export_page(&context.api, url.clone()).await?;
    let rest = stream::try_unfold(
        (context.api.clone(), url, next),
        async |(api, url, next)| -> Result<_> {
            let Some(token) = next else { return Ok(None) };
            let (lines, next) = export_page(&api, url.clone().query("page_token", &token)).await?;
            Ok(Some((lines, (api, url, next))))
        },
    );
    let headers = [
        (CONTENT_TYPE, wire::JSON_LINES),
        (CONTENT_DISPOSITION, "attachment; filename=\"audit.jsonl\""),
    ];
    Ok(Output::Response(
        (headers, Body::from_stream(stream::iter([Ok(first)]).chain(rest))).into_response(),
    ))
}

async fn export_page(api: &Api, url: Url) -> Result<(String, Option<String>)> {
    #[derive(Deserialize)]
    struct RawEntries {
        entries: Vec<Box<RawValue>>,
        next_page_token: Option<String>,
    }
    let RawEntries { entries, next_page_token } = api.get(url).await?;
    Ok((entries.iter().flat_map(|entry| [entry.get(), "\n"]).collect(), next_page_token))
}

/// Reads are left out by default, because the console's own reads would fill the page.
fn includes_reads(context: &Context) -> bool {
    !context.parameter("reads").is_empty()
        || context.parameter("outcome") == "noted"
        || !context.parameter("request_id").is_empty()
}

async fn search_url(context: &Context) -> Result<Url> {
    // The API would answer these mistakes with an empty list, which looks like an all-clear.
    let principal = context.parameter("principal");
    let is_whole = match principal.split_once(':') {
        Some(("token" | "machine", id)) => model_types::TokenId::parse(id).is_some(),
        Some(("user" | "service", _)) => true,
        _ => ["", "cluster", "stranger"].contains(&principal),
    };
    if !is_whole && look_up(context, principal).await?.names.is_empty() {
        let detail = "No token, machine or certificate that you may see has this name. Give the principal in full, such as `token:<id>` or `user:corp/ann`.";
        return Err(problem(Code::InvalidArgument, detail));
    }
    if time_parameter(context, "from")?
        .zip(time_parameter(context, "to")?)
        .is_some_and(|(from, to)| from > to)
    {
        return Err(problem(
            Code::InvalidArgument,
            "The start of the period must not be after its end.",
        ));
    }
    let mut url = context.with_parameters(Url::api(scope(context)?, "audit/entries"), &FILTERS);
    for name in ["from", "to"] {
        url = url
            .query(name, &time_parameter(context, name)?.map_or_default(|time| time.to_string()));
    }
    Ok(url.query("reads", if includes_reads(context) { "" } else { "false" }))
}

pub(super) fn time_parameter(context: &Context, name: &str) -> Result<Option<Time>> {
    let Some(text) = context.optional(name) else {
        return Ok(None);
    };
    parse_time(text, name == "to", context.now).map(Some).ok_or_else(|| {
        problem(Code::InvalidArgument, format!("\"{name}\" must be a time in UTC such as 2030-01-31 14:00, or a duration before now such as 2h."))
    })
}

/// If `is_end`, a date or a minute stands for its last moment, and otherwise for its first.
fn parse_time(text: &str, is_end: bool, now: Time) -> Option<Time> {
    if let Ok(Span(ago)) = text.parse() {
        return Some(Time(now.0.saturating_sub(ago)));
    }
    Time::parse_bound(text, is_end)
}

#[test]
fn times_are_read_as_the_console_shows_them() {
    let parse =
        |text, is_end| parse_time(text, is_end, Time(7_200_000)).map(|time| time.to_string());
    assert_eq!(parse("1h", false).unwrap(), "1970-01-01T01:00:00.000Z");
    assert_eq!(parse("2030-01-31", true).unwrap(), "2030-01-31T23:59:59.999Z");
    assert_eq!(parse("2030-01-31 14:00", false).unwrap(), "2030-01-31T14:00:00.000Z");
    assert_eq!(parse("2030-01-31T14:00:05Z", true).unwrap(), "2030-01-31T14:00:05.000Z");
    assert_eq!([parse("yesterday", false), parse("2030-01-3é", false)], [None, None]);
}
