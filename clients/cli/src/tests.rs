//! Tests CLI commands end to end against a mock node.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use clap::{CommandFactory, Parser};
use crypto::backup::Identities;
use crypto::sign::{MEMBER, OperatorKey, OperatorPublic};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use wire::{Bytes64, Code, Problem};

use crate::{Command, GlobalOptions};

/// The top-level argument parser, mirroring the one in the `strongroom` binary.
#[derive(Debug, Parser)]
#[command(name = "strongroom")]
struct Cli {
    #[command(flatten)]
    global: GlobalOptions,
    #[command(subcommand)]
    command: Command,
}

/// A mock node that does no encryption: its "ciphertext" is the plaintext with a prefix.
struct MockNode {
    address: String,
    directory: TempDir,
    approved: Arc<Mutex<Option<Value>>>,
    task: JoinHandle<()>,
}

impl Drop for MockNode {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MockNode {
    async fn start() -> Self {
        let certified = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        let key = rustls_pki_types::PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certified.cert.der().clone()], key.into())
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("ca.pem"), certified.cert.pem()).unwrap();
        let approved = Arc::new(Mutex::new(None));
        let record = approved.clone();
        let task = tokio::spawn(async move {
            loop {
                let (tcp, _) = listener.accept().await.unwrap();
                let acceptor = acceptor.clone();
                let record = record.clone();
                tokio::spawn(async move {
                    let Ok(tls) = acceptor.accept(tcp).await else { return };
                    let service =
                        service_fn(move |request| handle_request(record.clone(), request));
                    let builder =
                        hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
                    let _ = builder.serve_connection(TokioIo::new(tls), service).await;
                });
            }
        });
        Self { address, directory, approved, task }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    async fn run(&self, arguments: &[&str]) -> ExitCode {
        let ca = self.path("ca.pem");
        let first = ["strongroom", "--addr", &self.address, "--cacert", ca.to_str().unwrap()];
        run(first.iter().chain(arguments)).await
    }
}

async fn run<'a>(arguments: impl Iterator<Item = &'a &'a str>) -> ExitCode {
    let Cli { global, command } = Cli::try_parse_from(arguments).unwrap();
    crate::run(command, global).await
}

#[track_caller]
fn assert_exit_code(code: ExitCode, expected: u8) {
    assert_eq!(format!("{code:?}"), format!("{:?}", ExitCode::from(expected)));
}

fn statement(name: &str, identity: u8) -> Vec<u8> {
    let mut bytes = vec![1];
    bytes.extend_from_slice(&[7; 16]);
    bytes.extend_from_slice(&[4, u8::try_from(name.len()).unwrap()]);
    bytes.extend_from_slice(name.as_bytes());
    bytes.extend_from_slice(&[2, 1, 1, 1, identity]);
    bytes
}

/// The fingerprint that the CLI must compute for the join request of the mock node "n4".
const FINGERPRINT: &str = "svooo-lunlr-bug3k-bqvuq-e7ajq-edln4-y3k7o-sbrbj-ytict-kkoly";

const BACKUP: &[u8] = b"what a node would send";

async fn handle_request(
    record: Arc<Mutex<Option<Value>>>,
    request: http::Request<Incoming>,
) -> Result<http::Response<BoxBody<Bytes, Infallible>>, http::Error> {
    let path = request.uri().path().to_owned();
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    if path == "/v1/cluster/backup" {
        // A test asks for a truncated download by naming two backup recipients. The mock then
        // announces a `Content-Length` that is one byte too large.
        let length = BACKUP.len() + body["recipients"].as_array().unwrap().len() - 1;
        // `map_frame` hides the body's size hint, so that hyper sends our `content-length`.
        let backup = Full::new(Bytes::from_static(BACKUP)).map_frame(|frame| frame);
        return http::Response::builder().header("content-length", length).body(backup.boxed());
    }
    let bytes = |name: &str| Bytes64::parse(body[name].as_str().unwrap()).unwrap().0;
    let failure = || {
        let problem = Problem::new(Code::CryptographicFailure);
        (problem.status, serde_json::to_value(problem).unwrap())
    };
    let join = |name: &str, identity| {
        json!({
            "id": format!("join-{name}"), "name": name, "role": "voter", "fingerprint": FINGERPRINT,
            "statement": Bytes64(statement(name, identity)), "requested_at": "2026-07-01T00:00:00.000Z",
        })
    };
    let (status, response) = match path.as_str() {
        "/v1/keys/a/data-key" => {
            let mut wrapped = b"wrapped".to_vec();
            wrapped.extend_from_slice(&bytes("aad"));
            wrapped.push(0);
            wrapped.extend_from_slice(&[5; 32]);
            let plaintext = Bytes64(vec![5; 32]);
            let ciphertext = Bytes64(wrapped);
            (
                200,
                json!({"plaintext": plaintext, "ciphertext": ciphertext, "key": "a", "version": 1}),
            )
        }
        "/v1/decrypt" | "/v1/keys/a/decrypt" => {
            let aad = if body["aad"].is_string() { bytes("aad") } else { Vec::new() };
            let expected = [&b"wrapped"[..], &aad, &[0]].concat();
            match bytes("ciphertext").strip_prefix(&expected[..]) {
                Some(key) => {
                    (200, json!({"plaintext": Bytes64(key.to_vec()), "key": "a", "version": 1}))
                }
                None => failure(),
            }
        }
        "/v1/keys/a/encrypt" => (200, json!({"ciphertext": "AQ==", "key": "a", "version": 1})),
        "/v1/keys" => (200, json!({"keys": []})),
        "/v1/cluster/joins" => (200, json!({"joins": [join("n4", 1), join("n5", 2)]})),
        "/v1/cluster/joins/join-n4/approve" => {
            *record.lock().unwrap() = Some(body);
            (200, json!({}))
        }
        _ => {
            let problem = Problem::new(Code::NotFound).detail(path);
            (404, serde_json::to_value(problem).unwrap())
        }
    };
    let response = Full::new(Bytes::from(response.to_string()));
    http::Response::builder().status(status).body(response.boxed())
}

fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries
        .map(|path| {
            (path.file_name().unwrap().to_str().unwrap().to_owned(), fs::read(path).unwrap())
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn file_round_trips_and_tampering_leaves_no_output() {
    let node = MockNode::start().await;
    let plain: Vec<u8> = (0..300_000_u32).map(|i| (i % 251) as u8).collect();
    fs::write(node.path("plain"), &plain).unwrap();
    let path = |name: &str| node.path(name).to_str().unwrap().to_owned();
    let from = path("plain");
    let sealed = path("sealed");
    let to = path("back");
    assert_exit_code(
        node.run(&["encrypt", "-k", "a", "--aad", "x", &from, "--out", &sealed]).await,
        0,
    );
    assert!(fs::metadata(&sealed).unwrap().len() > 300_000);
    assert_exit_code(node.run(&["decrypt", "--aad", "x", &sealed, "--out", &to]).await, 0);
    assert_eq!(fs::read(&to).unwrap(), plain);

    assert_exit_code(node.run(&["decrypt", "--aad", "x", &sealed, "--out", &to]).await, 1);
    assert_exit_code(
        node.run(&["decrypt", "--aad", "x", &sealed, "--out", &to, "--force"]).await,
        0,
    );
    fs::remove_file(&to).unwrap();
    assert_exit_code(node.run(&["decrypt", "--aad", "y", &sealed, "--out", &to]).await, 2);
    let mut changed = fs::read(&sealed).unwrap();
    changed[200_000] ^= 1;
    fs::write(&sealed, &changed).unwrap();
    assert_exit_code(node.run(&["decrypt", "--aad", "x", &sealed, "--out", &to]).await, 1);
    fs::write(&sealed, &plain).unwrap();
    assert_exit_code(node.run(&["decrypt", "--aad", "x", &sealed, "--out", &to]).await, 1);
    let names: Vec<_> = files(node.directory.path()).into_keys().collect();
    assert_eq!(names, ["ca.pem", "plain", "sealed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_backup_leaves_no_file() {
    let node = MockNode::start().await;
    let path = |name: &str| node.path(name).to_str().unwrap().to_owned();
    let one = path("one");
    let two = path("two");
    let file = path("backup");
    let mut recipients = Vec::new();
    for identity in [&one, &two] {
        assert_exit_code(node.run(&["backup", "keygen", "--out", identity]).await, 0);
        let identities = Identities::parse(&fs::read_to_string(identity).unwrap()).unwrap();
        recipients.push(identities.recipients()[0].to_string());
    }
    let first = recipients[0].as_str();
    let second = recipients[1].as_str();
    assert_exit_code(node.run(&["backup", "-r", first, "-r", second, "--out", &file]).await, 3);
    let names = || files(node.directory.path()).into_keys().collect::<Vec<_>>();
    assert_eq!(names(), ["ca.pem", "one", "two"]);
    assert_exit_code(node.run(&["backup", "-r", first, "--out", &file]).await, 0);
    assert_eq!(fs::read(&file).unwrap(), BACKUP);
    // The next three `backup` commands must fail: the output file exists, no recipient key is
    // given, and the recipient key is invalid.
    assert_exit_code(node.run(&["backup", "-r", first, "--out", &file]).await, 1);
    assert_exit_code(node.run(&["backup", "--out", &path("other")]).await, 1);
    assert_exit_code(node.run(&["backup", "-r", "age1", "--out", &path("other")]).await, 1);
    assert_eq!(names(), ["backup", "ca.pem", "one", "two"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn approval_signs_only_a_statement_with_the_right_fingerprint() {
    let node = MockNode::start().await;
    let operator = OperatorKey::generate().unwrap();
    fs::write(node.path("operator.pem"), operator.to_pem().as_bytes()).unwrap();
    let key = node.path("operator.pem").to_str().unwrap().to_owned();
    let approve = ["cluster", "approve", "--operator-key", &key];
    // The next `cluster approve` commands must fail: it is unclear which waiting node is meant, the
    // node name is unknown, or the fingerprint does not match.
    assert_exit_code(node.run(&[&approve[..], &["--yes"]].concat()).await, 1);
    assert_exit_code(node.run(&[&approve[..], &["n6", "--yes"]].concat()).await, 1);
    assert_exit_code(node.run(&[&approve[..], &["n5", "--yes"]].concat()).await, 1);
    assert_exit_code(
        node.run(&[&approve[..], &["n4", "--fingerprint", "other"]].concat()).await,
        1,
    );
    assert_eq!(*node.approved.lock().unwrap(), None);

    assert_exit_code(node.run(&[&approve[..], &["n4", "--yes"]].concat()).await, 0);
    let sent = node.approved.lock().unwrap().take().unwrap();
    let bytes = |name: &str| Bytes64::parse(sent[name].as_str().unwrap()).unwrap().0;
    assert_eq!(bytes("statement"), statement("n4", 1));
    let public: OperatorPublic = operator.public();
    public.verify(MEMBER, &statement("n4", 1), &bytes("signature")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn exit_codes_distinguish_failure_kinds() {
    let node = MockNode::start().await;
    assert_exit_code(node.run(&["key", "list"]).await, 0);
    assert_exit_code(node.run(&["-o", "json", "key", "list"]).await, 0);
    assert_exit_code(node.run(&["key", "show", "nowhere"]).await, 2);
    assert_exit_code(node.run(&["decrypt", "/no/such/file"]).await, 1);
    let bench =
        ["bench", "-k", "a", "--seconds", "1", "--warmup", "0", "-c", "2", "--threads", "1"];
    assert_exit_code(node.run(&bench).await, 0);
    assert_exit_code(node.run(&[&bench[..], &["--rate", "50", "-o", "json"]].concat()).await, 0);

    let closed = {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        listener.local_addr().unwrap().to_string()
    };
    let ca = node.path("ca.pem").to_str().unwrap().to_owned();
    let away = ["strongroom", "--addr", &closed, "--cacert", &ca, "--timeout", "200ms"];
    for command in [&["key", "list"][..], &["status"]] {
        assert_exit_code(run(away.iter().chain(command)).await, 3);
    }
    let wrong = ["strongroom", "--addr", "http://plain", "--cacert", &ca, "status"];
    assert_exit_code(run(wrong.iter()).await, 1);
    let usage = Cli::try_parse_from(["strongroom", "key", "create"]).unwrap_err();
    assert_exit_code(crate::usage(&usage), 1);
}

#[test]
fn the_commands_are_well_formed() {
    Cli::command().debug_assert();
    let every = [
        "status",
        "key create a --algorithm chacha20-poly1305 --label team=x --rotation-period 90d",
        "key list --state enabled --label team:x -o json",
        "key destroy a --version 2 --after 48h",
        "key destroy a --yes",
        "key cancel-destruction a",
        "key update a --label b=c --remove-label d --no-rotation --deletion-protection false",
        "token create ci --ttl 30d --role user,auditor",
        "token create ci --no-expiry --no-role",
        "token create ci --role admin --ttl never --source 10.0.0.0/8,::1 --child --namespace shop",
        "token list --sessions",
        "token renew --self",
        "login --kubernetes --jwt-file f --issuer k8s --ttl 5m",
        "login --machine",
        "policy list --key a",
        "issuer put a --file f",
        "explain decrypt --key a --version 2 --mfa true",
        "cluster settings --minting open",
        "token revoke 7",
        "token revoke --self --yes",
        "reencrypt -k a --to-key b --aad x --to-aad y ciphertexts",
        "reencrypt -k a",
        "reencrypt one two --pointer /a --pointer /b --aad-pointer /id --dry-run",
        "key destroy a --force",
        "verify -k a --encoding jws --signature -x_y",
        "wrap -k a --export b",
        "cluster settings --destruction-unused-for none --draft-algorithms true",
        "data-key --key a --bits 512 --wrapped-only",
        "cluster join-token --role voter --zone z1 --ttl 2h",
        "cluster remove 3 --force --yes",
        "cluster transfer-leader --to 2",
        "cluster cordon kms-3",
        "status --check -o wide",
        "man-pages man",
        "cluster settings --min-destruction-after 36h",
        "bench decrypt --rate 1000 --connections 8 --seconds 5 --size 1024",
        "completions bash",
        "backup --recipient age1x --recipients-file f --out - --force",
        "backup verify f --identity i --scratch /tmp",
        "backup keygen --out f",
        "backup tombstones --operator-key a --operator-key b --out f",
        "random 16 --hex",
    ];
    for line in every {
        let args = std::iter::once("strongroom").chain(line.split(' '));
        Cli::try_parse_from(args).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    for line in [
        "key create a --algorithm des",
        "key create a --label x",
        "key create a --retire-after 1d",
        "key create a --expires-at tomorrow",
        "key certificate a --subject CN=a",
        "reencrypt",
        "reencrypt rows --pointer card",
        "reencrypt -k a --new-data-key",
        "verify -k a file",
        "token create c --role all",
        "token create c --ttl 1h --no-expiry",
        "token create c --role user --no-role",
        "token create c --source host",
        "login --machine srm.1.secret",
        "login --secret-file f",
        "login --device --machine",
        "login --device --jwt-file f",
        "policy list --cluster --key a",
        "policy test",
        "issuer put a",
        "issuer put a --file f --audience b",
        "credential refuse",
        "token revoke",
        "token revoke 7 --self",
        "cluster cordon 18446744073709551616",
        "status --check --stale",
    ] {
        let args = std::iter::once("strongroom").chain(line.split(' '));
        assert!(Cli::try_parse_from(args).is_err(), "{line}");
    }
}

#[test]
fn a_link_needs_a_token_and_one_object_and_consent_needs_a_hash() {
    let parses = |line: &str| Cli::try_parse_from(line.split_whitespace()).is_ok();
    let hash = "ab".repeat(32);
    let signed = format!("--token t --object o --public-key-hash {hash} --operator-key a");
    for command in ["key link a", "ca create a --subject CN=A", "ca rollover a"] {
        for (options, is_valid) in [
            ("", command != "key link a"),
            ("--token t --object o --token-file f", true),
            ("--token t --object-id 01", true),
            (signed.as_str(), true),
            ("--token t", false),
            ("--object o", false),
            ("--token t --object o --object-id 01", false),
            ("--token t --object o --public-key-hash 01", false),
            ("--token t --object o --operator-key a", false),
            ("--token t --object o --stage", false),
        ] {
            let line = format!("strongroom {command} {options}");
            assert_eq!(parses(&line), is_valid, "{line}");
        }
    }
    let version = "strongroom key link a --token t --object o --new-version";
    assert!(parses(&format!("{version} --stage")));
    assert!(!parses(&format!("{version} --label a=b")));
}
