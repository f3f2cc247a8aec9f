//! Tests the rate limits on failed authentication and on audit records for denials. Neither may
//! lock out a legitimate caller.

use std::time::Instant;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::issuer::Signer;
use futures_util::{StreamExt, stream};
use serde_json::json;
use wire::Minting;

use crate::e2e::support::audit::{each_entry, eventually};
use crate::e2e::support::callers::{TestCaller, one_node};
use crate::e2e::support::{figure, size};

const FAILURES: u64 = 20;
const DENIALS_PER_SECOND: u64 = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_throttled_address_can_still_use_valid_credentials() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let root = TestCaller::root(&cluster);
    let signer = Signer::es256("https://corp.test");
    root.put_issuer("corp", &signer.issuer()).await.ok();
    root.machine("default", "robot").await;
    let whoami = |caller: &TestCaller| caller.call("GET /v1/auth/self");
    for node in 0..3 {
        let address =
            TestCaller::from_address(&cluster, 10 + u8::try_from(node).unwrap()).await.at(node);
        // Use a real token id with a wrong secret. The failures must not lock out the real token.
        let wrong = address.with_token(&format!("sr.{}.{}", root.id(), "A".repeat(43)));
        let started = Instant::now();
        let failures = exhaust(&wrong).await;
        let refilled = started.elapsed().as_secs() + 1;
        assert!((FAILURES..=FAILURES + refilled).contains(&failures), "429 after {failures}");

        whoami(&address).await.assert_code("unauthenticated");
        whoami(&address.with_token(&cluster.token)).await.ok();
        for _ in 0..size("CHAOS_ROUNDS", 3) {
            // A rate-limited address must still be able to use new, valid credentials. Create them
            // through another node, so that they may not have been replicated to the node under
            // test yet.
            let maker = root.at((node + 1) % 3);
            exhaust(&wrong).await;
            whoami(&address.with_token_from(&maker.mint("default", &[]).await.ok())).await.ok();
            exhaust(&wrong).await;
            let secret = maker.secret("default", "robot").await.ok();
            let session =
                address.login(json!({"method": "machine", "secret": secret["secret"]})).await;
            whoami(&address.with_token_from(&session.ok())).await.ok();
            exhaust(&wrong).await;
            whoami(&address.with_bearer(&signer.jwt("ann"), "")).await.ok();
        }
        let neighbour = TestCaller::from_address(&cluster, 20).await.at(node);
        whoami(&neighbour.with_bearer("sr.unknown", "")).await.assert_code("unauthenticated");
        eventually("the throttle expires", async || {
            whoami(&wrong).await.code() == "unauthenticated"
        })
        .await;
    }

    let address = TestCaller::from_address(&cluster, 30).await;
    let login = || address.login(json!({"method": "machine", "secret": "srm.0.wrong"}));
    let responses: Vec<_> =
        stream::iter(0..3 * FAILURES).map(|_| login()).buffered(4).collect().await;
    responses[0].assert_code("unauthenticated");
    assert!(responses.iter().any(|it| it.code() == "rate_limited"), "logins fail without a limit");
}

/// Sends a bad credential until it is throttled, and returns the number of 401 responses before
/// that.
async fn exhaust(wrong: &TestCaller) -> u64 {
    for failures in 0..10 * FAILURES {
        let response = wrong.call("GET /v1/auth/self").await;
        if response.code() != "unauthenticated" {
            assert!(
                response.assert_code("rate_limited").header("retry-after").parse::<u32>().unwrap()
                    >= 1
            );
            return failures;
        }
    }
    panic!("failures have no limit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_denials_stays_403_and_is_counted() {
    let cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    root.namespace("default").await;
    let officer = root.token("default", &["officer"]).await;
    let quiet = root.token("default", &[]).await;
    let denials = size("CHAOS_DENIALS", 2000) as u64;
    let started = Instant::now();
    let request =
        stream::iter(0..denials).map(|_| officer.encrypt("default", "k")).buffer_unordered(64);
    let with_receipt = request.fold(0, async |count, response| {
        count + u64::from(response.assert_code("forbidden").response.head().leaf.is_some())
    });
    let with_receipt = with_receipt.await;
    officer.call("POST /v1/keys/k/rotate").await.ok();
    assert_eq!(
        root.audit_record(&quiet.encrypt("default", "k").await).await.principal,
        quiet.principal
    );
    let seconds = started.elapsed().as_secs() + 2;

    // The audit log records denied requests one by one up to a rate limit, and then only in
    // summaries. Returns the number of individual records, of summaries, and of denials that the
    // summaries count.
    let recorded = async || {
        let mut single = 0;
        let mut counting = 0;
        let mut counted = 0;
        each_entry(&cluster.client(), |entry| {
            if entry.principal == officer.principal && entry.outcome != "done" {
                match entry.details.get("count") {
                    Some(count) => {
                        counting += 1;
                        counted += count.parse::<u64>().unwrap();
                    }
                    None => single += 1,
                }
            }
        })
        .await;
        (single, counting, counted)
    };
    eventually("every denial is in the log", async || {
        let (single, _, counted) = recorded().await;
        single + counted >= denials
    })
    .await;
    let (single, counting, counted) = recorded().await;
    figure("denials, in seconds", format!("{denials}, {:.1}", started.elapsed().as_secs_f64()));
    figure("denials with a leaf of their own", single);
    figure("leaves that count the others", counting);
    assert_eq!((single + counted, single), (denials, with_receipt));
    assert!(
        (DENIALS_PER_SECOND..=DENIALS_PER_SECOND * seconds).contains(&single),
        "{single} in {seconds} s"
    );
    assert!((1..=seconds).contains(&counting), "{counting} in {seconds} s");
}
