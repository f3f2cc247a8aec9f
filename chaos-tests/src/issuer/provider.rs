//! A mock identity provider on loopback. It serves an OIDC discovery document, a JWKS and the
//! Kubernetes `TokenReview` API.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use wire::PutIssuer;

use super::authority::Authority;
use super::signer::{Signer, discovery_issuer};

const DISCOVERY: &str = "/.well-known/openid-configuration";
const KEYS: &str = "/keys";
const REVIEWS: &str = "/apis/authentication.k8s.io/v1/tokenreviews";

/// A mock identity provider that serves until dropped. Its key set is initially empty.
#[derive(Debug)]
pub struct Provider {
    pub url: String,
    /// The CA of the provider's server certificate, if it uses TLS.
    pub ca_pem: Option<String>,
    state: Arc<Mutex<State>>,
    server: JoinHandle<()>,
}

/// A fault that the mock provider injects into every response except the discovery document.
#[derive(Clone, Debug, Default)]
pub enum ProviderFault {
    #[default]
    None,
    /// The mock provider closes the connection without responding.
    Dead,
    /// Sends the response headers, then one body byte per second.
    Slow,
    /// The mock provider pads a valid response with 1 MiB of spaces.
    Huge,
    /// Responds with a 302 redirect to this URL.
    Redirect(String),
}

/// A request received by the mock provider.
#[derive(Clone, Debug)]
pub struct ReceivedRequest {
    pub path: String,
    pub bearer: Option<String>,
    pub body: Value,
}

#[derive(Debug, Default)]
struct State {
    url: String,
    keys: Vec<Value>,
    /// Maps each service account token to the `status` that the mock Kubernetes `TokenReview` API
    /// returns for it.
    reviews: HashMap<String, Value>,
    fault: ProviderFault,
    requests: Vec<ReceivedRequest>,
}

impl Provider {
    /// Starts the provider on plain HTTP.
    pub async fn start() -> Self {
        Self::listen(None).await
    }

    /// Starts the provider on HTTPS, with a newly generated CA.
    pub async fn start_tls() -> Self {
        Self::listen(Some(&Authority::new("Provider"))).await
    }

    async fn listen(authority: Option<&Authority>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let scheme = if authority.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", listener.local_addr().expect("the listener is bound"));
        let state = Arc::new(Mutex::new(State { url: url.clone(), ..State::default() }));
        let server = tokio::spawn(serve(listener, authority.map(acceptor), Arc::clone(&state)));
        Self { url, ca_pem: authority.map(|it| it.root_pem.clone()), state, server }
    }

    /// Returns the API request body that registers this mock provider as a trusted JWT issuer, from
    /// which the server fetches public keys.
    pub fn issuer(&self) -> PutIssuer {
        PutIssuer { ca_pem: self.ca_pem.clone(), ..discovery_issuer(&self.url) }
    }

    pub fn jwks_url(&self) -> String {
        format!("{}{KEYS}", self.url)
    }

    /// Replaces the published JWKS with the public keys of `signers`.
    pub fn publish(&self, signers: &[&Signer]) {
        lock(&self.state).keys = signers.iter().map(|signer| signer.jwk()).collect();
    }

    /// Sets the fault to inject into later responses.
    pub fn fail(&self, fault: ProviderFault) {
        lock(&self.state).fault = fault;
    }

    /// Sets the `TokenReview` status returned for `token`. Unknown tokens are reported as
    /// unauthenticated.
    pub fn review_as(&self, token: &str, status: Value) {
        lock(&self.state).reviews.insert(token.to_owned(), status);
    }

    /// Returns how many times the JWKS was fetched.
    pub fn fetches(&self) -> usize {
        lock(&self.state).requests.iter().filter(|request| request.path == KEYS).count()
    }

    /// Returns the `TokenReview` requests received so far.
    pub fn reviews(&self) -> Vec<ReceivedRequest> {
        self.requests().into_iter().filter(|request| request.path == REVIEWS).collect()
    }

    /// Returns all requests received so far.
    pub fn requests(&self) -> Vec<ReceivedRequest> {
        lock(&self.state).requests.clone()
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.server.abort();
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("the lock is not poisoned")
}

fn acceptor(authority: &Authority) -> TlsAcceptor {
    let own = authority.server_certificate(&[]);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the default TLS versions are supported")
        .with_no_client_auth()
        .with_single_cert(own.chain, own.key)
        .expect("the key is that of the certificate");
    TlsAcceptor::from(Arc::new(config))
}

async fn serve(listener: TcpListener, tls: Option<TlsAcceptor>, state: Arc<Mutex<State>>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let tls = tls.clone();
        let state = Arc::clone(&state);
        connections.spawn(async move {
            match tls {
                Some(tls) => exchange(tls.accept(stream).await?, &state).await,
                None => exchange(stream, &state).await,
            }
        });
    }
}

/// Reads one HTTP/1.1 request and writes the response.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    state: &Mutex<State>,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let request = read(&mut stream).await?;
    let (mut status, body, fault) = lock(state).respond(request);
    let mut body = body.to_string();
    match &fault {
        ProviderFault::None | ProviderFault::Slow => {}
        ProviderFault::Dead => return Ok(()),
        ProviderFault::Huge => body.push_str(&" ".repeat(1 << 20)),
        ProviderFault::Redirect(to) => status = format!("302 Found\r\nlocation: {to}"),
    }
    let head = format!(
        "HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await?;
    if let ProviderFault::Slow = fault {
        for byte in body.bytes() {
            stream.write_u8(byte).await?;
            stream.flush().await?;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    } else {
        stream.write_all(body.as_bytes()).await?;
    }
    stream.shutdown().await
}

async fn read(stream: &mut BufReader<impl AsyncRead + Unpin>) -> io::Result<ReceivedRequest> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let path = line.split(' ').nth(1).ok_or(io::ErrorKind::InvalidData)?.to_owned();
    let mut length = 0;
    let mut bearer = None;
    loop {
        line.clear();
        stream.read_line(&mut line).await?;
        let Some((name, value)) = line.split_once(':') else { break };
        if name.eq_ignore_ascii_case("content-length") {
            length = value.trim().parse().map_err(io::Error::other)?;
        } else if name.eq_ignore_ascii_case("authorization") {
            bearer = value.trim().strip_prefix("Bearer ").map(str::to_owned);
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok(ReceivedRequest { path, bearer, body: serde_json::from_slice(&body).unwrap_or_default() })
}

impl State {
    fn respond(&mut self, request: ReceivedRequest) -> (String, Value, ProviderFault) {
        let (status, body) = match request.path.as_str() {
            DISCOVERY => {
                ("200 OK", json!({ "issuer": self.url, "jwks_uri": format!("{}{KEYS}", self.url) }))
            }
            KEYS => ("200 OK", json!({ "keys": self.keys })),
            REVIEWS => {
                let token = request.body["spec"]["token"].as_str().unwrap_or_default();
                let unknown = json!({ "user": {}, "error": "invalid bearer token" });
                let mut review = request.body.clone();
                review["status"] = self.reviews.get(token).cloned().unwrap_or(unknown);
                ("201 Created", review)
            }
            _ => ("404 Not Found", json!({})),
        };
        let fault =
            if request.path == DISCOVERY { ProviderFault::None } else { self.fault.clone() };
        self.requests.push(request);
        (status.to_owned(), body, fault)
    }
}
