//! The form that adds or changes a profile of a CA.

use axum::http::Method;
use maud::html;
use model_types::Right;
use serde_json::json;
use wire::{CertificateUsage, Problem, Profile};

use super::ca::{api_url, own_url};
use crate::api::Result;
use crate::components::{hidden, input};
use crate::context::{Context, Output, needs, redirect};
use crate::form::{self, Form, invalid, reason_field, text_area, text_field};

const LISTS: [(&str, &str, &str); 4] = [
    (
        "requesters",
        "Principals and groups that may request, one on each line",
        "machine:shop\ngroup:corp/web",
    ),
    (
        "dns_names",
        "Host names, one on each line: * matches one label, and ** several",
        "*.shop.example",
    ),
    ("ip_ranges", "Networks, one on each line (optional)", "10.0.0.0/8"),
    ("uris", "URIs, one on each line (optional)", "spiffe://prod/ns/shop/**"),
];

/// The lists in a profile's field `subject`.
const SUBJECT_LISTS: [(&str, &str, &str); 4] = [
    (
        "common_names",
        "Common names of clients, one on each line: * matches any text (optional)",
        "dev-*",
    ),
    ("emails", "Email addresses, one on each line (optional)", "*@shop.example"),
    (
        "organizations",
        "Organizations (O) of every certificate, one on each line (optional)",
        "developers",
    ),
    (
        "organizational_units",
        "Units (OU) of every certificate, one on each line (optional)",
        "shop",
    ),
];

pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    if !context.may_on_key(Right::PutPolicy) {
        return Err(needs(Right::PutPolicy));
    }
    let url = api_url(context).join("profiles").join(context.parameter("edit"));
    let stored: Option<Profile> = match context.optional("edit") {
        Some(_) => Some(context.api.get(url).await?),
        None => None,
    };
    let initial = json!(stored);
    let lines = |name: &str| {
        let list = initial.get(name).unwrap_or(&initial["subject"][name]);
        let items = list.as_array().into_iter().flatten().filter_map(|item| item.as_str());
        items.collect::<Vec<_>>().join("\n")
    };
    let is_checked = |name: &str, initially: bool| {
        if context.request.is_post { context.optional(name).is_some() } else { initially }
    };
    let has_usage = |usage: &CertificateUsage| {
        stored.as_ref().map_or(*usage == CertificateUsage::Server, |_| {
            lines("usages").contains(usage.as_str())
        })
    };
    let fields = html! {
        @if let Some(stored) = &stored {
            (hidden("edit", &stored.name)) (hidden("name", &stored.name))
            (hidden("revision", context.submitted_or("revision", &stored.revision.to_string())))
        } @else { (input(context, "Name", "name", "web")) }
        @for (name, label, example) in LISTS.into_iter().chain(SUBJECT_LISTS) { (text_area(label, name, context.submitted_or(name, &lines(name)), example)) }
        label.check { input type="checkbox" name="wildcards" checked[is_checked("wildcards", initial["wildcards"] == true)]; "Allow wildcard certificates" }
        fieldset {
            legend { "Usages" }
            @for usage in CertificateUsage::ALL {
                label.check { input type="checkbox" name=(usage) checked[is_checked(usage.as_str(), has_usage(usage))]; "TLS " (usage) }
            }
        }
        (text_field("Longest lifetime", "max_ttl", context.submitted_or("max_ttl", initial["max_ttl"].as_str().unwrap_or("30d")), ""))
        (reason_field(context))
    };
    let title = &stored.as_ref().map_or_else(
        || "Add a profile".into(),
        |stored| format!("Change the profile {}", stored.name),
    );
    Form { title, button: "Save the profile", back: own_url(context), error }
        .render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let name = context.optional("name").ok_or_else(|| invalid("The profile must have a name."))?;
    let usages: Vec<_> = CertificateUsage::ALL
        .iter()
        .filter(|usage| context.optional(usage.as_str()).is_some())
        .collect();
    let max_ttl = form::duration(context, "max_ttl", "longest lifetime")?;
    let max_ttl =
        max_ttl.ok_or_else(|| invalid("The longest lifetime must be a duration such as 30d."))?;
    let mut body = json!({"usages": usages, "max_ttl": max_ttl, "wildcards": context.optional("wildcards").is_some()});
    let lines = |name| -> Vec<_> {
        context.parameter(name).lines().map(str::trim).filter(|line| !line.is_empty()).collect()
    };
    for (name, ..) in LISTS {
        body[name] = lines(name).into();
    }
    for (name, ..) in SUBJECT_LISTS {
        body["subject"][name] = lines(name).into();
    }
    form::submit(context, Method::PUT, api_url(context).join("profiles").join(name), Some(body))
        .await?;
    Ok(redirect(&own_url(context).query("done", "profile")))
}
