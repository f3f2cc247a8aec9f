//! Tests how the client address is determined behind a proxy.

use axum::Extension;

use super::*;

/// A PROXY v2 header with source address 192.0.2.1 and a three-byte extension.
const HEADER: &[u8] =
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0f\xc0\0\x02\x01\x7f\0\0\x01\xc3\x50\x20\xfb\x04\0\0";

async fn start_behind_proxy(trusted: &str, proxy_protocol: bool) -> TestServer {
    let report = |Extension(from): Extension<ClientInfo>| async move {
        format!("{} {}", from.source.unwrap(), from.is_forwarded)
    };
    let options = ServeOptions {
        trusted_proxies: vec![trusted.parse().unwrap()],
        proxy_protocol,
        ..ServeOptions::default()
    };
    start(Router::new().route("/", get(report)), options).await
}

/// Sends a request with `X-Forwarded-For: 192.0.2.9` and returns the client that the router sees,
/// or `None` if the handshake fails.
async fn observed_client(server: &TestServer, before_tls: &[u8]) -> Option<String> {
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    for byte in before_tls {
        stream.write_u8(*byte).await.ok()?;
        tokio::task::yield_now().await;
    }
    let name = ServerName::try_from("localhost").unwrap();
    let mut stream = with_timeout(server.connector.connect(name, stream)).await.ok()?;
    let request =
        "GET / HTTP/1.1\r\nhost: a\r\nx-forwarded-for: 192.0.2.9\r\nconnection: close\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    head(&mut stream).await;
    Some(read_to_close(&mut stream).await)
}

#[tokio::test]
async fn only_trusted_proxies_can_set_the_source() {
    let local: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";
    let text: &[u8] = b"PROXY TCP4 192.0.2.1 127.0.0.1 50000 8443\r\n";
    let (none, twice): (&[u8], _) = (b"", HEADER.repeat(2));
    for (trusted, proxy_protocol, before_tls, expected) in [
        ("127.0.0.1", true, HEADER, Some("192.0.2.1 true")),
        ("127.0.0.1", true, local, Some("127.0.0.1 false")),
        ("127.0.0.1", true, none, Some("127.0.0.1 false")),
        ("127.0.0.1", true, text, None),
        ("127.0.0.1", true, twice.as_slice(), None),
        ("127.0.0.1", false, none, Some("192.0.2.9 true")),
        ("127.0.0.1", false, HEADER, None),
        ("127.0.0.2", true, HEADER, None),
        ("127.0.0.2", false, none, Some("127.0.0.1 false")),
    ] {
        let actual =
            observed_client(&start_behind_proxy(trusted, proxy_protocol).await, before_tls).await;
        assert_eq!(actual.as_deref(), expected, "{trusted} {proxy_protocol} {before_tls:?}");
    }
}

#[tokio::test]
async fn an_incomplete_proxy_header_times_out() {
    let options = ServeOptions {
        trusted_proxies: vec!["127.0.0.1".parse().unwrap()],
        proxy_protocol: true,
        handshake_timeout: SHORT_TIMEOUT,
        ..ServeOptions::default()
    };
    let server = start(Router::new(), options).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(&HEADER[..20]).await.unwrap();
    assert_eq!(with_timeout(stream.read(&mut [0; 1])).await.unwrap(), 0);
}
