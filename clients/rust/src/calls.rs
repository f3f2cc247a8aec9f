//! One [`Client`] method per API endpoint.
//!
//! Each submodule covers one kind of resource. This module has the shared helpers that send reads,
//! mutations and batches.

mod access_keys;
mod agreement;
mod aliases;
mod approvals;
mod attributes;
mod audit_log;
mod auth;
mod authorities;
mod backups;
mod bindings;
mod certificates;
mod client_certificates;
mod cluster;
mod encryption;
mod grants;
mod issuers;
mod joins;
mod jwt;
mod keys;
mod lifecycle;
mod machines;
mod namespaces;
mod overview;
mod policies;
mod raw;
mod signing;
mod sinks;
mod tokens;
mod transfer;
mod trust;

use std::future::Future;
use std::pin::Pin;

use http::Method;
use serde::de::{DeserializeOwned, IgnoredAny};
use wire::{Answer, Input, Outcome, Page, Problem};

use crate::request::encode;
use crate::{Answered, Client, Error, Repeat, Request, Response};

/// The result of each item of a batch, in the order of the batch.
type Results<T> = Vec<Result<T, Problem>>;

/// The future of an API call. It is boxed so that its code is compiled once here, not in every
/// crate that awaits it.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// The scope that a role binding or a policy applies to.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Place {
    Cluster,
    /// The client's current namespace.
    Namespace,
    /// The named key in the client's namespace. Keys can have policies, but not role bindings.
    Key(String),
}

impl Place {
    fn path(&self, rest: &str) -> String {
        match self {
            Self::Cluster => format!("/v1/cluster{rest}"),
            Self::Namespace => format!("/v1{rest}"),
            Self::Key(name) => key_path(name, rest),
        }
    }
}

impl Client {
    fn value<T: DeserializeOwned>(&self, request: Result<Request, Error>) -> Call<'_, T> {
        Box::pin(async move { self.response(request?).await?.json() })
    }

    /// Sends a request and returns the parsed response with its headers. If the response is
    /// encrypted to a recipient's public key, the request id header is needed to decrypt it.
    fn value_with_head<T: DeserializeOwned>(
        &self,
        request: Result<Request, Error>,
    ) -> Call<'_, Answered<T>> {
        Box::pin(async move {
            let response = self.response(request?).await?;
            Ok(Answered { value: response.json()?, head: response.head() })
        })
    }

    /// Sends a request. Deliberately not generic, so that all calls share one copy of the retry
    /// code.
    pub(crate) fn response(&self, request: Request) -> Call<'_, Response> {
        Box::pin(self.send(request))
    }

    fn post_request(&self, path: String, body: &impl serde::Serialize) -> Result<Request, Error> {
        self.change_request(Method::POST, path)?.json(body)
    }

    async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        Ok(self.call(Request::get(path)).await?.value)
    }

    async fn usage<B, T>(&self, path: &str, body: &B) -> Result<T, Error>
    where
        B: serde::Serialize,
        T: DeserializeOwned,
    {
        Ok(self.call(Request::usage(path).json(body)?).await?.value)
    }

    async fn batch<B, T>(&self, path: &str, batch: Vec<B>) -> Result<Results<T>, Error>
    where
        B: serde::Serialize,
        T: DeserializeOwned,
    {
        let items = batch.len();
        let make_error = |description: String| {
            Err(Error::Protocol { address: path.to_owned(), what: description })
        };
        // A node may work on a full batch of signatures for its whole request timeout.
        let extra_time = std::time::Duration::from_millis(6 * items as u64);
        let client = Self { attempt_timeout: self.attempt_timeout + extra_time, ..self.clone() };
        match client.usage(path, &Input::Batch { batch }).await? {
            Answer::Batch { results } if results.len() == items => {
                Ok(results.into_iter().map(Outcome::into).collect())
            }
            Answer::Batch { results } => {
                make_error(format!("{} results for {items} items", results.len()))
            }
            Answer::One(_) => make_error("a single result for a batch request".to_owned()),
        }
    }

    /// Builds a mutating request, normally with an idempotency key. A client that is pinned to one
    /// node never retries, so it sends no such key. This saves quota: the cluster remembers only a
    /// limited number of idempotency keys per caller.
    fn change_request(&self, method: Method, path: impl Into<String>) -> Result<Request, Error> {
        let request = match self.pinned {
            Some(_) => Request::new(method, path, Repeat::Never),
            None => Request::change(method, path)?,
        };
        Ok(self.add_reason(request))
    }

    fn add_reason(&self, request: Request) -> Request {
        self.reason.iter().fold(request, |request, reason| request.query("reason", reason))
    }

    async fn change<B, T>(&self, path: &str, body: Option<&B>) -> Result<T, Error>
    where
        B: serde::Serialize,
        T: DeserializeOwned,
    {
        let mut request = self.change_request(Method::POST, path)?;
        if let Some(body) = body {
            request = request.json(body)?;
        }
        Ok(self.call(request).await?.value)
    }

    /// Sends a mutation and discards the response body.
    async fn change_without_result<B: serde::Serialize>(
        &self,
        path: &str,
        body: Option<&B>,
    ) -> Result<(), Error> {
        self.change::<B, IgnoredAny>(path, body).await.map(drop)
    }

    async fn patch<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl serde::Serialize,
    ) -> Result<T, Error> {
        Ok(self.call(self.change_request(Method::PATCH, path)?.json(body)?).await?.value)
    }

    fn put_request(&self, path: String, body: &impl serde::Serialize) -> Result<Request, Error> {
        self.change_request(Method::PUT, path)?.json(body)
    }

    /// Fetches every page of a list. `open` splits a page into its items and the next page token.
    fn all_pages<P: DeserializeOwned + 'static, T: Send + 'static>(
        &self,
        request: Request,
        open: fn(P) -> (Vec<T>, Option<String>),
    ) -> Call<'_, Vec<T>> {
        Box::pin(async move {
            let mut page = Page { page_size: Some(wire::PAGE_SIZE_MAX), ..Page::default() };
            let mut all = Vec::new();
            loop {
                let response = self.response(with_page(request.clone(), &page)).await?;
                let (items, next) = open(response.json()?);
                all.extend(items);
                page.page_token = next;
                if page.page_token.is_none() {
                    return Ok(all);
                }
            }
        })
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        let request = self.change_request(Method::DELETE, path)?;
        self.call::<IgnoredAny>(request).await.map(drop)
    }
}

fn key_path(name: &str, rest: &str) -> String {
    format!("/v1/keys/{}{rest}", encode(name))
}

/// Builds the request for a cryptographic operation with `key`.
fn key_operation(key: &str, rest: &str, body: &impl serde::Serialize) -> Result<Request, Error> {
    Request::usage(key_path(key, rest)).json(body)
}

fn version_path(name: &str, version: u32, operation: &str) -> String {
    key_path(name, &format!("/versions/{version}/{operation}"))
}

fn with_page(mut request: Request, page: &Page) -> Request {
    if let Some(size) = page.page_size {
        request = request.query("page_size", size);
    }
    if let Some(token) = &page.page_token {
        request = request.query("page_token", token);
    }
    if let Some(consistency) = page.consistency {
        request = request.query("consistency", consistency);
    }
    request
}
