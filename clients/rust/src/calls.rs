//! One method for each call of the API.
//!
//! Each file below holds the calls about one kind of resource. This file holds what they share: how a
//! read, a change and a batch are sent.

mod agreement;
mod audit_log;
mod auth;
mod backups;
mod bindings;
mod certificates;
mod cluster;
mod issuers;
mod joins;
mod keys;
mod lifecycle;
mod machines;
mod namespaces;
mod policies;
mod signing;
mod sinks;
mod tokens;
mod transfer;
mod trust;
mod uses;

use std::future::Future;
use std::pin::Pin;

use http::Method;
use serde::de::{DeserializeOwned, IgnoredAny};
use wire::{Answer, Input, Outcome, Page, Problem};

use crate::request::encode;
use crate::{Answered, Client, Error, Repeat, Request, Response};

/// The result of each item of a batch, in the order of the batch.
type Results<T> = Vec<Result<T, Problem>>;

/// A call to await. Boxed, so that it is compiled here once, and not by every crate that awaits it.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// Where a binding or a policy is.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Place {
    Cluster,
    /// That of the client.
    Namespace,
    /// A key in the namespace of the client, by its name. It has policies and no bindings.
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

    /// For an answer that may be sealed to a recipient, who needs the id of the request to open it.
    fn answered<T: DeserializeOwned>(
        &self,
        request: Result<Request, Error>,
    ) -> Call<'_, Answered<T>> {
        Box::pin(async move {
            let response = self.response(request?).await?;
            Ok(Answered { value: response.json()?, head: response.head() })
        })
    }

    /// Not generic: all calls share the code that sends and repeats.
    fn response(&self, request: Request) -> Call<'_, Response> {
        Box::pin(self.send(request))
    }

    fn posting(&self, path: String, body: &impl serde::Serialize) -> Result<Request, Error> {
        self.changing(Method::POST, path)?.json(body)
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
        let wrong = |what: String| Err(Error::Protocol { address: path.to_owned(), what });
        match self.usage(path, &Input::Batch { batch }).await? {
            Answer::Batch { results } if results.len() == items => {
                Ok(results.into_iter().map(Outcome::into).collect())
            }
            Answer::Batch { results } => {
                wrong(format!("{} results for {items} items", results.len()))
            }
            Answer::One(_) => wrong("a single answer to a batch".to_owned()),
        }
    }

    /// A request that changes something. A pinned client never repeats it, and therefore sends no
    /// idempotency key: the number of live idempotency keys of a principal is limited.
    fn changing(&self, method: Method, path: impl Into<String>) -> Result<Request, Error> {
        match self.pinned {
            Some(_) => Ok(Request::new(method, path, Repeat::Never)),
            None => Request::change(method, path),
        }
    }

    async fn change<B, T>(&self, path: &str, body: Option<&B>) -> Result<T, Error>
    where
        B: serde::Serialize,
        T: DeserializeOwned,
    {
        let mut request = self.changing(Method::POST, path)?;
        if let Some(body) = body {
            request = request.json(body)?;
        }
        Ok(self.call(request).await?.value)
    }

    /// A change whose answer has no content of interest.
    async fn do_it<B: serde::Serialize>(&self, path: &str, body: Option<&B>) -> Result<(), Error> {
        self.change::<B, IgnoredAny>(path, body).await.map(drop)
    }

    async fn patch<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl serde::Serialize,
    ) -> Result<T, Error> {
        Ok(self.call(self.changing(Method::PATCH, path)?.json(body)?).await?.value)
    }

    fn putting(&self, path: String, body: &impl serde::Serialize) -> Result<Request, Error> {
        self.changing(Method::PUT, path)?.json(body)
    }

    /// The items of every page of a list. `open` gives those of one page, and the token of the next.
    fn all<P: DeserializeOwned + 'static, T: Send + 'static>(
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
        let request = self.changing(Method::DELETE, path)?;
        self.call::<IgnoredAny>(request).await.map(drop)
    }
}

fn key_path(name: &str, rest: &str) -> String {
    format!("/v1/keys/{}{rest}", encode(name))
}

/// A request that uses a key.
fn using(key: &str, rest: &str, body: &impl serde::Serialize) -> Result<Request, Error> {
    Request::usage(key_path(key, rest)).json(body)
}

fn version_path(name: &str, version: u32, verb: &str) -> String {
    key_path(name, &format!("/versions/{version}/{verb}"))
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
