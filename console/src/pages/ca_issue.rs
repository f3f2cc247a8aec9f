//! The form that issues a certificate, and the page that shows it.

use maud::html;
use serde_json::json;
use wire::{IssuedCertificate, Problem};

use super::ca::{api_url, own_url, profiles};
use crate::api::Result;
use crate::components::{input, select, time, verbatim};
use crate::context::{Context, Output};
use crate::form::{self, Form, text_area};
use crate::layout::Page;

pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    let profiles = profiles(context).await?;
    let fields = html! {
        (select(context, "Profile", "profile", verbatim(profiles.iter().map(|profile| profile.name.as_str()))))
        (text_area("Certificate request (CSR)", "csr", context.parameter("csr"), "-----BEGIN CERTIFICATE REQUEST-----\n\n\n"))
        (input(context, "Lifetime (optional; the profile's longest by default)", "ttl", "7d"))
    };
    Form {
        title: "Issue a certificate",
        button: "Issue the certificate",
        back: own_url(context),
        error,
    }
    .render(context, &fields)
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let url = api_url(context).join("profiles").join(context.parameter("profile")).join("sign");
    let body = json!({"csr": context.parameter("csr"), "ttl": form::duration(context, "ttl", "lifetime")?});
    let issued: IssuedCertificate = context.api.post(url, body).await?;
    let content = html! {
        h1 { "The certificate was issued" }
        section.card {
            p.notice.warn role="status" { "Copy it now, because the cluster does not store it. Its issuers follow it." }
            p { "Its serial number is " code { (issued.serial) } ", and it expires " (time(context, issued.not_after)) "." }
            pre #secret { (issued.certificate) (issued.chain) }
            p.actions { button #copy.primary type="button" hidden { "Copy" } a.button href=(own_url(context)) { "Done" } }
        }
    };
    Ok(Page::new("The certificate was issued", content).into())
}
