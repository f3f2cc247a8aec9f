//! Requests to an identity provider through a proxy.

use client::{Proxy, Web};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::*;

/// Runs a mock `CONNECT` proxy that tunnels to `target` if the request has the right password.
async fn serve(listener: TcpListener, target: String) {
    loop {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while stream.read_line(&mut head).await.unwrap() > 2 {}
        assert!(head.starts_with("CONNECT 127.0.0.1:"), "{head}");
        if head.contains("Proxy-Authorization: Basic YTpi\r\n") {
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").await.unwrap();
            let mut target = TcpStream::connect(&target).await.unwrap();
            let _ = tokio::io::copy_bidirectional(&mut stream, &mut target).await;
        } else {
            stream.write_all(b"HTTP/1.1 407 No\r\n\r\n").await.unwrap();
        }
    }
}

#[tokio::test]
async fn only_the_proxy_sees_its_password() {
    /// The target URL uses the proxy's own port, so a request that bypasses the tunnel fails.
    fn proxy(url: &http::Uri, authorization: Option<&'static str>) -> Proxy {
        let uri = format!("http://{}", url.authority().unwrap()).parse().unwrap();
        Proxy::new(uri, authorization.map(http::HeaderValue::from_static))
    }
    let provider = MockNode::start(&[MockReply::Keys]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/token", listener.local_addr().unwrap());
    tokio::spawn(serve(listener, provider.address.clone()));
    let ca = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&ca, &provider.ca).unwrap();

    let web = Web::new(Some(ca.path())).unwrap().with_proxy(|url| Ok(Some(proxy(url, None))));
    let error = web.get(&url).await.unwrap_err().to_string();
    assert!(error.contains("through the proxy") && error.contains("authorization"), "{error}");
    let web = web.with_proxy(|url| Ok(Some(proxy(url, Some("Basic YTpi")))));
    assert_eq!(web.get(&url).await.unwrap().status, 200);
    assert!(!provider.requests()[0].headers.contains_key("proxy-authorization"));
}
