//! A minimal baseline server with the same HTTP stack and cryptography as the KMS, using in-memory
//! keys. It has no authentication, state, limits, logging or metrics.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{Request, StatusCode};
use axum::routing::post;
use axum::{Json, Router};
use crypto::key::{Key, SigningInput};
use crypto::{Header, SecretBytes, Suite};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::ServerConfig;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tower::Service;
use wire::{
    Algorithm, Bytes64, Ciphertext, Decrypt, Encrypt, Plaintext, SecretBase64, Sign, Signature,
};

/// The signature algorithms to benchmark. Each uses a key named after the algorithm.
pub const SIGNING_ALGORITHMS: [Algorithm; 3] =
    [Algorithm::EcdsaP256, Algorithm::Rsa2048, Algorithm::MlDsa65];

/// The baseline server. It runs in a child process, so that its CPU time is separate from the load
/// generator's.
#[derive(Debug)]
pub struct BaselineServer {
    child: Child,
    pub address: SocketAddr,
    /// The CA certificate that clients must trust, in PEM.
    pub ca: String,
}

#[derive(Debug, Deserialize, Serialize)]
struct ServerInfo {
    address: SocketAddr,
    ca: String,
}

impl BaselineServer {
    /// Starts the baseline server by running the current executable with `argument`, which must
    /// make it call [`serve`].
    pub fn start(argument: &str) -> Self {
        let program = std::env::current_exe().expect("the executable's path is known");
        let mut command = Command::new(program);
        command.arg(argument).stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("this program starts");
        let output = child.stdout.take().expect("stdout is piped");
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line).expect("the server prints its address");
        let ServerInfo { address, ca } =
            serde_json::from_str(&line).expect("the server's output is valid JSON");
        Self { child, address, ca }
    }

    /// Returns the process ID of the baseline server.
    pub fn process(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for BaselineServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs the baseline server until it is killed. Prints its address and certificate to stdout first.
pub async fn serve() {
    let certified =
        rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let (certificate, key) = (certified.cert.pem(), certified.signing_key.serialize_pem());
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
    let address = listener.local_addr().expect("the socket is bound");
    let info = ServerInfo { address, ca: certificate.clone() };
    let info = serde_json::to_string(&info).expect("strings are JSON");
    writeln!(std::io::stdout(), "{info}").expect("stdout is open");

    let acceptor = TlsAcceptor::from(tls(&certificate, &key));
    let key = SecretBytes::random(Suite::XAes256Gcm.key_len()).expect("randomness");
    let router = Router::new()
        .route("/v1/keys/{name}/encrypt", post(encrypt))
        .route("/v1/keys/{name}/decrypt", post(decrypt))
        .with_state(Arc::new(key))
        .merge(signers());
    loop {
        let (stream, _) = listener.accept().await.expect("accept succeeds");
        let (acceptor, router) = (acceptor.clone(), router.clone());
        tokio::spawn(async move {
            stream.set_nodelay(true).expect("TCP_NODELAY can be set");
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let service = service_fn(move |request: Request<Incoming>| {
                router.clone().call(request.map(Body::new))
            });
            let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            // Ignore errors: the load generator may disconnect in the middle of a request.
            let _ = connection.await;
        });
    }
}

fn tls(certificate: &str, key: &str) -> Arc<ServerConfig> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let chain = vec![
        CertificateDer::from_pem_slice(certificate.as_bytes()).expect("the generated PEM is valid"),
    ];
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("the generated PEM is valid");
    let config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("the provider supports TLS 1.3")
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .expect("the key matches the certificate");
    Arc::new(config)
}

async fn encrypt(
    State(key): State<Arc<SecretBytes>>,
    Path(name): Path<String>,
    Json(item): Json<Encrypt>,
) -> Result<Json<Ciphertext>, StatusCode> {
    let header = Header { suite: Suite::XAes256Gcm, key: [1; 16], version: 1 };
    let ciphertext =
        item.plaintext.expose(|bytes| crypto::encrypt(header, &key, &item.aad.0, bytes));
    let ciphertext = ciphertext.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(Json(Ciphertext {
        ciphertext: ciphertext.into(),
        key: name,
        version: 1,
        compromised: false,
    }))
}

async fn decrypt(
    State(key): State<Arc<SecretBytes>>,
    Path(name): Path<String>,
    Json(item): Json<Decrypt>,
) -> Result<Json<Plaintext>, StatusCode> {
    let plaintext = crypto::decrypt(&key, &item.aad.0, &item.ciphertext.0)
        .map_err(|_| StatusCode::BAD_REQUEST)?;
    let plaintext = SecretBase64::from(plaintext.expose(<[u8]>::to_vec));
    Ok(Json(Plaintext { plaintext, key: name, version: 1, compromised: false }))
}

fn signers() -> Router {
    SIGNING_ALGORITHMS.into_iter().fold(Router::new(), |router, algorithm| {
        let key = Arc::new(Key::generate(algorithm).expect("randomness"));
        router.route(&format!("/v1/keys/{algorithm}/sign"), post(sign).with_state(key))
    })
}

async fn sign(
    State(key): State<Arc<Key>>,
    Json(item): Json<Sign>,
) -> Result<Json<Signature>, StatusCode> {
    let (algorithm, message) = (key.algorithm(), item.message.unwrap_or_default());
    let (scheme, encoding) = (algorithm.signing_schemes()[0], algorithm.encodings()[0]);
    let signature = key.sign(scheme, SigningInput::Message(&message.0), &[], encoding);
    let signature = Bytes64(signature.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?).to_string();
    Ok(Json(Signature { signature, key: algorithm.to_string(), version: 1, scheme: scheme.into() }))
}
