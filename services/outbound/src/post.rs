//! One request over HTTP/1.1. Redirects are not followed.

use std::io;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, DATE, HOST, RETRY_AFTER, USER_AGENT};
use http::{HeaderMap, Method, Request, Response, Uri};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_util::rt::TokioIo;

use crate::error::{Undelivered, Unfit};
use crate::proxy::Proxy;
use crate::remote::{ATTEMPT, Hosts, Remote};
use crate::tls::ClientCertificate;

const ANSWER_MAX: usize = 64 << 10;

#[derive(Clone, Debug)]
pub struct Url {
    remote: Remote,
    authority: String,
    pub(crate) path: String,
    /// With its `?`.
    query: String,
}

impl Url {
    pub fn parse(text: &str, ca: Option<&str>, hosts: &Hosts) -> Result<Self, Unfit> {
        let uri: Uri = text.parse().map_err(|_| Unfit::Url)?;
        let authority = uri.authority().ok_or(Unfit::Url)?.to_string();
        let (host, port) = Hosts::entry(&authority).ok_or(Unfit::Url)?;
        let remote = match uri.scheme_str() {
            Some("https") => Remote::new(host, port.unwrap_or(443), hosts)?.with_tls(ca)?,
            Some("http") => Remote::new(host, port.unwrap_or(80), hosts)?,
            _ => return Err(Unfit::Url),
        };
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        Ok(Self { remote, authority, path: uri.path().to_owned(), query })
    }

    /// Refuses where somebody on the way could read along.
    pub fn private(self) -> Result<Self, Unfit> {
        if self.remote.is_private() { Ok(self) } else { Err(Unfit::Plain) }
    }

    /// See [`Remote::through`].
    #[must_use]
    pub fn through(self, proxy: Option<&Proxy>) -> Self {
        Self { remote: self.remote.through(proxy), ..self }
    }

    /// See [`Remote::with_client_certificate`].
    #[must_use]
    pub fn with_client_certificate(self, certificate: Option<&ClientCertificate>) -> Self {
        Self { remote: self.remote.with_client_certificate(certificate), ..self }
    }

    /// In lower case, without a port, and an IPv6 address without brackets.
    pub fn host(&self) -> &str {
        &self.remote.host
    }

    /// The head of a POST.
    pub(crate) fn request(&self, path: &str, media_type: &str) -> http::request::Builder {
        self.head(Method::POST, path).header(CONTENT_TYPE, media_type)
    }

    pub(crate) fn head(&self, method: Method, path: &str) -> http::request::Builder {
        Request::builder()
            .method(method)
            .uri(format!("{path}{}", self.query))
            .header(HOST, &self.authority)
            .header(USER_AGENT, concat!("strongroom/", env!("CARGO_PKG_VERSION")))
            .header(CONNECTION, "close")
    }

    /// An answer that is too long, or breaks off, has its status and no body.
    pub(crate) async fn post(
        &self,
        head: http::request::Builder,
        body: String,
    ) -> Result<Response<Bytes>, Undelivered> {
        Ok(self.exchange(head, body).await?.map(Result::unwrap_or_default))
    }

    /// The head of the answer, with its body or the reason why there is none.
    pub(crate) async fn exchange(
        &self,
        head: http::request::Builder,
        body: String,
    ) -> Result<Response<Result<Bytes, Undelivered>>, Undelivered> {
        let request = head.body(Full::new(Bytes::from(body))).map_err(io::Error::other)?;
        let exchange = |stream| async {
            let handshake = hyper::client::conn::http1::Builder::new()
                .title_case_headers(true)
                .handshake(TokioIo::new(stream));
            let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
            let answer = async move {
                let (head, body) =
                    sender.send_request(request).await.map_err(io::Error::other)?.into_parts();
                let body = match Limited::new(body, ANSWER_MAX).collect().await {
                    Ok(body) => Ok(body.to_bytes()),
                    Err(error) if error.is::<LengthLimitError>() => {
                        Err(Undelivered::TooLong(ANSWER_MAX))
                    }
                    Err(_) => Err(Undelivered::BrokenOff),
                };
                Ok(Response::from_parts(head, body))
            };
            let driven = async {
                // Its failure is that of the answer.
                drop(connection.await);
                std::future::pending().await
            };
            tokio::select! { answer = answer => answer, never = driven => never }
        };
        self.remote.talk(ATTEMPT, exchange).await
    }
}

/// The body of a success.
pub(crate) fn accepted<B>(answer: Response<B>) -> Result<B, Undelivered> {
    if answer.status().is_success() {
        return Ok(answer.into_body());
    }
    Err(Undelivered::Refused {
        status: answer.status().as_u16(),
        retry_after: retry_after(answer.headers()),
    })
}

/// `Retry-After` has seconds or a date (RFC 9110, section 10.2.3). A date is compared with the server's own clock
/// if the response states it.
#[expect(clippy::disallowed_methods, reason = "the time only paces retries")]
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get::<http::HeaderName>(name)?.to_str().ok();
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    match text(RETRY_AFTER)?.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => {
            date(RETRY_AFTER)?.duration_since(date(DATE).unwrap_or_else(SystemTime::now)).ok()
        }
    }
}
