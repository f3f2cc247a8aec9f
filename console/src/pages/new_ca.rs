//! The form that creates a certificate authority (CA).

use axum::http::Method;
use maud::html;
use model_types::{Algorithm, Right};
use serde_json::json;
use wire::{CertificateAuthorities, Problem};

use super::ca::page_url;
use crate::api::Result;
use crate::components::{hidden, input, select, verbatim};
use crate::context::{Context, Output, needs, redirect};
use crate::form::{self, Form, reason_field};
use crate::url::Url;

fn namespace(context: &Context) -> &str {
    context.optional("namespace").unwrap_or("default")
}

pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    if !context.may_in_namespace(Right::CreateKey) {
        return Err(needs(Right::CreateKey));
    }
    let url = Url::api(namespace(context), "cas").query("page_size", "1000");
    let others: CertificateAuthorities = context.api.get(url).await?;
    let parents = verbatim(others.cas.iter().map(|ca| ca.name.as_str()));
    let mut algorithms: Vec<_> = Algorithm::ALL
        .iter()
        .copied()
        .filter(|found| crypto::x509::is_certifiable(*found))
        .collect();
    algorithms.sort_by_key(|algorithm| *algorithm != Algorithm::EcdsaP256);
    let fields = html! {
        (hidden("namespace", namespace(context)))
        (input(context, "Name", "name", "internal"))
        (input(context, "Subject", "subject", "CN=Example Internal,O=Example"))
        (select(context, "Signed by", "parent", [("", "itself, as a root".to_owned())].into_iter().chain(parents)))
        (select(context, "Algorithm", "algorithm", verbatim(algorithms.iter().map(|algorithm| algorithm.as_str()))))
        (input(context, "Lifetime (optional; 10 years for a root, otherwise 5)", "ttl", "1825d"))
        (reason_field(context))
    };
    let back = Url::new("/ui/cas").query("namespace", namespace(context));
    Form { title: "Create a CA", button: "Create the CA", back, error }.render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let body = json!({
        "name": context.parameter("name"),
        "subject": context.parameter("subject"),
        "parent": context.optional("parent"),
        "algorithm": context.optional("algorithm"),
        "ttl": form::duration(context, "ttl", "lifetime")?,
    });
    form::submit(context, Method::POST, Url::api(namespace(context), "cas"), Some(body)).await?;
    Ok(redirect(&page_url(namespace(context), context.parameter("name"))))
}
