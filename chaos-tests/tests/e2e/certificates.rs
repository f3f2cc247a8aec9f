//! Tests CAs under faults, and runs the tests in `chaos-tests/certificates`, which use real clients.

use std::fs;
use std::io::{Read, Write};
use std::process::Command;

use chaos_tests::acme::Account;
use chaos_tests::dev_cluster::released::{Release, ReleaseOptions};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, PeerNetwork, binary, reserve_address};
use chaos_tests::joining_node::output_text;
use chaos_tests::proxy::Link;
use client::{Client, Request};
use wire::{
    CertificateUsage, CreateAcmeBinding, CreateCa, PutProfile, RevokeIssued, SignCsr, Span,
};

use crate::e2e::operations::released::await_newest_format;
use crate::e2e::operations::restore::side_effects::{new_recipient, restore};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::pytest::python_tests;

python_tests! {
    "STRONGROOM_CERTIFICATES_PYTHON", "certificates";
    python_finds_certificates_and_lists_valid: "test_authority.py", 1;
    python_speaks_acme: "test_acme.py", 3;
    python_runs_real_programs: "test_programs.py", 3;
    python_follows_renewal_information: "test_renewal.py", 1;
    python_checks_states_and_restores: "test_states.py", 1;
    real_verifiers_agree_on_chains: "test_verifiers.py", 1;
    recipes_survive_the_events_of_a_ca: "test_events.py", 1;
    certbot_obtains_renews_and_revokes:
        "test_programs.py::test_a_client_obtains_renews_and_revokes_while_leaders_are_killed[certbot]", 3;
}

const DNS_NAME: &str = "www.example";

/// Creates the CA `a`, and returns the serial number of a certificate from it.
async fn issue(client: &Client) -> String {
    client
        .create_ca(&CreateCa { name: "a".into(), subject: "CN=A".into(), ..CreateCa::default() })
        .await
        .unwrap();
    let caller: wire::Caller = client.call(Request::get("/v1/auth/self")).await.unwrap().value;
    let profile = PutProfile {
        requesters: vec![caller.principal],
        dns_names: vec!["*.example".into()],
        usages: vec![CertificateUsage::Server],
        max_ttl: Span(3_600_000),
        ..PutProfile::default()
    };
    client.put_profile("a", "web", &profile).await.unwrap();
    let csr = signing_request().pem().unwrap();
    client.issue_certificate("a", "web", &SignCsr { csr, ttl: None }).await.unwrap().serial
}

fn signing_request() -> rcgen::CertificateSigningRequest {
    let mut params = rcgen::CertificateParams::new([DNS_NAME.into()]).unwrap();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.serialize_request(&rcgen::KeyPair::generate().unwrap()).unwrap()
}

async fn revoke(client: &Client, serial: &str) {
    client
        .revoke_issued(
            "a",
            &RevokeIssued { serial: Some(serial.into()), ..RevokeIssued::default() },
        )
        .await
        .unwrap();
}

/// Returns the list in hexadecimal, or the response's status.
async fn fetch_list(client: &Client) -> Result<String, u16> {
    let response = client.send(Request::get("/v1/cas/a/crl")).await.unwrap();
    if response.status == 200 {
        Ok(hex::encode(&response.body))
    } else {
        Err(response.status.as_u16())
    }
}

fn list_number(list: &str) -> u64 {
    // The extension's id and the headers of a number with six bytes.
    let (_, number) = list.split_once("0603551d1404080206").unwrap();
    u64::from_str_radix(&number[..12], 16).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partitioned_leader_serves_no_outdated_list() {
    let cluster = DevCluster::start(&ClusterOptions {
        network: PeerNetwork::Proxied,
        ..ClusterOptions::three_nodes()
    })
    .await;
    let serial = issue(&cluster.client()).await;
    let old = cluster.leader().await;
    assert!(!fetch_list(&cluster.direct(old)).await.unwrap().contains(&serial));
    let proxy = cluster.proxy.as_ref().unwrap();
    proxy.partition(&[old], Link::BLACK_HOLE);
    let others = [(old + 1) % 3, (old + 2) % 3];
    revoke(&cluster.direct(cluster.leader_among(&others).await), &serial).await;
    assert_eq!(fetch_list(&cluster.direct(old)).await, Err(503));
    for node in others {
        assert!(fetch_list(&cluster.direct(node)).await.unwrap().contains(&serial));
    }
    proxy.heal();
    cluster.await_serving(old).await;
    assert!(fetch_list(&cluster.direct(old)).await.unwrap().contains(&serial));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_survives_a_restore_and_is_served_without_tls() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let address = reserve_address();
    cluster.reconfigure(0, |config| format!("{config}\n[crl]\nlisten = \"{address}\"\n")).await;
    let serial = issue(&cluster.client()).await;
    fetch_list(&cluster.client()).await.unwrap();
    run_cli(&cluster, &format!("backup --recipient {} --out backup", new_recipient(&cluster)), 0);
    revoke(&cluster.client(), &serial).await;
    let before = fetch_list(&cluster.client()).await.unwrap();
    run_cli(
        &cluster,
        &format!("backup tombstones --operator-key {} --out list", cluster.operator_key.display()),
        0,
    );

    restore(&mut cluster, "--tombstones list").await;
    let after = fetch_list(&cluster.client()).await.unwrap();
    assert!(after.contains(&serial) && list_number(&after) > list_number(&before));
    let get = |path: &str| {
        let mut stream = std::net::TcpStream::connect(address).unwrap();
        let mut response = Vec::new();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: crl\r\n\r\n").unwrap();
        stream.read_to_end(&mut response).unwrap();
        response
    };
    assert!(hex::encode(get("/v1/cas/a/versions/1/crl")).contains(&serial));
    assert!(get("/v1/cas").starts_with(b"HTTP/1.1 404"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acme_account_orders_again_once_it_is_resumed() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.client();
    issue(&client).await;
    let binding = CreateAcmeBinding { name: "shop".into(), dns_names: vec![DNS_NAME.into()] };
    let binding = client.create_acme_binding("a", "web", &binding).await.unwrap();
    let account = Account::register(&client, binding).await.unwrap();
    run_cli(&cluster, &format!("backup --recipient {} --out backup", new_recipient(&cluster)), 0);
    let csr = signing_request();

    restore(&mut cluster, "--suspend-credentials").await;
    assert!(account.order(&cluster.client(), DNS_NAME, csr.der()).await.is_err());
    run_cli(&cluster, "credential resume shop", 0);
    account.order(&cluster.client(), DNS_NAME, csr.der()).await.unwrap();

    assert!(
        restore(&mut cluster, "").await.contains("dropped ACME bindings and their accounts: 1")
    );
    assert!(account.order(&cluster.client(), DNS_NAME, csr.der()).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_lists_and_acme_accounts_survive_an_upgrade() {
    let released = Release::NEWEST.program();
    let mut cluster = DevCluster::start_release(&ReleaseOptions::new(&released)).await;
    let client = cluster.direct(0);
    let revoked = issue(&client).await;
    revoke(&client, &revoked).await;
    let binding = CreateAcmeBinding { name: "shop".into(), dns_names: vec![DNS_NAME.into()] };
    let binding = client.create_acme_binding("a", "web", &binding).await.unwrap();
    let account = Account::register(&client, binding).await.unwrap();
    let csr = signing_request();
    let old = account.order(&client, DNS_NAME, csr.der()).await.unwrap();
    let old_list = fetch_list(&client).await.unwrap();

    cluster.set_program(&binary());
    for node in 0..cluster.nodes.len() {
        cluster.terminate(node);
        cluster.restart(node).await;
    }
    await_newest_format(&cluster).await;
    cluster.await_caught_up().await;
    let client = cluster.direct(0);
    assert_eq!(fetch_list(&client).await.unwrap(), old_list, "the encoding must not change");
    let renewed = account.order(&client, DNS_NAME, csr.der()).await.unwrap();
    let revocation = RevokeIssued { certificate: Some(old.clone()), ..RevokeIssued::default() };
    client.revoke_issued("a", &revocation).await.unwrap();
    let new_list = fetch_list(&client).await.unwrap();
    assert!(new_list.contains(&revoked));

    let folder = cluster.data();
    let root = client.certificate_authority("a").await.unwrap().certificate.unwrap();
    fs::write(folder.join("root"), root).unwrap();
    for (certificate, list, expected) in [
        (&old, &old_list, "leaf: OK"),
        (&old, &new_list, "certificate revoked"),
        (&renewed, &new_list, "leaf: OK"),
    ] {
        fs::write(folder.join("leaf"), certificate).unwrap();
        fs::write(folder.join("list"), hex::decode(list).unwrap()).unwrap();
        let arguments = "verify -crl_check -CRLfile list -CAfile root leaf".split(' ');
        let output = Command::new("openssl").args(arguments).current_dir(&folder).output().unwrap();
        let printed = output_text(&output);
        assert!(printed.contains(expected), "{printed}");
    }
}
