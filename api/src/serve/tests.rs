//! Real connections over TLS, without a client library between the test and the bytes.

use std::net::SocketAddr;

use axum::body::Body;
use axum::http::StatusCode;
use axum::routing::{get, post};
use futures_util::{StreamExt, stream};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::*;

mod relayed;

struct Running {
    address: SocketAddr,
    connector: TlsConnector,
    stop: oneshot::Sender<()>,
    server: JoinHandle<()>,
}

async fn start(router: Router, options: ServeOptions) -> Running {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let certificate: CertificateDer<'static> = made.cert.der().clone();
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let server = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.clone()], key)
        .unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate).unwrap();
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (stop, stopped) = oneshot::channel();
    let stopped = async { drop(stopped.await) };
    let server = tokio::spawn(serve(
        listener,
        move || server.clone(),
        router,
        Arc::new(AllStrangers),
        stopped,
        options,
    ));
    Running { address, connector: TlsConnector::from(Arc::new(client)), stop, server }
}

impl Running {
    async fn connect(&self) -> TlsStream<TcpStream> {
        self.connect_to(ALPN_HTTP1).await
    }

    async fn connect_to(&self, protocol: &[u8]) -> TlsStream<TcpStream> {
        let stream = TcpStream::connect(self.address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let connector = self.connector.with_alpn(vec![protocol.to_vec()]);
        connector.connect(name, stream).await.unwrap()
    }

    async fn over_http2(&self) -> (Http2, JoinHandle<hyper::Result<()>>) {
        let tls = TokioIo::new(self.connect_to(ALPN_HTTP2).await);
        let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), tls);
        let (sender, connection) = handshake.await.unwrap();
        (sender, tokio::spawn(connection))
    }
}

type Http2 = hyper::client::conn::http2::SendRequest<Body>;

/// For what has to come by itself.
async fn within<T>(awaited: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(10), awaited).await.expect("it comes")
}

async fn asked(sender: &mut Http2, path: &str) {
    let request = Request::get(format!("https://localhost{path}")).body(Body::empty()).unwrap();
    assert_eq!(sender.send_request(request).await.unwrap().status(), 200);
}

async fn answered(stream: &mut TlsStream<TcpStream>, path: &str) {
    ask(stream, path).await;
    let said = head(stream).await;
    assert!(said.starts_with("HTTP/1.1 200") && said.contains("content-length: 2"), "{said}");
    stream.read_exact(&mut [0; 2]).await.unwrap();
}

async fn ask(stream: &mut TlsStream<TcpStream>, path: &str) {
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
}

/// Until the connection is closed.
async fn rest(stream: &mut TlsStream<TcpStream>) -> String {
    let mut bytes = Vec::new();
    // The end may come without a TLS goodbye.
    let _ = stream.read_to_end(&mut bytes).await;
    String::from_utf8(bytes).unwrap()
}

#[tokio::test]
async fn a_drain_finishes_what_is_under_way_and_accepts_no_more() {
    let (arrived, mut arrival) = tokio::sync::mpsc::channel::<()>(1);
    let (release, released) = watch::channel(false);
    let slow = move || {
        let (arrived, mut released) = (arrived.clone(), released.clone());
        async move {
            arrived.send(()).await.unwrap();
            released.wait_for(|released| *released).await.unwrap();
            "finished"
        }
    };
    let running = start(Router::new().route("/slow", get(slow)), ServeOptions::default()).await;
    let mut busy = running.connect().await;
    let mut idle = running.connect().await;
    ask(&mut busy, "/slow").await;
    arrival.recv().await.unwrap();
    running.stop.send(()).unwrap();
    assert_eq!(rest(&mut idle).await, "", "an idle connection is closed");
    assert!(TcpStream::connect(running.address).await.is_err());
    release.send(true).unwrap();
    assert!(rest(&mut busy).await.ends_with("finished"));
    running.server.await.unwrap();
}

#[tokio::test]
async fn connections_that_never_speak_are_closed() {
    let options = ServeOptions {
        handshake_timeout: Duration::from_millis(50),
        header_read_timeout: Duration::from_millis(50),
        ..ServeOptions::default()
    };
    let running = start(Router::new(), options).await;
    let mut silent = TcpStream::connect(running.address).await.unwrap();
    assert_eq!(silent.read(&mut [0; 1]).await.unwrap(), 0, "no handshake");
    let mut mute = running.connect().await;
    rest(&mut mute).await;
    let mut slow = running.connect().await;
    slow.write_all(b"GET / HTTP/1.1\r\nhost").await.unwrap();
    rest(&mut slow).await;
}

/// `/known` answers as the door does after it authenticated a caller.
fn two_kinds() -> Router {
    let known = || async { (axum::Extension(Known), "ok") };
    Router::new().route("/", get(|| async { "ok" })).route("/known", get(known))
}

/// A request has begun by then, and a test does not wait for long.
const SOON: Duration = Duration::from_millis(500);

/// In a hurry with strangers.
fn hasty() -> ServeOptions {
    ServeOptions { header_read_timeout: SOON, hurried_timeout: SOON, ..ServeOptions::default() }
}

/// A balancer keeps connections for up to ten minutes, and answers 502 when one is closed as it is used.
#[tokio::test]
async fn a_connection_of_a_known_caller_may_idle() {
    let running = start(two_kinds(), hasty()).await;
    let mut known = running.connect().await;
    answered(&mut known, "/known").await;
    let mut stranger = running.connect().await;
    answered(&mut stranger, "/").await;
    within(rest(&mut stranger)).await;
    answered(&mut known, "/").await;
    // The head of a request that has begun has no more time than any other.
    known.write_all(b"GET / HTTP/1.1\r\nhost").await.unwrap();
    within(rest(&mut known)).await;
}

#[tokio::test]
async fn over_http_2_strangers_do_not_stay_either() {
    let running = start(two_kinds(), hasty()).await;
    let (mut known, open) = running.over_http2().await;
    asked(&mut known, "/known").await;
    let (mut stranger, ended) = running.over_http2().await;
    asked(&mut stranger, "/").await;
    within(ended).await.unwrap().unwrap();
    asked(&mut known, "/").await;
    assert!(!open.is_finished());
}

/// It may take minutes, and nothing else is asked meanwhile.
#[tokio::test]
async fn a_connection_is_not_idle_while_an_answer_goes_on() {
    let (pieces, taken) = tokio::sync::mpsc::unbounded_channel::<&str>();
    let taken = Arc::new(std::sync::Mutex::new(Some(taken)));
    let slow = move || {
        let taken = taken.lock().unwrap().take().unwrap();
        let pieces = stream::unfold(taken, |mut taken| async {
            Some((Ok::<_, io::Error>(taken.recv().await?), taken))
        });
        async { Body::from_stream(pieces) }
    };
    let running = start(two_kinds().route("/slow", get(slow)), hasty()).await;
    let mut busy = running.connect().await;
    ask(&mut busy, "/slow").await;
    head(&mut busy).await;
    let mut idle = running.connect().await;
    within(rest(&mut idle)).await;
    let mut idle = running.connect().await;
    within(rest(&mut idle)).await;
    pieces.send("the end").unwrap();
    drop(pieces);
    let said = within(rest(&mut busy)).await;
    assert!(said.contains("the end"), "{said}");
}

#[tokio::test]
async fn strangers_make_room_for_others() {
    let options =
        ServeOptions { connections_max: 2, hurried_timeout: SOON, ..ServeOptions::default() };
    let running = start(two_kinds(), options).await;
    let mut known = running.connect().await;
    answered(&mut known, "/known").await;
    let mut stranger = running.connect().await;
    answered(&mut stranger, "/").await;
    let mut next = within(running.connect()).await;
    answered(&mut next, "/").await;
    assert_eq!(rest(&mut stranger).await, "");
    answered(&mut known, "/").await;
}

#[tokio::test]
async fn a_connection_over_the_limit_takes_the_place_of_the_oldest() {
    let options = ServeOptions { connections_max: 1, ..ServeOptions::default() };
    let running = start(Router::new().route("/", get(|| async { "ok" })), options).await;
    let mut first = running.connect().await;
    let mut second = within(running.connect()).await;
    answered(&mut second, "/").await;
    assert_eq!(within(rest(&mut first)).await, "");
}

/// One address may stand for many nodes: who is told that another must be asked gets a connection to it.
#[tokio::test]
async fn an_answer_that_sends_callers_elsewhere_is_the_last_of_its_connection() {
    let elsewhere = || async { ([("connection", "close")], "elsewhere") };
    let router =
        Router::new().route("/", get(|| async { "ok" })).route("/elsewhere", get(elsewhere));
    let running = start(router, ServeOptions::default()).await;
    let mut old = running.connect().await;
    ask(&mut old, "/").await;
    ask(&mut old, "/elsewhere").await;
    let said = rest(&mut old).await;
    assert!(said.contains("connection: close") && said.ends_with("elsewhere"), "{said}");

    let (mut sender, ended) = running.over_http2().await;
    for (path, stays) in [("/", true), ("/elsewhere", false)] {
        let request = Request::get(format!("https://localhost{path}")).body(Body::empty()).unwrap();
        let answer = sender.send_request(request).await.unwrap();
        assert_eq!(answer.status(), 200);
        assert!(!answer.headers().contains_key(CONNECTION), "HTTP/2 knows no such header");
        drop(answer);
        if !stays {
            timeout(Duration::from_secs(5), ended).await.expect("it is closed").unwrap().unwrap();
            break;
        }
        assert!(!ended.is_finished());
    }
}

/// A request that is on its way when the node ends is served, and told that it was the last.
#[tokio::test]
async fn who_asks_at_the_end_is_answered() {
    let router = Router::new().route("/", get(|| async { "ok" }));
    let running = start(router, ServeOptions::default()).await;
    let mut old = running.connect().await;
    ask(&mut old, "/").await;
    let mut head = [0; 15];
    old.read_exact(&mut head).await.unwrap();
    running.stop.send(()).unwrap();
    while TcpStream::connect(running.address).await.is_ok() {}
    ask(&mut old, "/").await;
    let said = rest(&mut old).await;
    assert!(said.contains("connection: close") && said.ends_with("ok"), "{said}");
    running.server.await.unwrap();
}

async fn head(stream: &mut TlsStream<TcpStream>) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(head).unwrap()
}

#[tokio::test]
async fn whoever_writes_all_before_reading_gets_the_answer() {
    let refuse = || async { StatusCode::PAYLOAD_TOO_LARGE };
    let running = start(Router::new().route("/", post(refuse)), ServeOptions::default()).await;
    let mut stream = running.connect().await;
    let body = vec![b'x'; 6 << 20];
    for _ in 0..2 {
        let request =
            format!("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n", body.len());
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.write_all(&body).await.unwrap();
        // TLS keeps back what a full socket did not take.
        stream.flush().await.unwrap();
        let said = head(&mut stream).await;
        assert!(said.starts_with("HTTP/1.1 413"), "{said}");
    }

    // Who asks first is answered at once, and sends nothing.
    let request = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\nexpect: 100-continue\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    let said = timeout(Duration::from_secs(2), head(&mut stream)).await.unwrap();
    assert!(said.starts_with("HTTP/1.1 413"), "{said}");
}

/// A stream that is reset loses its answer in many a client.
#[tokio::test]
async fn over_http_2_the_rest_of_a_refused_body_is_taken_too() {
    const PIECES: usize = 96;
    let refuse = || async { StatusCode::PAYLOAD_TOO_LARGE };
    let running = start(Router::new().route("/", post(refuse)), ServeOptions::default()).await;
    let (mut sender, _connection) = running.over_http2().await;
    let (taken, mut takes) = tokio::sync::mpsc::unbounded_channel();
    let pieces = stream::iter(0..PIECES).map(move |piece| {
        taken.send(piece).unwrap();
        Ok::<_, io::Error>(vec![b'x'; 64 << 10])
    });
    let request = Request::post("https://localhost/").body(Body::from_stream(pieces)).unwrap();
    assert_eq!(sender.send_request(request).await.unwrap().status(), 413);
    let mut last = None;
    while let Some(piece) = timeout(Duration::from_secs(5), takes.recv()).await.unwrap() {
        last = Some(piece);
    }
    assert_eq!(last, Some(PIECES - 1));
}

#[tokio::test]
async fn answers_that_nobody_takes_do_not_fill_the_strangers_lane() {
    let running = start(two_kinds(), ServeOptions::default()).await;
    let with_token = || Request::get("https://localhost/").header("authorization", "Bearer fresh");
    let mut untaken = Vec::new();
    for _ in 0..strangers::LANE / 3 {
        let mut builder = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
        let tls = TokioIo::new(running.connect_to(ALPN_HTTP2).await);
        let (mut sender, connection) =
            builder.initial_stream_window_size(0).handshake(tls).await.unwrap();
        tokio::spawn(connection);
        let asked =
            [(); 4].map(|()| sender.send_request(with_token().body(Body::empty()).unwrap()));
        for answer in asked {
            let answer = answer.await.unwrap();
            assert_eq!(answer.status(), 200, "beside {} answers", untaken.len());
            untaken.push((sender.clone(), answer));
        }
    }
    let wide = with_token().header("x-padding", "x".repeat(9000)).body(Body::empty()).unwrap();
    let refused = running.over_http2().await.0.send_request(wide).await.unwrap();
    assert_eq!(refused.status(), 431, "room is short");
}
