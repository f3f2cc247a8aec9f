//! JSON requests to issuers, for fetching signing keys and reviewing tokens.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION};
use http::{HeaderValue, Method};

use crate::error::SendError;
use crate::remote::within;
use crate::url::{Url, success_body};

const JSON: &str = "application/json";
/// The `Accept` header. Kubernetes responds with 406 unless it includes the JWKS media type.
const ACCEPTED_TYPES: &str = "application/json, application/jwk-set+json";
/// The timeout for a whole request, including DNS. It is shorter than for audit sinks, because a
/// caller is waiting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

impl Url {
    /// Sends a GET request and returns the unparsed body of a successful response.
    pub async fn get_json(&self, bearer: Option<&str>) -> Result<Bytes, SendError> {
        self.send_json(self.request_builder(Method::GET, &self.path), bearer, String::new()).await
    }

    /// Sends a POST request and returns the unparsed body of a successful response.
    pub async fn post_json(&self, bearer: Option<&str>, body: String) -> Result<Bytes, SendError> {
        self.send_json(self.post_builder(&self.path, JSON), bearer, body).await
    }

    /// Posts a URL-encoded form and returns the unparsed body of a successful response.
    pub async fn post_form(&self, form: String) -> Result<Bytes, SendError> {
        self.send_json(
            self.post_builder(&self.path, "application/x-www-form-urlencoded"),
            None,
            form,
        )
        .await
    }

    async fn send_json(
        &self,
        mut head: http::request::Builder,
        bearer: Option<&str>,
        body: String,
    ) -> Result<Bytes, SendError> {
        if let Some(bearer) = bearer {
            // A token that was read from a file may end with a line break.
            let mut value = HeaderValue::try_from(format!("Bearer {}", bearer.trim()))
                .map_err(|_| io::Error::other("the token for it is not one line of text"))?;
            value.set_sensitive(true);
            head = head.header(AUTHORIZATION, value);
        }
        let exchange = self.exchange(head.header(ACCEPT, ACCEPTED_TYPES), body);
        success_body(within(REQUEST_TIMEOUT, exchange).await??)?
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    use super::*;
    use crate::remote::AllowedHosts;
    use crate::tests::serve;

    async fn issuer() -> (TcpListener, Url) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/keys?v=1", listener.local_addr().unwrap());
        (listener, Url::parse(&url, None, &AllowedHosts(None)).unwrap())
    }

    #[tokio::test]
    async fn only_complete_successful_responses_are_accepted() {
        let (listener, url) = issuer().await;
        let long = |bytes| format!("200 OK\r\n\r\n{}", " ".repeat(bytes));
        for (response, expected) in [
            (&*long(65_536), "Ok(65536)"),
            (&long(65_537), "Err(TooLong(65536))"),
            ("200 OK\r\nContent-Length: 9\r\n\r\n{}", "Err(BrokenOff)"),
            ("200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n", "Err(BrokenOff)"),
            ("302 X\r\nLocation: /b\r\n\r\n{}", "Err(Refused { status: 302, retry_after: None })"),
            (
                "500 X\r\nContent-Length: 9\r\n\r\n",
                "Err(Refused { status: 500, retry_after: None })",
            ),
        ] {
            let (body, request) =
                tokio::join!(url.get_json(None), serve(&listener, "\r\n\r\n", response));
            assert_eq!(format!("{:?}", body.map(|it| it.len())), expected);
            assert!(
                request.starts_with("GET /keys?v=1 ") && request.contains("jwk-set+json"),
                "{request}"
            );
            assert!(
                !request.contains("Authorization") && !request.contains("Content-"),
                "{request}"
            );
        }
    }

    #[tokio::test]
    async fn a_post_carries_its_body_and_a_token_of_one_line() {
        let (listener, url) = issuer().await;
        let (body, request) = tokio::join!(
            url.post_json(Some("secret\n"), "[7]".into()),
            serve(&listener, "\r\n\r\n[7]", "201 Created\r\n\r\n{}")
        );
        assert_eq!(body.unwrap(), "{}");
        for line in ["POST /keys", "Authorization: Bearer secret\r\n", "Type: application/json"] {
            assert!(request.contains(line), "{request}");
        }
        let error = url.get_json(Some("secret\r\nX: y")).await.unwrap_err();
        assert_eq!(error.to_string(), "the token for it is not one line of text");
    }

    #[tokio::test]
    async fn an_issuer_that_stalls_is_given_five_seconds() {
        let (listener, url) = issuer().await;
        let stalls = async {
            let mut stream = listener.accept().await.unwrap().0;
            stream.read_u8().await.unwrap();
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n{").await.unwrap();
            tokio::time::pause();
            stream
        };
        let started = Instant::now();
        let (body, _open) = tokio::join!(url.get_json(None), stalls);
        assert!(matches!(body, Err(SendError::Timeout(_))), "{body:?}");
        assert_eq!(started.elapsed().as_secs(), 5);
    }

    #[test]
    fn hosts_are_normalized() {
        for (url, host) in [("http://ID.Example:8/a", "id.example"), ("http://[::1]", "::1")] {
            assert_eq!(Url::parse(url, None, &AllowedHosts(None)).unwrap().host(), host);
        }
    }
}
