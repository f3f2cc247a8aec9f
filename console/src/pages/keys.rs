//! The list of keys in all namespaces, with search, filters and sorting.

use maud::{Markup, html};
use model_types::Right;
use wire::{Algorithm, Code, Inventory, InventoryKey, KeyFinding, KeyState};

use crate::api::{Result, problem};
use crate::components::{
    any_or, badge, input, key_link, pager, principal, select, time, time_or_never,
};
use crate::context::{Context, Output, needs};
use crate::format::{count, words};
use crate::layout::Page;
use crate::table::{columns, table};
use crate::url::Url;

const FILTERS: [&str; 5] = ["search", "namespace", "state", "algorithm", "finding"];
const ORDERS: [(&str, &str); 4] = [
    ("", "name"),
    ("created", "oldest first"),
    ("last_used", "recently used first"),
    ("next_rotation", "next rotation"),
];

pub(crate) async fn list(context: &Context) -> Result<Output> {
    if !context.may_somewhere(Right::ListKeys) {
        return Err(needs(Right::ListKeys));
    }
    let filtered = |path| {
        context.with_parameters(context.with_parameters(Url::new(path), &FILTERS), &["order_by"])
    };
    // The console and the command line write a label as `name=value`, and the API as `name:value`.
    let label = context.parameter("label");
    if !label.is_empty() && !label.contains('=') {
        return Err(problem(Code::InvalidArgument, "The label must have the form name=value."));
    }
    let url = context.with_parameters(filtered("/v1/inventory"), &["page_token"]);
    let url = url.query("label", &label.replacen('=', ":", 1)).query("page_size", "50");
    let Inventory { keys, counts, next_page_token } = context.api.get(url).await?;
    let names = context.names(keys.iter().filter_map(|key| key.owner.as_deref()).collect()).await?;
    let is_filtered =
        !label.is_empty() || FILTERS.iter().any(|name| !context.parameter(name).is_empty());
    let columns = columns! { |key: &InventoryKey|
        "Name" => {
            strong { (key_link(&key.namespace, &key.name)) }
            .muted.summary { (key.description) }
        }
        "Namespace" => { (key.namespace) }
        "State" => { (badge(key.state)) }
        "Algorithm", "nowrap" => { (key.algorithm) }
        "Owner" => { @if let Some(owner) = &key.owner { (principal(context, &names, owner)) } }
        "Created" => { (time(context, key.created_at)) }
        "Rotated" => { (time_or_never(context, key.last_rotated_at)) }
        "Last used" => { (time_or_never(context, key.last_used_at)) }
        "Findings" => { @for finding in &key.findings { (badge(finding)) " " } }
    };
    let states = KeyState::ALL
        .iter()
        .filter(|state| **state != KeyState::Unknown)
        .map(|state| state.as_str());
    let in_words = |(value, text): (&'static str, String)| (value, words(text));
    let content = html! {
        .heading {
            h1 { "Keys" }
            @if context.may_somewhere(Right::CreateKey) {
                a.button.primary href=(context.with_parameters(Url::new("/ui/keys/new"), &["namespace"])) {
                    "Create a key"
                }
            }
        }
        form.filters action="/ui/keys" {
            (input(context, "Name contains", "search", ""))
            (select(context, "Namespace", "namespace", any_or(context.namespaces_with(Right::ListKeys))))
            (select(context, "State", "state", any_or(states).map(in_words)))
            (select(context, "Algorithm", "algorithm", any_or(Algorithm::ALL.iter().map(|algorithm| algorithm.as_str()))))
            (select(context, "Finding", "finding", any_or(KeyFinding::ALL.iter().map(|finding| finding.as_str())).map(in_words)))
            (input(context, "Label", "label", "name=value"))
            (select(context, "Sort by", "order_by", ORDERS.map(|(value, text)| (value, text.to_owned()))))
            button { "Apply" }
        }
        section.card {
            @if let Some(counts) = &counts { h2 { (count(counts.total, "key")) } }
            @if keys.is_empty() && !is_filtered {
                (no_keys(context))
            } @else {
                (table("Keys", &columns, keys.iter(), "No key on this page matches the filters."))
            }
            (pager(context, &filtered("/ui/keys").query("label", label), next_page_token.as_deref()))
        }
    };
    Ok(Page::new("Keys", content).into())
}

pub(super) fn no_keys(context: &Context) -> Markup {
    html! {
        p.empty {
            "There are no keys yet. "
            @if context.may_somewhere(Right::CreateKey) {
                a href="/ui/keys/new" { "Create the first one" } "."
            } @else {
                "A user with the role officer can create one."
            }
        }
    }
}
