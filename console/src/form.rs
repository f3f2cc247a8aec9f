//! A page with one form that changes something. After an error, it appears again with the user's input.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::http::{Method, Request};
use maud::{Markup, html};
use serde_json::Value;
use wire::{Code, Problem, Span};

use crate::api::{Result, problem};
use crate::components::{csrf_field, hidden, input};
use crate::context::{Context, Output};
use crate::layout::{Page, error_notice};
use crate::url::Url;

pub(crate) struct Form<'a> {
    pub(crate) title: &'a str,
    pub(crate) button: &'a str,
    /// Where Cancel leads.
    pub(crate) back: Url,
    /// Why the last submission failed.
    pub(crate) error: Option<&'a Problem>,
}

impl Form<'_> {
    /// Renders the form, which posts to the page's own path.
    pub(crate) fn render(&self, context: &Context, fields: &Markup) -> Result<Output> {
        let content = html! {
            h1 { (self.title) }
            form.card.stacked.narrow method="post" action=(context.request.uri.path()) {
                @if let Some(error) = self.error { (error_notice(error)) }
                (csrf_field(context)) (hidden("submission", &self.idempotency_key(context)?))
                (fields)
                .actions { button.primary { (self.button) } a.button href=(self.back) { "Cancel" } }
            }
        };
        Ok(Page::new(self.title, content).with_status_of(self.error).into())
    }

    /// With this key, reloading the result or retrying after a timeout cannot make the change twice.
    fn idempotency_key(&self, context: &Context) -> Result<String> {
        // A change may have been applied despite a server error, so its retry needs the same key.
        if self.error.is_some_and(|error| error.status >= 500) {
            return Ok(context.parameter("submission").to_owned());
        }
        let mut random = [0; 16];
        crypto::random(&mut random).map_err(|error| problem(Code::Internal, error.to_string()))?;
        Ok(u128::from_le_bytes(random).to_string())
    }
}

/// Sends a submitted form's change to the API. If the form has a `revision`, the change fails when the
/// resource has another one. A `PUT` without a revision only creates.
pub(crate) async fn submit(
    context: &Context,
    method: Method,
    url: Url,
    body: Option<Value>,
) -> Result<Bytes> {
    let url = url.query("reason", context.parameter("request_reason"));
    let mut request = Request::builder().uri(url.to_string());
    if let Some(revision) = context.optional("revision") {
        request = request.header(IF_MATCH, format!("\"{revision}\""));
    } else if method == Method::PUT {
        request = request.header(IF_NONE_MATCH, "*");
    }
    if let Some(key) = context.optional("submission") {
        request = request.header(wire::header::IDEMPOTENCY_KEY, key);
    }
    context.api.send_request(request.method(method), body).await
}

/// Whether the form should appear again with this error. The others lead to the approval request or to
/// the sign-in page.
pub(crate) fn is_correctable(error: &Problem) -> bool {
    error.approval.is_none() && error.code != Code::Unauthenticated
}

/// The field whose text approvers see, if the change turns out to need approval.
pub(crate) fn reason_field(context: &Context) -> Markup {
    input(context, "Reason, in case this needs approval (optional)", "request_reason", "")
}

pub(crate) fn text_field(label: &str, name: &str, value: &str, example: &str) -> Markup {
    html! { label { (label) input name=(name) value=(value) placeholder=(example); } }
}

pub(crate) fn text_area(label: &str, name: &str, value: &str, example: &str) -> Markup {
    let rows = (value.lines().count().max(example.lines().count()) + 2).min(24);
    // Browsers drop the first line break of a text area.
    html! { label { (label) textarea name=(name) rows=(rows) placeholder=(example) spellcheck="false" { "\n" (value) } } }
}

pub(crate) fn checkbox(context: &Context, label: &str, name: &str) -> Markup {
    html! { label.check { input type="checkbox" name=(name) checked[context.optional(name).is_some()]; (label) } }
}

/// Reads an optional duration. `what` names the field in the error.
pub(crate) fn duration(context: &Context, name: &str, what: &str) -> Result<Option<Span>> {
    let parsed = context.optional(name).map(str::parse::<Span>).transpose();
    parsed.map_err(|reason| invalid(format!("The {what} is {reason}")))
}

/// Reads a list whose items are separated by commas or spaces.
pub(crate) fn list<'a>(context: &'a Context, name: &str) -> Vec<&'a str> {
    context.parameter(name).split([',', ' ']).filter(|item| !item.is_empty()).collect()
}

/// Parses lines of the form `name=value`.
pub(crate) fn pairs(text: &str) -> Result<BTreeMap<&str, &str>> {
    let mut pairs = BTreeMap::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let breaks = |rule: &str| invalid(format!("The line \"{line}\" must {rule}"));
        let (name, value) =
            line.split_once('=').ok_or_else(|| breaks("have the form name=value"))?;
        if pairs.insert(name.trim(), value.trim()).is_some() {
            return Err(breaks("not repeat the name of another line"));
        }
    }
    Ok(pairs)
}

pub(crate) fn invalid(detail: impl Into<String>) -> Box<Problem> {
    problem(Code::InvalidArgument, detail)
}

#[test]
fn pairs_are_read_as_browsers_send_them() {
    assert_eq!(pairs("a = 1\r\n\r\nb=x=y\r\n").unwrap(), [("a", "1"), ("b", "x=y")].into());
    assert!(pairs("a").unwrap_err().to_string().contains("name=value"));
    assert!(pairs("a=1\na=2").unwrap_err().to_string().contains("repeat"));
}

#[test]
fn a_text_area_fits_its_text_and_keeps_a_leading_line_break() {
    for (value, example, rows) in [("\na", "", 4), ("", "a\nb\nc", 5), (&"a\n".repeat(40), "", 24)]
    {
        let html = text_area("Labels", "labels", value, example).into_string();
        assert!(html.contains(&format!("rows=\"{rows}\"")), "{html}");
        assert!(html.contains(&format!(">\n{value}</textarea>")), "{html}");
    }
}
