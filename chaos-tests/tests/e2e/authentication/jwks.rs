//! Tests how the leader fetches an issuer's JWKS during key rotation, key removal, outages and
//! request floods.

use std::time::Duration;

use chaos_tests::issuer::{Provider, ProviderFault, Signer};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use serde_json::json;
use tokio::time::{Instant, sleep};
use wire::{Issuer, PutIssuer, Span};

use crate::e2e::authentication::fixture::{AuthFixture, TestCredential, jwt_login, who_am_i};
use crate::e2e::support::{figure, size};

/// How many JWTs with an unknown `kid` the test sends from each IP address. This stays below the
/// per-address rate limit on failed logins.
const KIDS_PER_ADDRESS: usize = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetched_keys_follow_their_issuer_within_bounds() {
    let mut fixture = AuthFixture::start().await;
    // Run the scenarios concurrently with separate issuers, which also checks that a slow issuer
    // does not block the others.
    let ((provider, key), ..) = tokio::join!(
        a_key_is_rotated_and_removed(&fixture),
        keys_survive_an_outage_until_stale(&fixture),
        a_bad_response_changes_no_key(&fixture),
        a_provider_is_trusted_by_its_ca_only(&fixture),
    );
    a_flood_of_unknown_kids_causes_one_fetch_a_minute(&fixture).await;

    // Fetched keys are replicated, so a new leader can verify JWTs while the identity provider is
    // down.
    provider.fail(ProviderFault::Dead);
    let leader = fixture.cluster.leader().await;
    fixture.cluster.terminate(leader);
    fixture.cluster.restart(leader).await;
    fixture.cluster.await_caught_up().await;
    fixture.assert_authenticated(&key.jwt("alice")).await;
}

/// Starts a mock identity provider with one key and registers it as issuer `name`.
async fn register_provider(
    fixture: &AuthFixture,
    name: &str,
    adjust: impl FnOnce(PutIssuer) -> PutIssuer,
) -> (Provider, Signer) {
    let provider = Provider::start().await;
    let key = Signer::es256(&provider.url);
    provider.publish(&[&key]);
    let issuer = fixture.put_issuer(name, &adjust(provider.issuer())).await;
    assert_eq!((kids(&issuer), error(&issuer)), (vec![key.kid.as_str()], None));
    (provider, key)
}

async fn a_key_is_rotated_and_removed(fixture: &AuthFixture) -> (Provider, Signer) {
    let (provider, old) = register_provider(fixture, "rotating", |issuer| issuer).await;
    let old_jwt = old.jwt("alice");
    let old_session = fixture.login(TestCredential::Nothing, &jwt_login(&old_jwt)).await;
    fixture.assert_authenticated(&old_jwt).await;
    assert_eq!(provider.fetches(), 1);

    let new = Signer::eddsa(&provider.url);
    provider.publish(&[&old, &new]);
    let new_session = fixture.login(TestCredential::Nothing, &jwt_login(&new.jwt("alice"))).await;
    fixture.assert_authenticated(&new.jwt("alice")).await;
    assert_eq!(provider.fetches(), 2);
    fixture.assert_authenticated(&old_session).await;

    provider.publish(&[&new]);
    assert_eq!(kids(&fixture.admin.refresh_issuer("rotating").await.unwrap()), [&new.kid]);
    fixture.assert_rejected("a JWT of a removed key", &old_jwt).await;
    fixture.assert_rejected("a session of a removed key", &old_session).await;
    fixture.assert_authenticated(&new_session).await;
    (provider, new)
}

async fn keys_survive_an_outage_until_stale(fixture: &AuthFixture) {
    let stale_for = Span::from_millis(4_000);
    let started = Instant::now();
    let refresh = Some(Span::from_millis(1_000));
    let briefly = |issuer| PutIssuer { refresh, stale_for: Some(stale_for), ..issuer };
    let (provider, key) = register_provider(fixture, "stale", briefly).await;
    provider.fail(ProviderFault::Dead);
    let jwt = key.jwt("alice");
    fixture.assert_authenticated(&jwt).await;
    await_status(fixture, &jwt, 401).await;
    assert!(
        started.elapsed() >= Duration::from(stale_for),
        "refused after {:?}",
        started.elapsed()
    );
    fixture.assert_rejected("a JWT of a stale key", &jwt).await;
    assert!(error(&fixture.admin.issuer("stale").await.unwrap()).is_some());

    // Once the identity provider recovers, its keys are fetched again without a manual refresh.
    provider.fail(ProviderFault::None);
    await_status(fixture, &jwt, 200).await;
}

async fn await_status(fixture: &AuthFixture, jwt: &str, status: u16) {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let client = fixture.client(0, TestCredential::Bearer(jwt)).await;
        let response = client.send(who_am_i()).await.unwrap();
        if response.status == status {
            return;
        }
        assert!(Instant::now() < deadline, "still {response:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

async fn a_bad_response_changes_no_key(fixture: &AuthFixture) {
    let elsewhere = &Provider::start().await;
    let faults = [
        ("dead", ProviderFault::Dead),
        ("slow", ProviderFault::Slow),
        ("huge", ProviderFault::Huge),
        ("redirecting", ProviderFault::Redirect(elsewhere.jwks_url())),
    ];
    join_all(faults.map(async |(name, fault)| {
        let (provider, key) = register_provider(fixture, name, |issuer| issuer).await;
        provider.publish(&[&Signer::es256(&provider.url)]);
        provider.fail(fault);
        let started = Instant::now();
        let issuer = fixture.admin.refresh_issuer(name).await.unwrap();
        let elapsed = started.elapsed();
        figure(&format!("a fetch from a {name} issuer ends after"), format!("{elapsed:.1?}"));
        assert!(elapsed < Duration::from_secs(10), "{name}: {elapsed:?}");
        assert!(error(&issuer).is_some(), "{issuer:?}");
        assert_eq!(kids(&issuer), [&key.kid], "{name}");
        fixture.assert_authenticated(&key.jwt("alice")).await;
    }))
    .await;
    assert_eq!(elsewhere.requests().len(), 0, "a redirect was followed");
}

async fn a_provider_is_trusted_by_its_ca_only(fixture: &AuthFixture) {
    let provider = Provider::start_tls().await;
    let other = Provider::start_tls().await;
    let key = Signer::es256(&provider.url);
    provider.publish(&[&key]);
    for ca_pem in [None, other.ca_pem.clone()] {
        let issuer = fixture.put_issuer("tls", &PutIssuer { ca_pem, ..provider.issuer() }).await;
        assert!(error(&issuer).is_some() && issuer.keys.is_empty(), "{issuer:?}");
    }
    assert_eq!(provider.requests().len(), 0);
    fixture.put_issuer("tls", &provider.issuer()).await;
    fixture.assert_authenticated(&key.jwt("alice")).await;
}

async fn a_flood_of_unknown_kids_causes_one_fetch_a_minute(fixture: &AuthFixture) {
    let (provider, key) = &register_provider(fixture, "corp", |issuer| issuer).await;
    let addresses = size("CHAOS_KIDS", 300).div_ceil(KIDS_PER_ADDRESS);
    let span = Duration::from_secs(size("CHAOS_FLOOD_S", 0) as u64);
    let started = Instant::now();
    let claims = &key.claims("alice", &json!({}));
    let flood = stream::iter(0..addresses).for_each_concurrent(16, async |address| {
        let [done, all] = [address, addresses].map(|count| u32::try_from(count).unwrap());
        tokio::time::sleep_until(started + span * done / all).await;
        let client = fixture.client(address % 3, TestCredential::Nothing).await;
        for kid in 0..KIDS_PER_ADDRESS {
            let header = json!({"alg": "ES256", "kid": format!("{address}-{kid}")});
            let unauthenticated = client.with_token(&key.sign(&header, claims)).unwrap();
            fixture.assert_unauthenticated(
                "an unknown kid",
                &unauthenticated.send(who_am_i()).await.unwrap(),
            );
        }
        client.with_token(&key.jwt("alice")).unwrap().whoami().await.unwrap();
    });
    flood.await;
    let elapsed = started.elapsed();
    let fetches = provider.fetches() as u64 - 1;
    figure("unknown kids, all refused", addresses * KIDS_PER_ADDRESS);
    figure(&format!("fetches that they caused in {elapsed:.0?}"), fetches);
    assert!((1..=1 + elapsed.as_secs() / 60).contains(&fetches), "{fetches} in {elapsed:?}");
}

fn kids(issuer: &Issuer) -> Vec<&str> {
    issuer.keys.iter().map(|key| key["kid"].as_str().unwrap()).collect()
}

fn error(issuer: &Issuer) -> Option<&str> {
    issuer.keys_state.as_ref().expect("its keys are fetched").error.as_deref()
}
