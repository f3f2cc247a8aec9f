//! The load generator's HTTP/2 client. It also checks the gRPC status of responses.

use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::request::Request;

pub(super) struct Connection(SendRequest<Full<Bytes>>);

impl Connection {
    pub(super) async fn new(stream: TlsStream<TcpStream>) -> Self {
        let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .expect("the HTTP/2 handshake succeeds");
        // The connection task ends when `sender` is dropped. Its errors surface on the next
        // request.
        tokio::spawn(connection);
        Self(sender)
    }

    pub(super) async fn exchange(&mut self, request: &Request) -> Vec<u8> {
        let Request { path, headers, body } = request;
        let mut builder = hyper::Request::post(format!("https://127.0.0.1{path}"));
        for (name, value) in headers {
            builder = builder.header(*name, value);
        }
        let request = builder.body(Full::new(body.clone())).expect("the request is valid");
        let response = self.0.send_request(request).await.expect("the connection is kept alive");
        let (head, body) = response.into_parts();
        let body = body.collect().await.expect("the connection is kept alive");
        let trailers = body.trailers().cloned().unwrap_or_default();
        let body = body.to_bytes().to_vec();
        // gRPC puts its status in the trailers, or in the headers if the response has no body.
        let status = trailers.get("grpc-status").or(head.headers.get("grpc-status"));
        let is_expected = head.status.is_success() && status.is_none_or(|status| status == "0");
        assert!(
            is_expected,
            "unexpected response: {head:?}, {trailers:?}, {}",
            String::from_utf8_lossy(&body)
        );
        body
    }
}
