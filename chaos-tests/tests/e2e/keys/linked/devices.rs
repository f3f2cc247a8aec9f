//! Tests signing tokens that need the PIN for each signature, and simulations of vendors' devices
//! (`crypto/hsm/tests/quirks/signing_devices.h`).

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{DevCluster, SigningToken};
use futures_util::future::join_all;
use serde_json::json;
use tokio::time::sleep;
use wire::Code;

use super::simulation::{REOPEN_WAIT, Simulation};
use super::{
    P256, await_signing_problem, link, link_command, run, sign, start_sharing, token_with,
};
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::REQUEST_TIMEOUT;
use crate::e2e::support::keys::{HELLO, post};

const PIN_INCORRECT: u64 = 0xa0;
const USER_TYPE_INVALID: u64 = 0x103;

/// Adds a key with `CKA_ALWAYS_AUTHENTICATE`.
fn generate_with_pin(token: &SigningToken, kind: &str, label: &str) {
    let options = "--keypairgen --usage-sign --always-auth --key-type".split(' ');
    let name = ["--label", label, "--id", &hex::encode(label)];
    run(token.pkcs11_tool().args(options).arg(kind).args(name));
}

/// Sends concurrent requests that are not retried, and returns how many succeeded. Signatures that
/// need the PIN run one after another, and each hashes the PIN with Argon2, so the last waits long.
async fn sign_at_once(cluster: &DevCluster, keys: &[&str]) -> usize {
    let client = cluster.client_with(REQUEST_TIMEOUT).pinned(cluster.leader().await);
    join_all(keys.iter().map(|key| sign(&client, key))).await.iter().flatten().count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn softhsm_gets_the_pin_for_each_signature() {
    let token = token_with(&[(P256, "plain")]);
    generate_with_pin(&token, P256, "ec");
    generate_with_pin(&token, "rsa:2048", "rsa");
    let cluster = start_sharing(&token, 1).await;
    let keys = ["plain", "ec", "rsa"];
    for key in keys {
        link(&cluster, key);
    }
    assert_eq!(sign_at_once(&cluster, &keys.repeat(4)).await, 12);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pin_that_a_signature_finds_wrong_is_never_tried_again() {
    let token = token_with(&[]);
    generate_with_pin(&token, P256, "code");
    generate_with_pin(&token, P256, "other");
    let (mut cluster, device) = Simulation::start(&token, 3, "").await;
    link(&cluster, "code");
    link(&cluster, "other");

    device.set_quirks("pin-changed");
    let keys = ["code", "other"].repeat(4);
    assert_eq!(sign_at_once(&cluster, &keys).await, 0);
    await_signing_problem(&cluster, "other", Some("PIN")).await;
    let rejected_on = cluster.leader().await;
    cluster.make_leader((rejected_on + 1) % 3).await;
    assert_eq!(sign_at_once(&cluster, &keys).await, 0);
    cluster.kill(rejected_on);
    cluster.restart(rejected_on).await;
    sleep(REOPEN_WAIT).await;
    assert_eq!(sign_at_once(&cluster, &keys).await, 0);
    assert_eq!(device.logins(PIN_INCORRECT), 1);

    device.set_quirks("");
    let config = cluster.nodes[rejected_on].config.display();
    run_cli(&cluster, &format!("hsm retry-pin --config {config}"), 0);
    for node in 0..3 {
        cluster.await_signing_token(node, true).await;
    }
    assert_eq!(sign_at_once(&cluster, &keys).await, keys.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn yubikey_signs_directly_after_each_login() {
    let token = token_with(&[(P256, "code"), ("rsa:2048", "rsa")]);
    let (cluster, _device) = Simulation::start(&token, 1, "yubikey sign-time=50").await;
    link(&cluster, "code");
    link(&cluster, "rsa");
    assert_eq!(sign_at_once(&cluster, &["code", "rsa"].repeat(4)).await, 8);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cloudhsm_signs_without_read_only_sessions() {
    let token = token_with(&[(P256, "code")]);
    let (cluster, _device) = Simulation::start(&token, 1, "cloudhsm").await;
    link(&cluster, "code");
    assert_eq!(sign_at_once(&cluster, &["code"]).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn yubihsm_2_signs_one_at_a_time_and_is_seldom_listed() {
    let token = token_with(&[(P256, "code")]);
    let (cluster, device) = Simulation::start(&token, 1, "yubihsm").await;
    link(&cluster, "code");
    let before = device.commands();
    sleep(Duration::from_secs(5)).await;
    assert!(device.commands() <= before + 1, "an idle node must not fill the device's log");

    // The fourth signature is ready only after the deadline of three seconds.
    device.set_quirks("yubihsm sign-time=900");
    assert_eq!(sign_at_once(&cluster, &["code"; 4]).await, 4);
    assert_eq!(device.logins(0), 1, "the helper must not be replaced");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nethsm_gets_a_login_for_each_session_and_a_wrong_pin_once() {
    let token = token_with(&[(P256, "code")]);
    let (mut cluster, device) = Simulation::start(&token, 1, "nethsm sign-time=50").await;
    link(&cluster, "code");
    assert_eq!(sign_at_once(&cluster, &["code"; 8]).await, 8);

    // A locked device gives the code of a wrong PIN, but the node must recover by itself.
    device.set_quirks("nethsm locked");
    cluster.restart_with_sections(|_| String::new()).await;
    eventually("the node retries", async || device.logins(USER_TYPE_INVALID) > 1).await;
    device.set_quirks("nethsm");
    cluster.await_signing_token(0, true).await;

    let before = device.logins(USER_TYPE_INVALID);
    fs::write(token.pin_file(&cluster.nodes[0].name), "0000000000").unwrap();
    cluster.restart_with_sections(|_| String::new()).await;
    await_signing_problem(&cluster, "code", Some("the PIN is wrong")).await;
    sleep(REOPEN_WAIT).await;
    assert_eq!(device.logins(USER_TYPE_INVALID), before + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn google_cloud_kms_links_keys_for_sha_512_and_new_keys() {
    let token = token_with(&[("rsa:2048", "code")]);
    let (cluster, _device) = Simulation::start(&token, 1, "kmsp11").await;
    link(&cluster, "code");
    token.generate("rsa:2048", "next", "02").unwrap();
    run_cli(&cluster, &format!("{} --new-version", link_command("code", "next")), 0);

    let client = cluster.client();
    let refused = Some(Code::UnsupportedForKey);
    for padding in ["pkcs1", "pss"] {
        for (hash, expected) in [("sha512", None), ("sha256", refused)] {
            for version in [1, 2] {
                let scheme = format!("rsa-{padding}-{hash}");
                let body = json!({"message": HELLO, "scheme": scheme, "version": version});
                assert_eq!(post(&client, "code/sign", body).await.err(), expected, "{scheme}");
            }
        }
    }
}
