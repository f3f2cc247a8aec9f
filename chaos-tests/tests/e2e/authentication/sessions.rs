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

use crate::e2e::authentication::fixture::{AuthFixture, TestCredential, by_jwt, log_in, who_am_i};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_ends_with_its_credential_or_issuer() {
    let realm = AuthFixture::start().await;
    let key = Signer::es256(&realm.url("corp"));
    realm.put_issuer("corp", &key.issuer()).await;
    realm.bind_user("group:corp/ops").await;
    let untouched = login(&realm, &key, "bystander").await;

    a_login_gives_no_more_than_its_jwt(&realm, &key).await;
    logout(&realm, &key).await;
    a_refused_jwt(&realm, &key).await;
    a_revoked_principal(&realm, &key).await;
    a_refused_certificate(&realm).await;
    a_changed_or_deleted_issuer(&realm).await;
    from_an_address_that_failed_too_often(&realm, &key).await;
    assert!(realm.encrypts(&untouched).await);
}

async fn login(realm: &AuthFixture, key: &Signer, subject: &str) -> Session {
    let jwt = key.jwt_with(subject, &json!({"groups": ["ops"]}));
    let session = realm.login(TestCredential::Nothing, &by_jwt(&jwt)).await;
    realm.assert_authenticated(&session).await;
    session
}

async fn a_login_gives_no_more_than_its_jwt(realm: &AuthFixture, key: &Signer) {
    let jwt = key.jwt_with("alice", &json!({"groups": ["ops"], "amr": ["mfa"]}));
    let session = realm.login(TestCredential::Nothing, &by_jwt(&jwt)).await;
    let (of_jwt, of_session) =
        (realm.assert_authenticated(&jwt).await, realm.assert_authenticated(&session).await);
    assert_eq!(of_session.expires_at, Some(session.expires_at));
    assert_eq!(wire::Caller { expires_at: of_jwt.expires_at, ..of_session }, of_jwt);
    assert!(session.expires_at.0 <= Time::now().0 + 3_600_000);

    let shorter = json!({"method": "jwt", "jwt": jwt, "issuer": "corp", "ttl": "5m"});
    assert!(
        realm.login(TestCredential::Nothing, &shorter).await.expires_at.0
            <= Time::now().0 + 300_000
    );
    let elsewhere = json!({"method": "jwt", "jwt": jwt, "issuer": "partner"});
    realm
        .assert_login_rejected("another issuer was asked for", TestCredential::Nothing, &elsewhere)
        .await;
    let itself = by_jwt(session.token.as_ref().unwrap());
    realm
        .assert_login_rejected("a session in place of a JWT", TestCredential::Nothing, &itself)
        .await;

    let is_it = |token: &wire::Token| token.id == session.id;
    assert!(realm.admin.sessions().await.unwrap().iter().any(is_it));
    assert!(!realm.admin.all_tokens().await.unwrap().iter().any(is_it));
    realm.admin.revoke_token(&session.id).await.unwrap();
    realm.assert_rejected("a revoked session", &session).await;
}

async fn logout(realm: &AuthFixture, key: &Signer) {
    let (first, second) = (login(realm, key, "bob").await, login(realm, key, "bob").await);
    realm.client(realm.follower().await, (&first).into()).await.logout().await.unwrap();
    realm.assert_rejected("after logout", &first).await;
    realm.assert_authenticated(&second).await;

    let not_a_session = realm.admin.logout().await.unwrap_err();
    assert_eq!(not_a_session.code().map(Code::status), Some(422), "{not_a_session}");
    realm.admin.whoami().await.unwrap();
}

async fn refuse(realm: &AuthFixture, credential: &[u8]) {
    let until = Time(Time::now().0 + 86_400_000);
    let refusal = RefuseCredential { sha256: sha256(credential), until };
    realm.admin.refuse_credential(&refusal).await.unwrap();
}

async fn a_refused_jwt(realm: &AuthFixture, key: &Signer) {
    let (jwt, of_another_jwt) = (key.jwt("carol"), login(realm, key, "carol").await);
    let session = realm.login(TestCredential::Nothing, &by_jwt(&jwt)).await;
    realm.assert_authenticated(&jwt).await;
    refuse(realm, jwt.as_bytes()).await;
    realm.assert_rejected("a refused JWT", &jwt).await;
    realm.assert_rejected("a session of a refused JWT", &session).await;
    realm.assert_login_rejected("a refused JWT", TestCredential::Nothing, &by_jwt(&jwt)).await;
    for (what, twin) in malleated_jwts(&jwt) {
        realm.assert_rejected(what, &twin).await;
    }
    realm.assert_authenticated(&of_another_jwt).await;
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

async fn a_revoked_principal(realm: &AuthFixture, key: &Signer) {
    let (jwt, session) = (key.jwt("dave"), login(realm, key, "dave").await);
    realm.assert_authenticated(&jwt).await;
    let revocation = RevokePrincipal { principal: "user:corp/dave".to_owned(), not_before: None };
    realm.admin.revoke_principal(&revocation).await.unwrap();
    realm.assert_rejected("a JWT of a revoked principal", &jwt).await;
    realm.assert_rejected("a session of a revoked principal", &session).await;
    realm
        .assert_login_rejected(
            "a JWT of a revoked principal",
            TestCredential::Nothing,
            &by_jwt(&jwt),
        )
        .await;

    let later = key.jwt_with("dave", &json!({"iat": now() + 2}));
    realm.assert_authenticated(&realm.login(TestCredential::Nothing, &by_jwt(&later)).await).await;
    let back = RevokePrincipal { not_before: Some(Time(1_000)), ..revocation };
    realm.admin.revoke_principal(&back).await.unwrap();
    realm.assert_rejected("a revocation does not move back", &jwt).await;
}

async fn a_refused_certificate(realm: &AuthFixture) {
    let root = Authority::new("Hosts");
    realm.put_issuer("hosts", &root.issuer(SubjectSource::Dns)).await;
    realm.bind_user("service:hosts/app.corp.test").await;
    let [own, other] = [(); 2].map(|()| root.certificate(&[Name::Dns("app.corp.test")]));
    let login = json!({"method": "certificate"});
    let session = realm.login((&own).into(), &login).await;
    assert_eq!(
        realm.assert_authenticated(&session).await.method,
        wire::Word::from(AuthMethod::Certificate)
    );
    assert!(realm.encrypts(&session).await);

    refuse(realm, &own.chain[0]).await;
    realm.assert_rejected("a refused certificate", &own).await;
    realm.assert_rejected("a session of a refused certificate", &session).await;
    realm.assert_login_rejected("a refused certificate", (&own).into(), &login).await;
    assert!(realm.encrypts(&other).await);
}

async fn a_changed_or_deleted_issuer(realm: &AuthFixture) {
    let key = Signer::es256(&realm.url("partner"));
    realm.put_issuer("partner", &key.issuer()).await;
    let session = login(realm, &key, "erin").await;
    let changed = PutIssuer { max_age: Some(Span::from_hours(2)), ..key.issuer() };
    realm.put_issuer("partner", &changed).await;
    realm.assert_rejected("a session of a changed issuer", &session).await;

    let (jwt, session) = (key.jwt("erin"), login(realm, &key, "erin").await);
    realm.assert_authenticated(&jwt).await;
    realm.admin.delete_issuer("partner").await.unwrap();
    realm.assert_rejected("a JWT of a deleted issuer", &jwt).await;
    realm.assert_rejected("a session of a deleted issuer", &session).await;
    realm.put_issuer("partner", &changed).await;
    realm.assert_rejected("a session of an earlier issuer of that name", &session).await;
}

/// Checks that a throttled address can still use valid credentials, even ones that no node has seen
/// before.
async fn from_an_address_that_failed_too_often(realm: &AuthFixture, key: &Signer) {
    let (shared, root) = (Ipv4Addr::new(127, 7, 0, 1), Authority::new("Neighbours"));
    realm.put_issuer("neighbours", &root.issuer(SubjectSource::Dns)).await;
    let expired = key.jwt_with("frank", &json!({"iat": 1_000, "exp": 2_000}));
    for node in [realm.cluster.leader().await, realm.follower().await] {
        let failing = realm.client_from(shared, node, (&expired).into()).await;
        let [one, other] = [(); 2].map(|()| root.certificate(&[Name::Dns("app.corp.test")]));
        for (what, shown, request) in [
            ("a certificate", (&one).into(), who_am_i()),
            ("a login by certificate", (&other).into(), log_in(&json!({"method": "certificate"}))),
            ("a login by JWT", TestCredential::Nothing, log_in(&by_jwt(&key.jwt("grace")))),
        ] {
            let mut failures = 0;
            while failing.send(who_am_i()).await.unwrap().status != 429 {
                failures += 1;
                assert!(failures < 200, "failures have no limit");
            }
            let neighbour = realm.client_from(shared, node, shown).await;
            assert_eq!(neighbour.send(request).await.unwrap().status, 200, "{what}");
        }
    }
}
