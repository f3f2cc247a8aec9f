//! Decides from an HTTP error whether the request may have reached the node.

use std::error::Error as _;

/// The reason why an attempt got no response.
pub(crate) enum AttemptError {
    /// The request was not sent: nothing happened.
    NotSent(String),
    /// The TLS handshake failed because one side does not trust the other. Retrying does not help.
    NotTrusted(String),
    /// The request was sent: a change may have happened.
    Unknown(String),
}

pub(crate) fn classify_error(error: &hyper_util::client::legacy::Error) -> AttemptError {
    let mut reason = error.to_string();
    let mut source = error.source();
    let mut is_unsent = error.is_connect() || is_canceled_before_sending(error);
    let mut trust = false;
    let mut unknown_ca = false;
    while let Some(cause) = source {
        reason = cause.to_string();
        is_unsent |= cause.downcast_ref().is_some_and(is_after_graceful_shutdown);
        if let Some(tls) = tls_error(cause) {
            trust |= is_trust_error(tls);
            unknown_ca |= is_unknown_ca(tls);
        }
        source = cause.source();
    }
    if unknown_ca {
        reason = format!("{reason}: name the CA of the cluster with --cacert or STRONGROOM_CACERT");
    }
    if trust {
        AttemptError::NotTrusted(reason)
    } else if is_unsent {
        AttemptError::NotSent(reason)
    } else {
        AttemptError::Unknown(reason)
    }
}

/// Whether the connection closed while the request was still in its queue.
///
/// hyper-util exposes this kind of error only in its message. `hyper::Error::is_canceled` is no
/// substitute: it is also true for a request that waited for an HTTP/2 stream, whose headers may have
/// been sent.
fn is_canceled_before_sending(error: &hyper_util::client::legacy::Error) -> bool {
    error.to_string() == "client error (Canceled)"
}

/// Whether the server's GOAWAY frame excluded the request, which guarantees that it was not
/// processed (RFC 9113, section 8.7).
fn is_after_graceful_shutdown(error: &h2::Error) -> bool {
    error.is_go_away() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR)
}

/// Extracts a rustls error, looking inside nested `io::Error`s, which do not expose it through
/// `source()`.
fn tls_error<'a>(cause: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    match cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
        Some(inner) => tls_error(inner),
        None => cause.downcast_ref(),
    }
}

fn is_trust_error(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(_)
            | rustls::Error::AlertReceived(_)
            | rustls::Error::NoCertificatesPresented
            | rustls::Error::PeerIncompatible(_)
    )
}

/// Returns whether the certificate comes from an untrusted CA. A CA that was recreated with the
/// same name shows up as a bad signature.
fn is_unknown_ca(error: &rustls::Error) -> bool {
    use rustls::CertificateError::{BadSignature, UnknownIssuer};
    matches!(error, rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use http_body_util::Empty;
    use hyper_util::client::legacy::Client;
    use hyper_util::rt::TokioExecutor;
    use tokio::net::TcpListener;
    use tokio::sync::oneshot;
    use tokio::time::{pause, sleep};

    use super::*;

    #[tokio::test]
    async fn only_a_queued_request_counts_as_not_sent_when_the_connection_breaks() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri: http::Uri = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let (received, first_is_received) = oneshot::channel();
        tokio::spawn(async move {
            let (socket, _) = listener.accept().await.unwrap();
            let mut builder = h2::server::Builder::new();
            let handshake = builder.max_concurrent_streams(1).handshake::<_, Bytes>(socket);
            let mut connection = handshake.await.unwrap();
            let request = connection.accept().await.unwrap().unwrap();
            received.send((connection, request)).unwrap();
        });
        let client: Client<_, Empty<Bytes>> = Client::builder(TokioExecutor::new())
            .http2_only(true)
            .http2_initial_max_send_streams(1)
            .retry_canceled_requests(false)
            .build_http();

        let sent = tokio::spawn(client.get(uri.clone()));
        let server_side = first_is_received.await.unwrap();
        let waiting_for_stream = tokio::spawn(client.get(uri.clone()));
        let queued = tokio::spawn(client.get(uri));
        // With a paused clock, the sleep ends once all tasks are idle.
        pause();
        sleep(Duration::from_secs(1)).await;
        drop(server_side);

        for (request, is_unsent) in [(sent, false), (waiting_for_stream, false), (queued, true)] {
            let error = request.await.unwrap().unwrap_err();
            let result = matches!(classify_error(&error), AttemptError::NotSent(_));
            assert_eq!(result, is_unsent, "{error:?}");
        }
    }
}
