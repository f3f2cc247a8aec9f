//! The form that creates a key.

use axum::http::Method;
use maud::html;
use model_types::Right;
use serde_json::json;
use wire::{Algorithm, Key, Problem, Purpose};

use crate::api::{Result, parse};
use crate::components::{input, select, verbatim};
use crate::context::{Context, Output, needs, redirect};
use crate::form::{self, Form, checkbox, reason_field, text_area};
use crate::format::words;
use crate::url::Url;

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let namespace = context.parameter("namespace");
    let period = form::duration(context, "period", "rotation period")?;
    let body = json!({
        "name": context.parameter("name"),
        "algorithm": context.optional("algorithm"),
        "purpose": context.optional("purpose"),
        "description": context.optional("description"),
        "labels": form::pairs(context.parameter("labels"))?,
        "rotation": period.map(|period| json!({"period": period})),
        "deletion_protection": context.optional("deletion_protection").is_some(),
    });
    let key: Key = parse(
        &form::submit(context, Method::POST, Url::api(namespace, "keys"), Some(body)).await?,
    )?;
    Ok(redirect(&Url::key_page(namespace, &key.name).query("done", "create")))
}

#[expect(clippy::unused_async, reason = "the router awaits every form")]
pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    let namespaces = context.namespaces_with(Right::CreateKey);
    if namespaces.is_empty() {
        return Err(needs(Right::CreateKey));
    }
    let mut algorithms: Vec<_> = Algorithm::ALL
        .iter()
        .map(|algorithm| {
            (algorithm.as_str(), format!("{algorithm} ({})", words(algorithm.purpose())))
        })
        .collect();
    // The default algorithm stays first.
    algorithms[1..].sort();
    let purposes = Purpose::ALL.iter().filter(|purpose| {
        Algorithm::ALL.iter().any(|algorithm| algorithm.purposes().contains(purpose))
    });
    let purposes = [("", "the algorithm's default".to_owned())]
        .into_iter()
        .chain(purposes.map(|purpose| (purpose.as_str(), words(purpose))));
    let fields = html! {
        label {
            "Name"
            input name="name" value=(context.parameter("name")) required autofocus
                autocomplete="off" placeholder="payments-card-data";
        }
        (select(context, "Namespace", "namespace", verbatim(namespaces)))
        (select(context, "Algorithm", "algorithm", algorithms))
        (select(context, "Purpose", "purpose", purposes))
        (input(context, "Description (optional)", "description", ""))
        (input(context, "Rotation period (optional)", "period", "90d"))
        (text_area("Labels, one on each line (optional)", "labels", context.parameter("labels"), "team=payments"))
        (checkbox(context, "Protect the key from destruction", "deletion_protection"))
        (reason_field(context))
    };
    Form { title: "Create a key", button: "Create the key", back: Url::new("/ui/keys"), error }
        .render(context, &fields)
}
