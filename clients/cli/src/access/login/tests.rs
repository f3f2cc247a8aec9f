//! Tests the login flows against a mock identity provider.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use client::Web;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use wire::IssuerKind;

use super::callback::{Query, fields};
use super::*;

#[derive(Default)]
struct MockProvider {
    url: String,
    /// The responses that the token endpoint returns, in order.
    responses: VecDeque<Value>,
    /// The forms that the token endpoint received.
    forms: Vec<Query>,
    /// The form that the device endpoint received.
    device_form: Query,
}

impl MockProvider {
    fn respond(&mut self, path: &str, body: &[u8]) -> Value {
        let url = &self.url;
        match path {
            "/token" => {
                self.forms.push(fields(std::str::from_utf8(body).unwrap()));
                self.responses.pop_front().unwrap()
            }
            "/device" => {
                self.device_form = fields(std::str::from_utf8(body).unwrap());
                // If the client sends a client secret, respond as Google does: with the field
                // `verification_url` instead of the standard `verification_uri`.
                let is_google = self.device_form.contains_key("client_secret");
                let name = if is_google { "verification_url" } else { "verification_uri" };
                json!({"device_code": "d", "user_code": "U", name: url, "expires_in": 20, "interval": 2})
            }
            _ => json!({
                "issuer": url, "token_endpoint": format!("{url}/token"),
                "authorization_endpoint": format!("{url}/auth?tenant=1"),
                "device_authorization_endpoint": format!("{url}/device"),
            }),
        }
    }
}

fn issuer(name: &str, url: &str) -> LoginIssuer {
    let name = name.to_owned();
    let url = url.to_owned();
    let client_id = "cli".to_owned();
    LoginIssuer {
        client_secret: None,
        name,
        kind: IssuerKind::Jwt.into(),
        url,
        client_id,
        scopes: vec!["groups".into()],
    }
}

async fn provider() -> (OidcProvider, Arc<Mutex<MockProvider>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mock = Arc::new(Mutex::new(MockProvider { url: url.clone(), ..MockProvider::default() }));
    let shared = mock.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service =
                hyper::service::service_fn(|request: http::Request<hyper::body::Incoming>| async {
                    let (head, body) = request.into_parts();
                    let body = body.collect().await.unwrap().to_bytes();
                    let response = shared.lock().unwrap().respond(head.uri.path(), &body);
                    Ok::<_, Infallible>(http::Response::new(Full::new(Bytes::from(
                        response.to_string(),
                    ))))
                });
            let mut server = hyper::server::conn::http1::Builder::new();
            let _ = server.keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
        }
    });
    (OidcProvider::discover(issuer("id", &url), None).await.unwrap(), mock)
}

/// Simulates a browser login. It first opens an idle connection and sends a forged callback, both
/// of which the CLI must ignore, and then sends the real redirect with the query string `response`.
/// `nonce` overrides the ID token's nonce.
async fn browser_login(
    response: &str,
    nonce: Option<&str>,
) -> (Result<String, CliError>, Query, Vec<Query>) {
    let (provider, mock) = provider().await;
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let browse = async {
        let url: String = receiver.await.unwrap();
        let requested = fields(url.split_once('?').unwrap().1);
        let token = jwt::unsigned(&json!({"nonce": nonce.unwrap_or(&requested["nonce"])}));
        mock.lock().unwrap().responses.push_back(json!({"id_token": token}));
        let web = Web::new(None).unwrap();
        let redirect_uri = &requested["redirect_uri"];
        let address = Web::check(redirect_uri).unwrap().authority().unwrap().to_string();
        let _silent = TcpStream::connect(address).await.unwrap();
        assert_eq!(
            web.get(&format!("{redirect_uri}?code=bad&state=other")).await.unwrap().status,
            400
        );
        let page = web
            .get(&format!("{redirect_uri}?{response}&state={}", requested["state"]))
            .await
            .unwrap();
        assert_eq!(page.status, 200);
        requested
    };
    let login = browser::id_token(&provider, 0, |url| sender.send(url.to_owned()).unwrap());
    let (token, requested) = tokio::join!(login, browse);
    let forms = mock.lock().unwrap().forms.clone();
    (token, requested, forms)
}

#[tokio::test]
async fn a_code_is_redeemed_with_the_verifier_of_its_challenge() {
    let (token, requested, forms) = browser_login("code=a%2Fb", None).await;
    assert_eq!(jwt::claims(&token.unwrap()).unwrap()["nonce"], requested["nonce"]);
    assert_eq!((&*requested["scope"], &*requested["tenant"]), ("openid groups", "1"));
    let [form] = &forms[..] else { panic!("{forms:?}") };
    assert_eq!((&*form["code"], &form["redirect_uri"]), ("a/b", &requested["redirect_uri"]));
    let challenge = URL_SAFE_NO_PAD.encode(crypto::sha256(form["code_verifier"].as_bytes()));
    assert_eq!(challenge, requested["code_challenge"]);
}

#[tokio::test]
async fn mismatched_or_denied_callback_is_rejected() {
    for (response, nonce, reason, redeemed) in [
        ("code=a", Some("other"), "another nonce", 1),
        ("code=a&iss=https://other.example", None, "another identity provider", 0),
        ("error=access_denied&error_description=no%0A%1B", None, "access_denied: no\\n\\u{1b}", 0),
    ] {
        let (token, _, forms) = browser_login(response, nonce).await;
        let message = token.unwrap_err().to_string();
        assert!(message.contains(reason), "{message}");
        assert_eq!(forms.len(), redeemed, "{response}");
    }
}

#[tokio::test]
async fn device_flow_respects_interval_and_expiry() {
    let error = |error: &str| json!({"error": error});
    let pending = || error("authorization_pending");
    let slow = || error("slow_down");
    for (responses, expected_waits, end) in [
        (vec![pending(), slow(), json!({"id_token": "the token"})], &[2, 2, 7][..], "the token"),
        (vec![slow(), pending(), pending()], &[2, 7, 7], "the code expired"),
        (vec![error("expired_token")], &[2], "the code expired"),
        (vec![error("access_denied")], &[2], "access_denied"),
        (vec![json!({"access_token": "a"})], &[2], "no ID token"),
    ] {
        let (provider, mock) = provider().await;
        mock.lock().unwrap().responses = responses.into();
        let mut waits = Vec::new();
        let sleep = |time: std::time::Duration| {
            waits.push(time.as_secs());
            std::future::ready(())
        };
        let message =
            device::id_token(&provider, sleep).await.unwrap_or_else(|reason| reason.to_string());
        assert!(message.contains(end), "{message}");
        assert_eq!(waits, expected_waits, "{end}");
    }
}

#[tokio::test]
async fn the_device_flow_sends_pkce_and_the_issuers_client_secret() {
    for secret in [None, Some("a&b".to_owned())] {
        let (provider, mock) = provider().await;
        let issuer = LoginIssuer {
            client_secret: secret.clone(),
            ..issuer("id", &provider.endpoints.issuer)
        };
        let provider = OidcProvider::discover(issuer, None).await.unwrap();
        mock.lock().unwrap().responses.push_back(json!({"id_token": "t"}));
        device::id_token(&provider, |_| std::future::ready(())).await.unwrap();
        let MockProvider { forms, device_form, .. } = &*mock.lock().unwrap();
        let challenge =
            URL_SAFE_NO_PAD.encode(crypto::sha256(forms[0]["code_verifier"].as_bytes()));
        assert_eq!(device_form["code_challenge"], challenge);
        assert_eq!(device_form["code_challenge_method"], "S256");
        for form in [device_form, &forms[0]] {
            assert_eq!((&*form["client_id"], form.get("client_secret")), ("cli", secret.as_ref()));
        }
    }
}

#[tokio::test]
async fn a_provider_must_be_the_one_that_the_cluster_names() {
    let (provider, _) = provider().await;
    let other = issuer("id", &format!("{}/other", provider.endpoints.issuer));
    let message = OidcProvider::discover(other, None).await.err().unwrap().to_string();
    assert!(message.contains("but the cluster expects"), "{message}");
}

#[test]
fn one_of_several_issuers_has_to_be_named() {
    let chosen = |names: &[&str], requested| {
        let issuers = names.iter().map(|name| issuer(name, "")).collect();
        choose_issuer(issuers, requested)
            .map_or_else(|reason| reason.to_string(), |issuer| issuer.name)
    };
    assert_eq!(chosen(&["a"], None), "a");
    assert_eq!(chosen(&["a", "b"], Some("a")), "a");
    assert_eq!(chosen(&["a", "b"], None), "name one of these with --issuer: a, b");
    assert_eq!(chosen(&["a"], Some("c")), "name one of these with --issuer: a");
    assert!(chosen(&[], None).contains("no issuer"));
}
