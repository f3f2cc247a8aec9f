//! Floods a test node with unauthenticated connections from 127.0.0.2, using a separate process.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, split};
use tokio::net::{TcpSocket, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::sleep;
use tokio_rustls::TlsConnector;

use crate::e2e::support::{test_path, until};

const MAX_DURATION: Duration = Duration::from_mins(10);
const STREAMS: u32 = 250;
const READY_MESSAGE: &str = "all flood clients are connected";

/// The behaviour of a flooding client. It reconnects whenever its connection is closed.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) enum FloodMode {
    Idle,
    /// Keeps 250 HTTP/2 requests with an invalid token in flight.
    Streams {
        padding: usize,
        body_never_comes: bool,
    },
}

/// The flooding process. Dropping it kills the process.
pub(crate) struct Flood(Child);

impl Flood {
    /// Starts the flood. Each entry gives a connection count, a target address and a behaviour.
    pub(crate) fn start(ca: &Path, clients: &[(usize, &str, FloodMode)]) -> Self {
        let mut command = Command::new(std::env::current_exe().expect("a test has a path"));
        command.args(["--exact", &test_path(module_path!(), "flood"), "--ignored", "--nocapture"]);
        command.env("FLOOD", serde_json::to_string(clients).unwrap()).env("FLOOD_CA", ca);
        Self(command.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("the process starts"))
    }

    pub(crate) async fn await_connected(&mut self) {
        let mut lines =
            BufReader::new(self.0.stdout.as_mut().expect("the stream is piped")).lines();
        while !lines
            .next_line()
            .await
            .unwrap()
            .expect("the flood has ended")
            .contains(READY_MESSAGE)
        {}
    }

    pub(crate) fn end(mut self) {
        assert!(self.0.try_wait().unwrap().is_none(), "the flood has ended early");
    }
}

#[tokio::test]
#[ignore = "started by other tests as a child process"]
async fn flood() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap();
    let clients: Vec<(usize, SocketAddr, FloodMode)> =
        serde_json::from_str(&std::env::var("FLOOD").unwrap()).unwrap();
    let tls = connector(std::env::var("FLOOD_CA").unwrap().as_ref(), b"h2");
    let missing = Arc::new(AtomicUsize::new(clients.iter().map(|(count, ..)| count).sum()));
    for (count, address, mode) in clients {
        assert!(address.ip().is_loopback());
        for _ in 0..count {
            let tls = tls.clone();
            let mut missing = Some(Arc::clone(&missing));
            tokio::spawn(async move {
                loop {
                    let on_connect = || {
                        if let Some(missing) = missing.take() {
                            missing.fetch_sub(1, Ordering::Relaxed);
                        }
                    };
                    let _ = run_connection(&tls, address, mode, on_connect).await;
                    sleep(Duration::from_millis(200)).await;
                }
            });
        }
    }
    until(READY_MESSAGE, Duration::from_mins(1), || missing.load(Ordering::Relaxed) == 0).await;
    println!("{READY_MESSAGE}");
    sleep(MAX_DURATION).await;
}

pub(crate) fn connector(ca: &Path, protocol: &[u8]) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca).unwrap()).unwrap();
    let mut config =
        ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    Arc::new(config).into()
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_send_buffer_size(64 << 10)?;
    socket.set_reuseaddr(true)?;
    socket.bind(([127, 0, 0, 2], 0).into())?;
    socket.connect(address).await
}

async fn run_connection(
    tls: &TlsConnector,
    address: SocketAddr,
    mode: FloodMode,
    on_connect: impl FnOnce(),
) -> io::Result<()> {
    const HEADERS: u8 = 1;
    let mut stream = connect(address).await?;
    let FloodMode::Streams { padding, body_never_comes } = mode else {
        on_connect();
        return stream.read(&mut [0]).await.map(drop);
    };
    let (mut read, mut write) = split(tls.connect(address.ip().into(), stream).await?);
    on_connect();
    // Open the HTTP/2 connection (RFC 9113): empty SETTINGS, a SETTINGS acknowledgement, and a
    // flow-control window large enough for all responses.
    let window = frame(8, 0, 0, &(1_u32 << 30).to_be_bytes());
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    write.write_all(&[preface, frame(4, 0, 0, &[]), frame(4, 1, 0, &[]), window].concat()).await?;
    let head = head(padding, body_never_comes);
    let flags = if body_never_comes { 4 } else { 5 };
    for round in 0..u32::from(u16::MAX) {
        let send = async {
            let ids: Vec<_> =
                (0..STREAMS).map(|stream| 2 * (round * STREAMS + stream) + 1).collect();
            for ids in ids.chunks(16_384 / head.len()) {
                let frames: Vec<_> =
                    ids.iter().map(|id| frame(HEADERS, flags, *id, &head)).collect();
                write.write_all(&frames.concat()).await?;
            }
            write.flush().await
        };
        let receive = async {
            let mut responses = 0;
            let mut header = [0; 9];
            while responses < STREAMS {
                read.read_exact(&mut header).await?;
                read.read_exact(&mut vec![0; u16::from_be_bytes([header[1], header[2]]).into()])
                    .await?;
                responses += u32::from(header[3] == HEADERS);
            }
            Ok(())
        };
        tokio::try_join!(send, receive)?;
    }
    Ok(())
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Encodes the request headers as HPACK literals without indexing (RFC 7541 section 6.2.2).
fn head(padding: usize, has_body: bool) -> Vec<u8> {
    let text = |text: &str| {
        let rest = text.len().checked_sub(127).map(|rest| postcard::to_vec(&rest).unwrap());
        [
            &[u8::try_from(text.len().min(127)).unwrap()],
            &rest.unwrap_or_default()[..],
            text.as_bytes(),
        ]
        .concat()
    };
    let headers = [
        (":method", "POST"),
        (":scheme", "https"),
        (":authority", "localhost"),
        (":path", "/v1/keys/treasure/encrypt"),
        ("authorization", "Bearer sr.unknown"),
        ("content-length", if has_body { "4000" } else { "0" }),
        ("x-padding", &"x".repeat(padding)),
    ];
    headers.iter().flat_map(|(name, value)| [vec![0], text(name), text(value)].concat()).collect()
}
