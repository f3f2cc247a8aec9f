//! The form that changes a key's description, rotation schedule and labels.
//!
//! The form remembers the values that it started with, and sends only what the user changed. Saving
//! therefore neither restarts an unchanged schedule nor undoes another person's change to another field.

use std::collections::BTreeMap;

use axum::http::Method;
use maud::html;
use model_types::Right;
use serde::{Deserialize, Serialize};
use serde_json::json;
use wire::{Code, Key, Problem, Span};

use super::key::{api_url, page_url};
use crate::api::{Result, problem};
use crate::components::hidden;
use crate::context::{Context, Output, needs, redirect};
use crate::form::{self, Form, invalid, reason_field, text_area, text_field};

/// The fields of the schedule: the name in the API, the name in errors, and the label.
const SCHEDULE: [(&str, &str, &str); 3] = [
    ("period", "rotation period", "Rotation period, such as 90d (empty for manual rotation)"),
    ("jitter", "jitter", "Jitter: rotate early by a random time of up to (optional)"),
    (
        "retire_after",
        "time until a replaced version is disabled",
        "Disable the replaced version after (optional)",
    ),
];

#[derive(Deserialize, Serialize)]
struct Settings {
    description: String,
    /// In the order of [`SCHEDULE`].
    schedule: [Option<Span>; 3],
    labels: BTreeMap<String, String>,
}

pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    if !context.may_on_key(Right::UpdateKey) {
        return Err(needs(Right::UpdateKey));
    }
    let Key { name, description, rotation, labels, revision, link, .. } =
        context.api.get(api_url(context)).await?;
    let schedule = rotation.map_or([None; 3], |rotation| {
        [Some(rotation.period), rotation.jitter, rotation.retire_after]
    });
    let durations = schedule.map(|span| span.map_or_default(|span| span.to_string()));
    let lines = labels.iter().map(line).collect::<Vec<_>>().join("\n");
    let current = Settings { description, schedule, labels };
    let is_conflict = error.is_some_and(|error| error.code == Code::RevisionMismatch);
    let revision = revision.to_string();
    let fields = html! {
        @if is_conflict {
            p { "The key now has the following settings. Save again to apply your own changes on top of them." }
            pre {
                "description: " (current.description) "\n"
                @for ((_, what, _), value) in SCHEDULE.iter().zip(&durations) {
                    (what) ": " @if value.is_empty() { "none" } @else { (value) } "\n"
                }
                (lines)
            }
        }
        // Keep the submitted revision unless the page shows the newer content. Otherwise the user
        // could overwrite a change that they have not seen.
        (hidden("revision", if is_conflict { &revision } else { context.submitted_or("revision", &revision) }))
        (hidden("before", context.submitted_or("before", &json!(current).to_string())))
        (text_field("Description", "description", context.submitted_or("description", &current.description), ""))
        // The cluster cannot rotate a linked key.
        @if link.is_none() {
            @for ((name, _, label), value) in SCHEDULE.iter().zip(&durations) {
                (text_field(label, name, context.submitted_or(name, value), ""))
            }
            p.small.muted { "A new period counts from now. A disabled version no longer decrypts or verifies." }
        }
        (text_area("Labels, one on each line", "labels", context.submitted_or("labels", &lines), "name=value"))
        p.small.muted { "Policies can depend on labels, so changing one may change who can use the key." }
        (reason_field(context))
    };
    Form { title: &format!("Edit {name}"), button: "Save", back: page_url(context), error }
        .render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let before: Settings = serde_json::from_str(context.parameter("before"))
        .map_err(|_| problem(Code::Malformed, "The form is incomplete. Open it again."))?;
    let mut patch = json!({});
    if context.parameter("description") != before.description.trim() {
        patch["description"] = json!(context.parameter("description"));
    }
    for ((name, what, _), old) in SCHEDULE.into_iter().zip(before.schedule) {
        let new = form::duration(context, name, what)?;
        if new != old {
            patch["rotation"][name] = json!(new);
        }
    }
    for (name, value) in label_changes(&before.labels, context.request.raw("labels"))? {
        patch["labels"][name] = json!(value);
    }
    if patch == json!({}) {
        return Ok(redirect(&page_url(context)));
    }
    form::submit(context, Method::PATCH, api_url(context), Some(patch)).await?;
    Ok(redirect(&page_url(context).query("done", "edit")))
}

fn line((name, value): (&String, &String)) -> String {
    format!("{name}={value}")
}

/// The labels to set, and with `None` those to remove. Unchanged lines are not parsed, because the API
/// allows labels that a line cannot express, such as a name that contains `=`.
fn label_changes(
    before: &BTreeMap<String, String>,
    text: &str,
) -> Result<BTreeMap<String, Option<String>>> {
    let mut lines: Vec<_> = text.lines().collect();
    let mut changes = BTreeMap::new();
    for (name, value) in before {
        let old = line((name, value));
        if let Some(index) = lines.iter().position(|new| *new == old) {
            lines.remove(index);
        } else {
            changes.insert(name.clone(), None);
        }
    }
    for (name, value) in form::pairs(&lines.join("\n"))? {
        let replaces_line = changes.insert(name.to_owned(), Some(value.to_owned())).is_some();
        if before.contains_key(name) && !replaces_line {
            return Err(invalid(format!("The label \"{name}\" must appear only once")));
        }
    }
    Ok(changes)
}

#[test]
fn only_edited_labels_change() {
    let before =
        [("a", "1"), ("b=c", " 2")].map(|(name, value)| (name.into(), value.into())).into();
    for (text, expected) in [
        ("b=c= 2\r\na=1\r\n", Some(json!({}))),
        ("a = 3\nb=c= 2\nd=", Some(json!({"a": "3", "d": ""}))),
        ("", Some(json!({"a": null, "b=c": null}))),
        ("a=1\na=2", None),
    ] {
        assert_eq!(
            label_changes(&before, text).ok().map(|changes| json!(changes)),
            expected,
            "{text}"
        );
    }
}
