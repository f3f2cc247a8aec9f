//! Tests the permissions of login sessions and the events that end them.

use std::net::Ipv4Addr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chaos_tests::issuer::{Authority, Name, Signer, encoded, now, sha256};
use serde_json::json;
use wire::{
    AuthMethod, Code, PutIssuer, RefuseCredential, RevokePrincipal, Session, Span, SubjectSource,
    Time,
};

use crate::e2e::authentication::fixture::{
    AuthFixture, TestCredential, jwt_login, log_in, who_am_i,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_ends_with_its_credential_or_issuer() {
    let fixture = AuthFixture::start().await;
    let key = Signer::es256(&fixture.url("corp"));
    fixture.put_issuer("corp", &key.issuer()).await;
    fixture.bind_user("group:corp/ops").await;
    let untouched = login(&fixture, &key, "bystander").await;

    a_login_gives_no_more_than_its_jwt(&fixture, &key).await;
    logout(&fixture, &key).await;
    a_refused_jwt(&fixture, &key).await;
    a_revoked_principal(&fixture, &key).await;
    a_refused_certificate(&fixture).await;
    a_changed_or_deleted_issuer(&fixture).await;
    from_an_address_that_failed_too_often(&fixture, &key).await;
    assert!(fixture.can_encrypt(&untouched).await);
}

async fn login(fixture: &AuthFixture, key: &Signer, subject: &str) -> Session {
    let jwt = key.jwt_with(subject, &json!({"groups": ["ops"]}));
    let session = fixture.login(TestCredential::Nothing, &jwt_login(&jwt)).await;
    fixture.assert_authenticated(&session).await;
    session
}

async fn a_login_gives_no_more_than_its_jwt(fixture: &AuthFixture, key: &Signer) {
    let jwt = key.jwt_with("alice", &json!({"groups": ["ops"], "amr": ["mfa"]}));
    let session = fixture.login(TestCredential::Nothing, &jwt_login(&jwt)).await;
    let jwt_caller = fixture.assert_authenticated(&jwt).await;
    let session_caller = fixture.assert_authenticated(&session).await;
    assert_eq!(session_caller.expires_at, Some(session.expires_at));
    assert_eq!(wire::Caller { expires_at: jwt_caller.expires_at, ..session_caller }, jwt_caller);
    assert!(session.expires_at.0 <= Time::now().0 + 3_600_000);

    let shorter = json!({"method": "jwt", "jwt": jwt, "issuer": "corp", "ttl": "5m"});
    assert!(
        fixture.login(TestCredential::Nothing, &shorter).await.expires_at.0
            <= Time::now().0 + 300_000
    );
    let elsewhere = json!({"method": "jwt", "jwt": jwt, "issuer": "partner"});
    fixture
        .assert_login_rejected("another issuer was asked for", TestCredential::Nothing, &elsewhere)
        .await;
    let itself = jwt_login(session.token.as_ref().unwrap());
    fixture
        .assert_login_rejected("a session in place of a JWT", TestCredential::Nothing, &itself)
        .await;

    let is_session = |token: &wire::Token| token.id == session.id;
    assert!(fixture.admin.sessions().await.unwrap().iter().any(is_session));
    assert!(!fixture.admin.all_tokens().await.unwrap().iter().any(is_session));
    fixture.admin.revoke_token(&session.id).await.unwrap();
    fixture.assert_rejected("a revoked session", &session).await;
}

async fn logout(fixture: &AuthFixture, key: &Signer) {
    let first = login(fixture, key, "bob").await;
    let second = login(fixture, key, "bob").await;
    fixture.client(fixture.follower().await, (&first).into()).await.logout().await.unwrap();
    fixture.assert_rejected("after logout", &first).await;
    fixture.assert_authenticated(&second).await;

    let not_a_session = fixture.admin.logout().await.unwrap_err();
    assert_eq!(not_a_session.code().map(Code::status), Some(422), "{not_a_session}");
    fixture.admin.whoami().await.unwrap();
}

async fn block_credential(fixture: &AuthFixture, credential: &[u8]) {
    let until = Time(Time::now().0 + 86_400_000);
    let request = RefuseCredential { sha256: sha256(credential), until };
    fixture.admin.refuse_credential(&request).await.unwrap();
}

async fn a_refused_jwt(fixture: &AuthFixture, key: &Signer) {
    let jwt = key.jwt("carol");
    let other_session = login(fixture, key, "carol").await;
    let session = fixture.login(TestCredential::Nothing, &jwt_login(&jwt)).await;
    fixture.assert_authenticated(&jwt).await;
    block_credential(fixture, jwt.as_bytes()).await;
    fixture.assert_rejected("a refused JWT", &jwt).await;
    fixture.assert_rejected("a session of a refused JWT", &session).await;
    fixture.assert_login_rejected("a refused JWT", TestCredential::Nothing, &jwt_login(&jwt)).await;
    for (description, twin) in malleated_jwts(&jwt) {
        fixture.assert_rejected(description, &twin).await;
    }
    fixture.assert_authenticated(&other_session).await;
}

/// Returns alternative encodings of an ES256 JWT that can be made without the signing key: with `s`
/// negated, and with base64 padding.
fn malleated_jwts(jwt: &str) -> [(&'static str, String); 2] {
    const ORDER: &str = "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551";
    let (signed, signature) = jwt.rsplit_once('.').unwrap();
    let mut bytes = URL_SAFE_NO_PAD.decode(signature).unwrap();
    let mut borrow = false;
    for (byte, order) in bytes[32..].iter_mut().zip(hex::decode(ORDER).unwrap()).rev() {
        (*byte, borrow) = order.borrowing_sub(*byte, borrow);
    }
    [
        ("a refused JWT with s negated", format!("{signed}.{}", encoded(bytes))),
        ("a refused JWT with padding", format!("{jwt}==")),
    ]
}

async fn a_revoked_principal(fixture: &AuthFixture, key: &Signer) {
    let jwt = key.jwt("dave");
    let session = login(fixture, key, "dave").await;
    fixture.assert_authenticated(&jwt).await;
    let revocation = RevokePrincipal { principal: "user:corp/dave".to_owned(), not_before: None };
    fixture.admin.revoke_principal(&revocation).await.unwrap();
    fixture.assert_rejected("a JWT of a revoked principal", &jwt).await;
    fixture.assert_rejected("a session of a revoked principal", &session).await;
    fixture
        .assert_login_rejected(
            "a JWT of a revoked principal",
            TestCredential::Nothing,
            &jwt_login(&jwt),
        )
        .await;

    let later = key.jwt_with("dave", &json!({"iat": now() + 2}));
    fixture
        .assert_authenticated(&fixture.login(TestCredential::Nothing, &jwt_login(&later)).await)
        .await;
    let back = RevokePrincipal { not_before: Some(Time(1_000)), ..revocation };
    fixture.admin.revoke_principal(&back).await.unwrap();
    fixture.assert_rejected("a revocation does not move back", &jwt).await;
}

async fn a_refused_certificate(fixture: &AuthFixture) {
    let root = Authority::new("Hosts");
    fixture.put_issuer("hosts", &root.issuer(SubjectSource::Dns)).await;
    fixture.bind_user("service:hosts/app.corp.test").await;
    let [own, other] = [(); 2].map(|()| root.certificate(&[Name::Dns("app.corp.test")]));
    let login = json!({"method": "certificate"});
    let session = fixture.login((&own).into(), &login).await;
    assert_eq!(
        fixture.assert_authenticated(&session).await.method,
        wire::Word::from(AuthMethod::Certificate)
    );
    assert!(fixture.can_encrypt(&session).await);

    block_credential(fixture, &own.chain[0]).await;
    fixture.assert_rejected("a refused certificate", &own).await;
    fixture.assert_rejected("a session of a refused certificate", &session).await;
    fixture.assert_login_rejected("a refused certificate", (&own).into(), &login).await;
    assert!(fixture.can_encrypt(&other).await);
}

async fn a_changed_or_deleted_issuer(fixture: &AuthFixture) {
    let key = Signer::es256(&fixture.url("partner"));
    fixture.put_issuer("partner", &key.issuer()).await;
    let session = login(fixture, &key, "erin").await;
    let changed = PutIssuer { max_age: Some(Span::from_hours(2)), ..key.issuer() };
    fixture.put_issuer("partner", &changed).await;
    fixture.assert_rejected("a session of a changed issuer", &session).await;

    let jwt = key.jwt("erin");
    let session = login(fixture, &key, "erin").await;
    fixture.assert_authenticated(&jwt).await;
    fixture.admin.delete_issuer("partner").await.unwrap();
    fixture.assert_rejected("a JWT of a deleted issuer", &jwt).await;
    fixture.assert_rejected("a session of a deleted issuer", &session).await;
    fixture.put_issuer("partner", &changed).await;
    fixture.assert_rejected("a session of an earlier issuer of that name", &session).await;
}

/// Checks that a throttled address can still use valid credentials, even ones that no node has seen
/// before.
async fn from_an_address_that_failed_too_often(fixture: &AuthFixture, key: &Signer) {
    let shared = Ipv4Addr::new(127, 7, 0, 1);
    let root = Authority::new("Neighbours");
    fixture.put_issuer("neighbours", &root.issuer(SubjectSource::Dns)).await;
    let expired = key.jwt_with("frank", &json!({"iat": 1_000, "exp": 2_000}));
    for node in [fixture.cluster.leader().await, fixture.follower().await] {
        let failing = fixture.client_from(shared, node, (&expired).into()).await;
        let [one, other] = [(); 2].map(|()| root.certificate(&[Name::Dns("app.corp.test")]));
        for (description, credential, request) in [
            ("a certificate", (&one).into(), who_am_i()),
            ("a login by certificate", (&other).into(), log_in(&json!({"method": "certificate"}))),
            ("a login by JWT", TestCredential::Nothing, log_in(&jwt_login(&key.jwt("grace")))),
        ] {
            let mut failures = 0;
            while failing.send(who_am_i()).await.unwrap().status != 429 {
                failures += 1;
                assert!(failures < 200, "failures have no limit");
            }
            let neighbour = fixture.client_from(shared, node, credential).await;
            assert_eq!(neighbour.send(request).await.unwrap().status, 200, "{description}");
        }
    }
}
