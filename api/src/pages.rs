//! Static HTML pages: a home page, the API reference, and help for each error code.
//!
//! They are rendered on first use, from the OpenAPI document and the manual. They reveal nothing about the
//! cluster, so they need no credential. They use no scripts or external resources, so they work
//! offline.

mod frame;
mod home;
mod html;
mod problems;
mod reference;

use std::sync::{Arc, LazyLock};

use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderName, HeaderValue};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use crypto::digest::sha256;
use serde_json::Value;

use self::frame::STYLE;

pub(crate) struct Page {
    pub(crate) path: String,
    /// The path under which metrics count requests for this page. The help pages of all error codes
    /// share one value.
    pub(crate) pattern: &'static str,
    pub(crate) html: LazyBody,
}

/// A response body that is rendered on first use. Building the OpenAPI document takes over 10 MiB,
/// and most nodes never serve it.
pub(crate) type LazyBody = Arc<LazyLock<Bytes, Box<dyn FnOnce() -> Bytes + Send>>>;

pub(crate) fn lazy_body(render: impl FnOnce() -> String + Send + 'static) -> LazyBody {
    Arc::new(LazyLock::new(Box::new(|| render().into())))
}

/// Returns every page. `document` builds the OpenAPI document.
pub(crate) fn all(document: impl FnOnce() -> Value + Send + 'static) -> impl Iterator<Item = Page> {
    let pages = [
        ("/", lazy_body(home::render)),
        ("/docs", lazy_body(|| reference::render(&document()))),
        ("/problems", lazy_body(problems::index)),
    ];
    let pages = pages.map(|(path, html)| Page { path: path.to_owned(), pattern: path, html });
    let problems = problems::pages().map(|(path, html)| Page {
        path,
        pattern: "/problems/{code}",
        html: lazy_body(|| html),
    });
    pages.into_iter().chain(problems)
}

pub(crate) fn headers() -> [(HeaderName, HeaderValue); 5] {
    [
        (CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8")),
        (CONTENT_SECURITY_POLICY, POLICY.clone()),
        (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
        (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
    ]
}

/// A Content Security Policy that allows only the page's inline stylesheet.
static POLICY: LazyLock<HeaderValue> = LazyLock::new(|| {
    let style = STANDARD.encode(sha256(STYLE.as_bytes()));
    let policy = format!(
        "default-src 'none'; style-src 'sha256-{style}'; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'"
    );
    HeaderValue::try_from(policy).expect("base64 is visible ASCII")
});

#[cfg(test)]
mod tests;
