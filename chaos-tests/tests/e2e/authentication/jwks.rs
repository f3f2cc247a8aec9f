//! Tests how the leader fetches an issuer's JWKS during key rotation, key removal, outages and
//! request floods.

use std::time::Duration;

use chaos_tests::issuer::{Provider, ProviderFault, Signer};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use serde_json::json;
use tokio::time::{Instant, sleep};
use wire::{Issuer, PutIssuer, Span};

use crate::e2e::authentication::fixture::{AuthFixture, TestCredential, by_jwt, who_am_i};
use crate::e2e::support::{figure, size};

/// Unknown key ids sent per source address. This stays below the failed-login throttle.
const KIDS_PER_ADDRESS: usize = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetched_keys_follow_their_issuer_within_bounds() {
    let mut realm = AuthFixture::start().await;
    // Run the scenarios concurrently with separate issuers, which also checks that a slow issuer
    // does not block the others.
    let ((provider, key), ..) = tokio::join!(
        a_key_is_rotated_and_removed(&realm),
        keys_outlast_an_outage_for_stale_for(&realm),
        a_bad_answer_changes_no_key(&realm),
        a_provider_is_trusted_by_its_ca_only(&realm),
    );
    a_flood_of_unknown_kids_causes_one_fetch_a_minute(&realm).await;

    // Fetched keys are replicated, so a new leader can verify JWTs while the identity provider is
    // down.
    provider.fail(ProviderFault::Dead);
    let leader = realm.cluster.leader().await;
    realm.cluster.terminate(leader);
    realm.cluster.restart(leader).await;
    realm.cluster.await_caught_up().await;
    realm.assert_authenticated(&key.jwt("alice")).await;
}

/// Starts a mock identity provider with one key and registers it as issuer `name`.
async fn register_provider(
    realm: &AuthFixture,
    name: &str,
    adjust: impl FnOnce(PutIssuer) -> PutIssuer,
) -> (Provider, Signer) {
    let provider = Provider::start().await;
    let key = Signer::es256(&provider.url);
    provider.publish(&[&key]);
    let issuer = realm.put_issuer(name, &adjust(provider.issuer())).await;
    assert_eq!((kids(&issuer), error(&issuer)), (vec![key.kid.as_str()], None));
    (provider, key)
}

async fn a_key_is_rotated_and_removed(realm: &AuthFixture) -> (Provider, Signer) {
    let (provider, old) = register_provider(realm, "rotating", |issuer| issuer).await;
    let of_old = old.jwt("alice");
    let session_of_old = realm.login(TestCredential::Nothing, &by_jwt(&of_old)).await;
    realm.assert_authenticated(&of_old).await;
    assert_eq!(provider.fetches(), 1);

    let new = Signer::eddsa(&provider.url);
    provider.publish(&[&old, &new]);
    let session_of_new = realm.login(TestCredential::Nothing, &by_jwt(&new.jwt("alice"))).await;
    realm.assert_authenticated(&new.jwt("alice")).await;
    assert_eq!(provider.fetches(), 2);
    realm.assert_authenticated(&session_of_old).await;

    provider.publish(&[&new]);
    assert_eq!(kids(&realm.admin.refresh_issuer("rotating").await.unwrap()), [&new.kid]);
    realm.assert_rejected("a JWT of a removed key", &of_old).await;
    realm.assert_rejected("a session of a removed key", &session_of_old).await;
    realm.assert_authenticated(&session_of_new).await;
    (provider, new)
}

async fn keys_outlast_an_outage_for_stale_for(realm: &AuthFixture) {
    let stale_for = Span::from_millis(4_000);
    let began = Instant::now();
    let refresh = Some(Span::from_millis(1_000));
    let briefly = |issuer| PutIssuer { refresh, stale_for: Some(stale_for), ..issuer };
    let (provider, key) = register_provider(realm, "stale", briefly).await;
    provider.fail(ProviderFault::Dead);
    let jwt = key.jwt("alice");
    realm.assert_authenticated(&jwt).await;
    await_status(realm, &jwt, 401).await;
    assert!(began.elapsed() >= Duration::from(stale_for), "refused after {:?}", began.elapsed());
    realm.assert_rejected("a JWT of a stale key", &jwt).await;
    assert!(error(&realm.admin.issuer("stale").await.unwrap()).is_some());

    // Once the identity provider recovers, its keys are fetched again without a manual refresh.
    provider.fail(ProviderFault::None);
    await_status(realm, &jwt, 200).await;
}

async fn await_status(realm: &AuthFixture, jwt: &str, status: u16) {
    let give_up = Instant::now() + Duration::from_secs(30);
    loop {
        let client = realm.client(0, TestCredential::Bearer(jwt)).await;
        let answer = client.send(who_am_i()).await.unwrap();
        if answer.status == status {
            return;
        }
        assert!(Instant::now() < give_up, "still {answer:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

async fn a_bad_answer_changes_no_key(realm: &AuthFixture) {
    let elsewhere = &Provider::start().await;
    let faults = [
        ("dead", ProviderFault::Dead),
        ("slow", ProviderFault::Slow),
        ("huge", ProviderFault::Huge),
        ("redirecting", ProviderFault::Redirect(elsewhere.jwks_url())),
    ];
    join_all(faults.map(async |(name, fault)| {
        let (provider, key) = register_provider(realm, name, |issuer| issuer).await;
        provider.publish(&[&Signer::es256(&provider.url)]);
        provider.fail(fault);
        let began = Instant::now();
        let issuer = realm.admin.refresh_issuer(name).await.unwrap();
        let took = began.elapsed();
        figure(&format!("a fetch from a {name} issuer ends after"), format!("{took:.1?}"));
        assert!(took < Duration::from_secs(10), "{name}: {took:?}");
        assert!(error(&issuer).is_some(), "{issuer:?}");
        assert_eq!(kids(&issuer), [&key.kid], "{name}");
        realm.assert_authenticated(&key.jwt("alice")).await;
    }))
    .await;
    assert_eq!(elsewhere.requests().len(), 0, "a redirect was followed");
}

async fn a_provider_is_trusted_by_its_ca_only(realm: &AuthFixture) {
    let (provider, other) = (Provider::start_tls().await, Provider::start_tls().await);
    let key = Signer::es256(&provider.url);
    provider.publish(&[&key]);
    for ca_pem in [None, other.ca_pem.clone()] {
        let issuer = realm.put_issuer("tls", &PutIssuer { ca_pem, ..provider.issuer() }).await;
        assert!(error(&issuer).is_some() && issuer.keys.is_empty(), "{issuer:?}");
    }
    assert_eq!(provider.requests().len(), 0);
    realm.put_issuer("tls", &provider.issuer()).await;
    realm.assert_authenticated(&key.jwt("alice")).await;
}

async fn a_flood_of_unknown_kids_causes_one_fetch_a_minute(realm: &AuthFixture) {
    let (provider, key) = &register_provider(realm, "corp", |issuer| issuer).await;
    let addresses = size("CHAOS_KIDS", 300).div_ceil(KIDS_PER_ADDRESS);
    let span = Duration::from_secs(size("CHAOS_FLOOD_S", 0) as u64);
    let (began, claims) = (Instant::now(), &key.claims("alice", &json!({})));
    let flood = stream::iter(0..addresses).for_each_concurrent(16, async |address| {
        let [done, all] = [address, addresses].map(|count| u32::try_from(count).unwrap());
        tokio::time::sleep_until(began + span * done / all).await;
        let client = realm.client(address % 3, TestCredential::Nothing).await;
        for kid in 0..KIDS_PER_ADDRESS {
            let header = json!({"alg": "ES256", "kid": format!("{address}-{kid}")});
            let stranger = client.with_token(&key.sign(&header, claims)).unwrap();
            realm.assert_unauthenticated(
                "an unknown kid",
                &stranger.send(who_am_i()).await.unwrap(),
            );
        }
        client.with_token(&key.jwt("alice")).unwrap().whoami().await.unwrap();
    });
    flood.await;
    let (took, fetches) = (began.elapsed(), provider.fetches() as u64 - 1);
    figure("unknown kids, all refused", addresses * KIDS_PER_ADDRESS);
    figure(&format!("fetches that they caused in {took:.0?}"), fetches);
    assert!((1..=1 + took.as_secs() / 60).contains(&fetches), "{fetches} in {took:?}");
}

fn kids(issuer: &Issuer) -> Vec<&str> {
    issuer.keys.iter().map(|key| key["kid"].as_str().unwrap()).collect()
}

fn error(issuer: &Issuer) -> Option<&str> {
    issuer.keys_state.as_ref().expect("its keys are fetched").error.as_deref()
}
