//! Tests the renewal of certificates, tokens and sessions during a client's lifetime.

use std::fs;

use rustls::server::WebPkiClientVerifier;
use serde_json::{Value, json};

use super::*;

const REJECTS: MockReply = MockReply::Problem(Code::Unauthenticated);

fn login() -> wire::Login {
    serde_json::from_value(json!({"method": "jwt", "jwt": "jwt"})).unwrap()
}

async fn read(client: &Client) -> Result<Value, Error> {
    client.send(Request::get("/v1/keys")).await?.json()
}

fn default_client(node: &MockNode) -> Client {
    Client::builder([&node.address]).ca_pem(node.ca.clone()).token("unused").build().unwrap()
}

/// The bearer token of each request, or the JWT of a login.
fn credentials(node: &MockNode) -> Vec<String> {
    let credential = |recorded: &RecordedRequest| match recorded.headers.get("authorization") {
        Some(bearer) => bearer.to_str().unwrap().replace("Bearer ", ""),
        None => serde_json::from_slice::<wire::Login>(&recorded.body).unwrap().jwt.unwrap(),
    };
    node.requests().iter().map(credential).collect()
}

#[tokio::test]
async fn a_renewed_certificate_is_used_once_its_key_is_there() {
    let [old, new] = ["old", "the-renewed-one"]
        .map(|name| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap());
    let accepting = |certificate: &rcgen::Certificate| {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(certificate.der().clone()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
        MockNode::verifying(&[MockReply::Keys], verifier.build().unwrap())
    };
    let nodes = [accepting(&old.cert).await, accepting(&new.cert).await];
    let folder = tempfile::tempdir().unwrap();
    let [chain, key] = ["crt", "key"].map(|name| folder.path().join(name));
    fs::write(&chain, old.cert.pem()).unwrap();
    fs::write(&key, old.signing_key.serialize_pem()).unwrap();
    let builder = Client::builder(nodes.iter().map(|node| &node.address))
        .ca_pem(nodes[0].ca.clone() + &nodes[1].ca);
    let client = builder.certificate_files(&chain, &key).unwrap().build().unwrap();
    let accepted =
        async || [read(&client.pinned(0)).await.is_ok(), read(&client.pinned(1)).await.is_ok()];

    assert_eq!(accepted().await, [true, false]);
    fs::write(&chain, new.cert.pem()).unwrap();
    assert_eq!(accepted().await, [true, false]);
    fs::remove_file(&key).unwrap();
    assert_eq!(accepted().await, [true, false]);
    assert!(nodes[0].requests().iter().all(|recorded| recorded.connection == 0));
    fs::write(&key, new.signing_key.serialize_pem()).unwrap();
    assert_eq!(accepted().await, [false, true]);
}

#[tokio::test]
async fn the_ca_and_token_files_are_read_again() {
    let node = MockNode::start(&[MockReply::Keys]).await;
    let other = MockNode::start(&[]).await;
    let folder = tempfile::tempdir().unwrap();
    let [ca, token] = ["ca", "token"].map(|name| folder.path().join(name));
    fs::write(&ca, &other.ca).unwrap();
    fs::write(&token, "old").unwrap();
    let builder = Client::builder([&node.address]).ca_file(&ca).unwrap();
    let client = builder.token_file(&token).unwrap().build().unwrap();
    read(&client).await.unwrap_err();
    fs::write(&ca, other.ca.clone() + &node.ca).unwrap();
    for content in ["", "renewed\n"] {
        fs::write(&token, content).unwrap();
        read(&client).await.unwrap();
    }
    read(&client.with_token("fixed").unwrap()).await.unwrap();
    assert_eq!(credentials(&node), ["old", "renewed", "fixed"]);
}

#[tokio::test]
async fn an_ended_session_is_replaced_once_per_call() {
    use MockReply::{Keys, Session};
    for end in [REJECTS, MockReply::AuthThrottled] {
        let node = MockNode::start(&[Session, Keys, end, Session, Keys, end, Session, end]).await;
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "old").unwrap();
        let client = default_client(&node).with_login_file(login(), file.path()).unwrap();
        read(&client).await.unwrap();
        fs::write(&file, "renewed").unwrap();
        client.in_namespace("shop").download(Request::get("/v1/keys")).await.unwrap();
        read(&client).await.unwrap_err();
        assert_eq!(credentials(&node), ["old", "s0", "s0", "renewed", "s3", "s3", "renewed", "s6"]);
    }
}

#[tokio::test]
async fn concurrent_calls_share_a_login_and_one_renews_early() {
    use MockReply::{Keys, Session};
    for (renewal, token) in [(Session, "s3"), (REJECTS, "s0")] {
        let node = MockNode::start(&[Session, Keys, Keys, renewal, Keys]).await;
        let builder = Client::builder([&node.address]).ca_pem(node.ca.clone()).http1_only();
        let client = builder.build().unwrap().with_login(login());
        tokio::try_join!(read(&client), read(&client)).unwrap();
        tokio::time::pause();
        tokio::time::advance(Duration::from_mins(55)).await;
        tokio::time::resume();
        read(&client).await.unwrap();
        read(&client).await.unwrap();
        assert_eq!(credentials(&node), ["jwt", "s0", "s0", "jwt", token, token]);
    }
}

#[tokio::test]
async fn change_with_unknown_outcome_is_not_retried_in_a_new_session() {
    let node = MockNode::start(&[MockReply::Session, MockReply::HangUp, REJECTS]).await;
    let client = default_client(&node).with_login(login());
    let error = client.create_key(&CreateKey::default()).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::OutcomeUnknown));
    assert_eq!(credentials(&node), ["jwt", "s0", "s0"]);
}
