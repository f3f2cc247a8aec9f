//! Tests authentication of Kubernetes service account tokens, by configured public keys or by
//! `TokenReview`.

use std::fs;

use chaos_tests::issuer::{AUDIENCE, Provider, ProviderFault, Signer};
use serde_json::{Value, json};
use wire::{Code, IssuerKind, PutIssuer, Time};

use crate::e2e::authentication::fixture::{AuthFixture, TestCredential, log_in};
use crate::e2e::support::metric;

const ACCOUNT: &str = "system:serviceaccount:payments:api";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_is_known_by_pasted_keys_or_by_a_review() {
    let mut fixture = AuthFixture::start().await;
    by_pasted_keys(&fixture).await;

    let server = Provider::start_tls().await;
    let key = Signer::es256(&server.url);
    server.publish(&[&key]);
    fixture
        .put_issuer("reviewed", &PutIssuer { review: true, ..kubernetes(server.issuer()) })
        .await;
    fixture.bind_user("group:reviewed/ns:payments").await;
    by_review_at_the_issuer(&fixture, &server, &key).await;
    by_review_with_the_token_of_the_node(&mut fixture, &server, &key).await;
}

fn kubernetes(issuer: PutIssuer) -> PutIssuer {
    PutIssuer { kind: IssuerKind::Kubernetes, groups: None, mfa: None, ..issuer }
}

/// Returns a JWT shaped like a projected service account token.
fn projected(key: &Signer, namespace: &str, audience: &str) -> String {
    let claims = json!({
        "aud": [audience],
        "kubernetes.io": {
            "namespace": namespace,
            "pod": {"name": "api-0", "uid": "5e0bd49b-f040-43b0-99b7-22765a53f7f3"},
            "serviceaccount": {"name": "api", "uid": "14ee3fa4-a7e2-420f-9f9a-dbc4507c3798"},
        },
    });
    key.jwt_with(&format!("system:serviceaccount:{namespace}:api"), &claims)
}

fn login(token: &str) -> Value {
    json!({"method": "kubernetes", "jwt": token})
}

fn authenticated() -> Value {
    let groups = ["system:serviceaccounts", "system:serviceaccounts:payments"];
    let user = json!({"username": ACCOUNT, "groups": groups});
    json!({"authenticated": true, "user": user, "audiences": [AUDIENCE]})
}

async fn by_pasted_keys(fixture: &AuthFixture) {
    let key = Signer::rs256(&fixture.url("pasted"));
    fixture.put_issuer("pasted", &kubernetes(key.issuer())).await;
    fixture.bind_user("group:pasted/ns:payments").await;
    let token = projected(&key, "payments", AUDIENCE);
    let caller = fixture.assert_authenticated(&token).await;
    assert_eq!(caller.principal, format!("service:pasted/{ACCOUNT}"));
    assert_eq!(caller.groups, ["group:pasted/ns:payments"]);
    assert!(fixture.can_encrypt(&token).await);
    assert!(
        fixture.can_encrypt(&fixture.login(TestCredential::Nothing, &login(&token)).await).await
    );
    assert!(!fixture.can_encrypt(&projected(&key, "sales", AUDIENCE)).await);
    fixture
        .assert_rejected("a token for the API server", &projected(&key, "payments", &key.url))
        .await;
    fixture.assert_rejected("no service account", &key.jwt("system:node:worker-1")).await;
    assert_eq!(fixture.unused_provider.requests().len(), 0);
}

async fn by_review_at_the_issuer(fixture: &AuthFixture, server: &Provider, key: &Signer) {
    let token = projected(key, "payments", AUDIENCE);
    server.review_as(&token, authenticated());
    fixture.assert_rejected("a token that is good for a login only", &token).await;
    let session = fixture.login(TestCredential::Nothing, &login(&token)).await;
    assert_eq!(session.principal, format!("service:reviewed/{ACCOUNT}"));
    assert!(session.expires_at.0 <= Time::now().0 + 600_000);
    assert!(fixture.can_encrypt(&session).await);
    let [review] = &server.reviews()[..] else { panic!("one login, one review") };
    assert_eq!(review.bearer.as_ref(), Some(&token));
    assert_eq!(review.body["spec"], json!({"token": token, "audiences": [AUDIENCE]}));

    for (description, field, value) in [
        ("its pod is gone", "authenticated", json!(false)),
        ("no audience is echoed", "audiences", json!([])),
        ("another audience is echoed", "audiences", json!([server.url])),
        ("it is no service account", "user", json!({"username": "kubernetes-admin"})),
    ] {
        let mut status = authenticated();
        status[field] = value;
        server.review_as(&token, status);
        fixture.assert_login_rejected(description, TestCredential::Nothing, &login(&token)).await;
    }

    // While the `TokenReview` API is down, login fails even if the token's signature is valid.
    server.review_as(&token, authenticated());
    server.fail(ProviderFault::Dead);
    let client = fixture.client(fixture.follower().await, TestCredential::Nothing).await;
    // Attempt more logins than the rate limit on failed logins allows, to show that failures caused
    // by a Kubernetes API outage do not count towards that limit.
    for _ in 0..25 {
        let problem = client.send(log_in(&login(&token))).await.unwrap().problem().unwrap();
        assert_eq!((problem.status, problem.code), (503, Code::IssuerUnavailable));
    }
    let warnings = async || fixture.admin.issuer("reviewed").await.unwrap().warnings.concat();
    assert!(warnings().await.contains("cannot be reviewed"));
    let leader = fixture.cluster.leader().await;
    assert_eq!(
        metric(&fixture.cluster, leader, "strongroom_issuer_review_failures_total").await,
        Some(25)
    );
    assert!(fixture.can_encrypt(&session).await, "a session must not need a TokenReview");
    server.fail(ProviderFault::None);
    fixture.login(TestCredential::Nothing, &login(&token)).await;
    assert_eq!(warnings().await, "");
}

async fn by_review_with_the_token_of_the_node(
    fixture: &mut AuthFixture,
    other: &Provider,
    key: &Signer,
) {
    let server = Provider::start_tls().await;
    let folder = fixture.cluster.folder();
    let token_file = folder.join("token");
    let ca_file = folder.join("kubernetes.pem");
    fs::write(&token_file, "of-the-node\n").unwrap();
    fs::write(&ca_file, server.ca_pem.as_ref().unwrap()).unwrap();
    let table = format!(
        "\n[access.kubernetes]\nurl = \"{}\"\ntoken_file = \"{}\"\nca_file = \"{}\"\n",
        server.url,
        token_file.display(),
        ca_file.display()
    );
    let second = Provider::start().await;
    let reviewer_file = folder.join("reviewer");
    fs::write(&reviewer_file, "of-the-reviewer\r\n").unwrap();
    let table =
        format!("\n[access]\nreviewers = ['{}/={}']{table}", second.url, reviewer_file.display());
    let node = fixture.follower().await;
    fixture.cluster.reconfigure(node, |config| config + &table).await;
    fixture.cluster.make_leader(node).await;

    // `own` signs service account tokens for the Kubernetes cluster in which the node runs. The
    // node recognises that issuer by the URL in its API server's OIDC discovery document.
    let own = Signer::es256(&server.url);
    for (name, url) in [("own", &own.url), ("second", &second.url)] {
        let issuer = PutIssuer { review: true, url: Some(url.clone()), ..kubernetes(own.issuer()) };
        fixture.put_issuer(name, &issuer).await;
    }
    let token = projected(&own, "payments", AUDIENCE);
    fixture
        .assert_login_rejected(
            "the API server does not know it",
            TestCredential::Nothing,
            &login(&token),
        )
        .await;
    server.review_as(&token, authenticated());
    let session = fixture.login(TestCredential::Nothing, &login(&token)).await;
    assert_eq!(session.principal, format!("service:own/{ACCOUNT}"));
    let reviewer = |server: &Provider| server.reviews().pop().unwrap().bearer.unwrap();
    assert_eq!(reviewer(&server), "of-the-node");

    // Simulate the kubelet rotating the node's service account token file.
    fs::write(&token_file, "renewed").unwrap();
    fixture.login(TestCredential::Nothing, &login(&token)).await;
    assert_eq!(reviewer(&server), "renewed");
    assert_eq!(fixture.unused_provider.requests().len(), 0);

    // With two trusted Kubernetes clusters, the node must not send its own service account token to
    // the other cluster, and a pod of one cluster must not be able to log in as a pod of the other.
    let foreign = projected(key, "payments", AUDIENCE);
    other.review_as(&foreign, authenticated());
    fixture.login(TestCredential::Nothing, &login(&foreign)).await;
    assert_eq!(reviewer(other), foreign);
    let as_another = json!({"method": "kubernetes", "jwt": token, "issuer": "second"});
    fixture
        .assert_login_rejected(
            "under the name of another issuer",
            TestCredential::Nothing,
            &as_another,
        )
        .await;
    assert_eq!(reviewer(&second), "of-the-reviewer");

    // A Kubernetes cluster that serves its JWKS publicly can be trusted without configuring a CA or
    // JWKS URL. Its tokens must be verified with that JWKS, not with the one of the Kubernetes
    // cluster in which the node runs.
    let public = Provider::start().await;
    let key = Signer::es256(&public.url);
    public.publish(&[&key]);
    fixture.put_issuer("public", &kubernetes(public.issuer())).await;
    fixture.assert_authenticated(&projected(&key, "payments", AUDIENCE)).await;
    assert!(public.requests().iter().all(|request| request.bearer.is_none()));
}
