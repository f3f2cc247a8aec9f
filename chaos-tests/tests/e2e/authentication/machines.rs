//! Tests machine logins, whose secrets can be limited by use count, lifetime and source network.

use std::net::Ipv4Addr;
use std::time::Duration;

use crypto::seal::Recipient;
use futures_util::future::join_all;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};
use wire::{AuthMethod, Bytes64, Machine, Session, Time};

use crate::e2e::authentication::fixture::{
    AuthFixture, TestCredential, from_json, log_in, who_am_i,
};
use crate::e2e::support::{figure, size};

const CALLERS: usize = 32;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn machine_secrets_enforce_use_time_and_network_limits() {
    let realm = AuthFixture::start().await;
    let app = machine(&realm, json!({"name": "app", "session_ttl": "10m"})).await;
    realm.bind_user("machine:app").await;

    let rounds = size("CHAOS_RACES", 2);
    for uses in std::iter::repeat_n(1, rounds).chain([3]) {
        let login = secret(&realm, "app", json!({"uses": uses})).await;
        assert_eq!(race(&realm, &login).await, uses);
    }
    figure(&format!("one-time secrets, each taken once among {CALLERS} logins at once"), rounds);
    assert_eq!(realm.admin.machine("app").await.unwrap().secrets, []);
    assert_eq!(realm.admin.sessions().await.unwrap().len(), rounds + 3);

    a_wrong_login_uses_nothing_up(&realm, &app).await;
    a_secret_expires(&realm).await;
    networks(&realm).await;
    sealed(&realm).await;
    revocations(&realm).await;
}

async fn machine(realm: &AuthFixture, new: Value) -> Machine {
    realm.admin.create_machine(&from_json(new)).await.unwrap()
}

/// Creates a machine secret and returns the login request body that uses it.
async fn secret(realm: &AuthFixture, machine: &str, new: Value) -> Value {
    let made = realm.admin.create_machine_secret(machine, &from_json(new)).await.unwrap();
    json!({"method": "machine", "secret": made.value.secret.unwrap()})
}

/// Sends the same login concurrently from already connected clients on all nodes, and returns how
/// many succeed.
async fn race(realm: &AuthFixture, login: &Value) -> usize {
    let callers = join_all((0..CALLERS).map(async |caller| {
        let client = realm.client(caller % 3, TestCredential::Nothing).await;
        client.login_issuers().await.unwrap();
        client
    }))
    .await;
    let answers = join_all(callers.iter().map(|client| client.send(log_in(login)))).await;
    let (taken, refused): (Vec<_>, Vec<_>) =
        answers.into_iter().map(Result::unwrap).partition(|answer| answer.status == 200);
    for answer in &refused {
        realm.assert_unauthenticated("a secret that is used up", answer);
    }
    taken.len()
}

async fn a_wrong_login_uses_nothing_up(realm: &AuthFixture, app: &Machine) {
    machine(realm, json!({"name": "other"})).await;
    let mut login = secret(realm, "app", json!({"uses": 1})).await;
    let text = login["secret"].as_str().unwrap().to_owned();
    realm.assert_rejected("a secret as a bearer token", &text).await;
    let (id, right) = text.rsplit_once('.').unwrap();
    let wrong = json!({"method": "machine", "secret": format!("{id}.{}", "A".repeat(right.len()))});
    realm
        .assert_login_rejected("a wrong secret under a known id", TestCredential::Nothing, &wrong)
        .await;
    login["machine"] = json!("other");
    realm
        .assert_login_rejected("the secret of another machine", TestCredential::Nothing, &login)
        .await;

    login["machine"] = json!("app");
    let session = realm.login(TestCredential::Nothing, &login).await;
    let caller = realm.assert_authenticated(&session).await;
    assert_eq!(
        (&caller.principal, caller.method),
        (&app.principal, wire::Word::from(AuthMethod::Machine))
    );
    assert!(session.expires_at.0 <= Time::now().0 + 600_000);
    assert!(realm.encrypts(&session).await);
}

async fn a_secret_expires(realm: &AuthFixture) {
    let began = Instant::now();
    let login = secret(realm, "app", json!({"ttl": "2s"})).await;
    let session = realm.login(TestCredential::Nothing, &login).await;
    let client = realm.client(0, TestCredential::Nothing).await;
    while client.send(log_in(&login)).await.unwrap().status == 200 {
        assert!(began.elapsed() < Duration::from_secs(20), "the secret did not expire");
        sleep(Duration::from_millis(100)).await;
    }
    assert!(began.elapsed() >= Duration::from_secs(2), "after {:?}", began.elapsed());
    realm.assert_login_rejected("an expired secret", TestCredential::Nothing, &login).await;
    realm.assert_authenticated(&session).await;
}

async fn networks(realm: &AuthFixture) {
    machine(realm, json!({"name": "fenced", "source": ["127.9.0.0/16"]})).await;
    let [of_secret, of_machine, outside] = [[127, 9, 1, 1], [127, 9, 2, 1], [127, 8, 1, 1]];
    for node in 0..3 {
        let from =
            async |source, shown| realm.client_from(Ipv4Addr::from(source), node, shown).await;
        let login = secret(realm, "fenced", json!({"uses": 1, "source": ["127.9.1.0/24"]})).await;
        for source in [outside, of_machine] {
            let answer =
                from(source, TestCredential::Nothing).await.send(log_in(&login)).await.unwrap();
            realm.assert_unauthenticated("a login from another network", &answer);
        }
        let answer =
            from(of_secret, TestCredential::Nothing).await.send(log_in(&login)).await.unwrap();
        let token = answer.json::<Session>().unwrap().token.unwrap();
        let holder =
            async |source| from(source, TestCredential::Nothing).await.with_token(&token).unwrap();
        holder(of_secret).await.whoami().await.unwrap();
        let answer = holder(outside).await.send(who_am_i()).await.unwrap();
        realm.assert_unauthenticated("a session from another network", &answer);
    }
}

/// Checks that machine secrets and session tokens can be encrypted to a recipient key, which hides
/// them from intermediaries.
async fn sealed(realm: &AuthFixture) {
    let recipient = Recipient::generate().unwrap();
    let public = Bytes64(recipient.public().into());
    let open = |head: &client::Head, sealed: Option<Bytes64>| {
        let request_id = head.request_id.as_ref().unwrap();
        let info = model_types::sealing_info(request_id, "", 0, &Sha256::digest([]).into());
        let opened = recipient.open(&info, &sealed.unwrap().0).unwrap();
        String::from_utf8(opened.expose(<[u8]>::to_vec)).unwrap()
    };
    let new = from_json(json!({"uses": 1, "recipient": public}));
    let made = realm.admin.create_machine_secret("app", &new).await.unwrap();
    assert_eq!(made.value.secret, None);
    let secret = open(&made.head, made.value.sealed);

    let login = from_json(json!({"method": "machine", "secret": secret, "recipient": public}));
    let client = realm.client(realm.follower().await, TestCredential::Nothing).await;
    let session = client.login(&login).await.unwrap();
    assert_eq!(session.value.token, None);
    assert!(realm.encrypts(&open(&session.head, session.value.sealed)).await);
}

async fn revocations(realm: &AuthFixture) {
    let (revoked, kept) =
        (secret(realm, "app", json!({})).await, secret(realm, "app", json!({})).await);
    let id = revoked["secret"].as_str().unwrap().split('.').nth(1).unwrap();
    realm.admin.revoke_machine_secret("app", id).await.unwrap();
    realm.assert_login_rejected("a revoked secret", TestCredential::Nothing, &revoked).await;
    let session = realm.login(TestCredential::Nothing, &kept).await;
    assert!(realm.encrypts(&session).await);

    // A new machine that reuses a revoked machine's name inherits none of its permissions.
    realm.admin.revoke_machine("app").await.unwrap();
    machine(realm, json!({"name": "app"})).await;
    realm.assert_rejected("a session of a revoked machine", &session).await;
    realm
        .assert_login_rejected("a secret of a revoked machine", TestCredential::Nothing, &kept)
        .await;
    let successor =
        realm.login(TestCredential::Nothing, &secret(realm, "app", json!({})).await).await;
    assert!(!realm.encrypts(&successor).await);
}
