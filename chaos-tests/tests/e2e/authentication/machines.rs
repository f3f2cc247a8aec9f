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
    let fixture = AuthFixture::start().await;
    let app = machine(&fixture, json!({"name": "app", "session_ttl": "10m"})).await;
    fixture.bind_user("machine:app").await;

    let rounds = size("CHAOS_RACES", 2);
    for uses in std::iter::repeat_n(1, rounds).chain([3]) {
        let login = secret(&fixture, "app", json!({"uses": uses})).await;
        assert_eq!(race(&fixture, &login).await, uses);
    }
    figure(&format!("one-time secrets, each taken once among {CALLERS} logins at once"), rounds);
    assert_eq!(fixture.admin.machine("app").await.unwrap().secrets, []);
    assert_eq!(fixture.admin.sessions().await.unwrap().len(), rounds + 3);

    a_failed_login_does_not_consume_the_secret(&fixture, &app).await;
    a_secret_expires(&fixture).await;
    networks(&fixture).await;
    sealed(&fixture).await;
    revocations(&fixture).await;
}

async fn machine(fixture: &AuthFixture, new: Value) -> Machine {
    fixture.admin.create_machine(&from_json(new)).await.unwrap()
}

/// Creates a machine secret and returns the login request body that uses it.
async fn secret(fixture: &AuthFixture, machine: &str, new: Value) -> Value {
    let created = fixture.admin.create_machine_secret(machine, &from_json(new)).await.unwrap();
    json!({"method": "machine", "secret": created.value.secret.unwrap()})
}

/// Sends the same login concurrently from already connected clients on all nodes, and returns how
/// many succeed.
async fn race(fixture: &AuthFixture, login: &Value) -> usize {
    let callers = join_all((0..CALLERS).map(async |caller| {
        let client = fixture.client(caller % 3, TestCredential::Nothing).await;
        client.login_issuers().await.unwrap();
        client
    }))
    .await;
    let responses = join_all(callers.iter().map(|client| client.send(log_in(login)))).await;
    let (accepted, rejected): (Vec<_>, Vec<_>) =
        responses.into_iter().map(Result::unwrap).partition(|response| response.status == 200);
    for response in &rejected {
        fixture.assert_unauthenticated("a secret that is used up", response);
    }
    accepted.len()
}

async fn a_failed_login_does_not_consume_the_secret(fixture: &AuthFixture, app: &Machine) {
    machine(fixture, json!({"name": "other"})).await;
    let mut login = secret(fixture, "app", json!({"uses": 1})).await;
    let text = login["secret"].as_str().unwrap().to_owned();
    fixture.assert_rejected("a secret as a bearer token", &text).await;
    let (id, right) = text.rsplit_once('.').unwrap();
    let wrong = json!({"method": "machine", "secret": format!("{id}.{}", "A".repeat(right.len()))});
    fixture
        .assert_login_rejected("a wrong secret under a known id", TestCredential::Nothing, &wrong)
        .await;
    login["machine"] = json!("other");
    fixture
        .assert_login_rejected("the secret of another machine", TestCredential::Nothing, &login)
        .await;

    login["machine"] = json!("app");
    let session = fixture.login(TestCredential::Nothing, &login).await;
    let caller = fixture.assert_authenticated(&session).await;
    assert_eq!(
        (&caller.principal, caller.method),
        (&app.principal, wire::Word::from(AuthMethod::Machine))
    );
    assert!(session.expires_at.0 <= Time::now().0 + 600_000);
    assert!(fixture.can_encrypt(&session).await);
}

async fn a_secret_expires(fixture: &AuthFixture) {
    let started = Instant::now();
    let login = secret(fixture, "app", json!({"ttl": "2s"})).await;
    let session = fixture.login(TestCredential::Nothing, &login).await;
    let client = fixture.client(0, TestCredential::Nothing).await;
    while client.send(log_in(&login)).await.unwrap().status == 200 {
        assert!(started.elapsed() < Duration::from_secs(20), "the secret did not expire");
        sleep(Duration::from_millis(100)).await;
    }
    assert!(started.elapsed() >= Duration::from_secs(2), "after {:?}", started.elapsed());
    fixture.assert_login_rejected("an expired secret", TestCredential::Nothing, &login).await;
    fixture.assert_authenticated(&session).await;
}

async fn networks(fixture: &AuthFixture) {
    machine(fixture, json!({"name": "fenced", "source": ["127.9.0.0/16"]})).await;
    let [in_secret_range, in_machine_range, outside] =
        [[127, 9, 1, 1], [127, 9, 2, 1], [127, 8, 1, 1]];
    for node in 0..3 {
        let from = async |source, credential| {
            fixture.client_from(Ipv4Addr::from(source), node, credential).await
        };
        let login = secret(fixture, "fenced", json!({"uses": 1, "source": ["127.9.1.0/24"]})).await;
        for source in [outside, in_machine_range] {
            let response =
                from(source, TestCredential::Nothing).await.send(log_in(&login)).await.unwrap();
            fixture.assert_unauthenticated("a login from another network", &response);
        }
        let response = from(in_secret_range, TestCredential::Nothing)
            .await
            .send(log_in(&login))
            .await
            .unwrap();
        let token = response.json::<Session>().unwrap().token.unwrap();
        let holder =
            async |source| from(source, TestCredential::Nothing).await.with_token(&token).unwrap();
        holder(in_secret_range).await.whoami().await.unwrap();
        let response = holder(outside).await.send(who_am_i()).await.unwrap();
        fixture.assert_unauthenticated("a session from another network", &response);
    }
}

/// Checks that machine secrets and session tokens can be encrypted to a recipient key, which hides
/// them from intermediaries.
async fn sealed(fixture: &AuthFixture) {
    let recipient = Recipient::generate().unwrap();
    let public = Bytes64(recipient.public().into());
    let open = |head: &client::Head, sealed: Option<Bytes64>| {
        let request_id = head.request_id.as_ref().unwrap();
        let info = model_types::sealing_info(request_id, "", 0, &Sha256::digest([]).into());
        let decrypted = recipient.open(&info, &sealed.unwrap().0).unwrap();
        String::from_utf8(decrypted.expose(<[u8]>::to_vec)).unwrap()
    };
    let new = from_json(json!({"uses": 1, "recipient": public}));
    let created = fixture.admin.create_machine_secret("app", &new).await.unwrap();
    assert_eq!(created.value.secret, None);
    let secret = open(&created.head, created.value.sealed);

    let login = from_json(json!({"method": "machine", "secret": secret, "recipient": public}));
    let client = fixture.client(fixture.follower().await, TestCredential::Nothing).await;
    let session = client.login(&login).await.unwrap();
    assert_eq!(session.value.token, None);
    assert!(fixture.can_encrypt(&open(&session.head, session.value.sealed)).await);
}

async fn revocations(fixture: &AuthFixture) {
    let revoked = secret(fixture, "app", json!({})).await;
    let remaining = secret(fixture, "app", json!({})).await;
    let id = revoked["secret"].as_str().unwrap().split('.').nth(1).unwrap();
    fixture.admin.revoke_machine_secret("app", id).await.unwrap();
    fixture.assert_login_rejected("a revoked secret", TestCredential::Nothing, &revoked).await;
    let session = fixture.login(TestCredential::Nothing, &remaining).await;
    assert!(fixture.can_encrypt(&session).await);

    // A new machine that reuses a revoked machine's name inherits none of its permissions.
    fixture.admin.revoke_machine("app").await.unwrap();
    machine(fixture, json!({"name": "app"})).await;
    fixture.assert_rejected("a session of a revoked machine", &session).await;
    fixture
        .assert_login_rejected("a secret of a revoked machine", TestCredential::Nothing, &remaining)
        .await;
    let successor =
        fixture.login(TestCredential::Nothing, &secret(fixture, "app", json!({})).await).await;
    assert!(!fixture.can_encrypt(&successor).await);
}
