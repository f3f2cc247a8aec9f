//! Tests that one compromised member can neither disrupt the cluster nor use stored data as
//! credentials.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::joining_node::output_text;
use client::{Client, Repeat, Request};
use http::Method;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};
use transport::Channel;
use wire::{Code, CreateKey};

use crate::e2e::operations::join::join_token;
use crate::e2e::support::faulty_member::{FaultyMember, forwarded, introduction};
use crate::e2e::support::{figure, long_wait, size, trim_zeros, until, until_status};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const FAULTY: usize = 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_faulty_member_cannot_stop_the_cluster() {
    let mut cluster =
        DevCluster::start(&ClusterOptions { hsm: Hsm::Embedded, ..ClusterOptions::three_nodes() })
            .await;
    let faulty = FaultyMember::impersonate(&cluster, FAULTY).await;
    cluster.make_leader(0).await;
    assert_writable(&cluster, "treasure").await;
    stored_values_are_not_credentials(&cluster, &faulty).await;
    votes_depose_no_leader(&cluster, &faulty).await;
    a_false_rollback_claim_stops_no_node(&mut cluster, &faulty).await;
    a_removed_member_stays_out(&mut cluster, &faulty).await;
}

async fn assert_writable(cluster: &DevCluster, name: &str) {
    let create = CreateKey { name: name.into(), ..CreateKey::default() };
    cluster
        .client()
        .with_deadline(WAIT_TIMEOUT)
        .create_key(&create)
        .await
        .expect("the cluster takes a change");
}

async fn stored_values_are_not_credentials(cluster: &DevCluster, faulty: &FaultyMember) {
    let show = |credential| forwarded("show_key", &credential, &json!({"name": "treasure"}));
    let output = faulty
        .send_for_text(0, Channel::Forward, show(json!({"Bearer": cluster.token.as_bytes()})))
        .await;
    assert!(output.contains("treasure"), "with the text of a token it is served: {output}");
    let join_secret = join_token(cluster, &["--name", "n9"]).await;
    let unknown = faulty.send_for_text(0, Channel::Join, faulty.join_request("sj.unknown")).await;
    assert_ne!(
        faulty.send_for_text(0, Channel::Join, faulty.join_request(&join_secret)).await,
        unknown
    );

    // No value that a member stores may work as a credential. Take the values to try from the raw
    // Raft log, which all replicated data passes through, so that fields added in future are tested
    // too.
    let once =
        Request::new(Method::POST, "/v1/keys/treasure/rotate", Repeat::WithKey("once".into()));
    cluster.client().send(once).await.expect("it is rotated");
    let log = log_tail(cluster);
    let digests = [&cluster.token, &join_secret].map(|text| Sha256::digest(text).to_vec());
    let has = |value: &[u8]| log.windows(value.len()).any(|window| window == value);
    assert!(has(&digests[1]) && has(b"once"), "the log excerpt must contain the known values");
    let stored = digests.iter().map(Vec::as_slice).chain([&b"once"[..]]).chain(log.windows(32));
    let mut presented = 0;
    for value in stored {
        let hex = hex::encode(value);
        for credential in
            [json!({"Bearer": value}), json!({"Bearer": hex.as_bytes()}), json!({"Digest": value})]
        {
            let response = faulty.send_for_text(0, Channel::Forward, show(credential)).await;
            assert!(
                response.contains("Unauthenticated") || response.contains("NotServed"),
                "{hex}: {response}"
            );
        }
        // Release 0.1 forwarded requests under this prefix, with a token's hash as the credential.
        let response = faulty.send_for_text(0, Channel::Forward, [&[1], value].concat()).await;
        assert!(response.contains("an unknown kind of message"), "{hex}: {response}");
        let secret = join_secret.split('.').nth(2).expect("a join token has one");
        for token in [hex.clone(), join_secret.replace(secret, &hex)] {
            assert_eq!(
                faulty.send_for_text(0, Channel::Join, faulty.join_request(&token)).await,
                unknown,
                "{hex}"
            );
        }
        presented += 1;
    }
    for digest in digests {
        let client = Client::builder([cluster.nodes[1].address.clone()]).ca_file(&cluster.ca);
        let client = client.unwrap().token(hex::encode(digest)).build().unwrap();
        assert_eq!(client.key("treasure").await.unwrap_err().code(), Some(Code::Unauthenticated));
    }
    figure("stored values presented as credentials, all refused", presented);
}

fn log_tail(cluster: &DevCluster) -> Vec<u8> {
    let files = fs::read_dir(cluster.nodes[0].data_dir.join("replica/log")).unwrap().flatten();
    let written = files.map(|file| {
        let mut bytes = fs::read(file.path()).unwrap_or_default();
        trim_zeros(&mut bytes);
        bytes
    });
    let mut log = written.max_by_key(Vec::len).expect("there is a log");
    log.split_off(log.len().saturating_sub(size("CHAOS_LOG_BYTES", 2000)))
}

async fn votes_depose_no_leader(cluster: &DevCluster, faulty: &FaultyMember) {
    let term = cluster.status().await.term;
    for node in [0, 1] {
        let response = faulty.send_for_text(node, Channel::Raft, faulty.vote(u64::MAX)).await;
        assert!(response.contains("more than 2^32 above"), "{response}");
        let log = cluster.nodes[node].config.with_file_name("server.log");
        let is_named = || fs::read_to_string(&log).unwrap().contains(&format!("term {}", u64::MAX));
        until("the term is named in the log", WAIT_TIMEOUT, is_named).await;
        faulty.send(node, Channel::Raft, faulty.vote(term + 100)).await.expect("the node responds");
    }
    assert_writable(cluster, "after-votes").await;
    assert!(cluster.status().await.term < term + 100, "a vote was given under the leader's lease");
}

async fn a_false_rollback_claim_stops_no_node(cluster: &mut DevCluster, faulty: &FaultyMember) {
    faulty.send(1, Channel::Raft, faulty.claim_past_vote(1000)).await.expect("the node responds");
    cluster.direct(1).with_deadline(WAIT_TIMEOUT).health().await.expect("the process runs");
    let is_over = |status: &wire::ClusterStatus| status.term > 1000 && status.survives.nodes == 1;
    until_status(cluster, "the fenced node resyncs", WAIT_TIMEOUT, is_over).await;

    // The compromised member again falsely tells node 1 that it has lost data, which makes node 1
    // withdraw from Raft until it has resynced. This time that member's server is down, so there is
    // no quorum to resync from and an operator must intervene.
    cluster.make_leader(0).await;
    cluster.kill(FAULTY);
    cluster.await_exit(FAULTY).await;
    faulty.send(1, Channel::Raft, faulty.claim_past_vote(2000)).await.expect("the node responds");
    let named = format!(
        "{} (id {}) reports that this node has lost",
        cluster.nodes[FAULTY].name, faulty.id
    );
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let status = output_text(&cluster.run_cli(&["status"]).await);
        if status.contains(&named) {
            break;
        }
        assert!(Instant::now() < deadline, "{status}");
    }
    let config = cluster.nodes[1].config.to_string_lossy().into_owned();
    let ended = output_text(&cluster.run_cli(&["end-doubt", "--config", &config]).await);
    assert!(ended.contains("votes again"), "{ended}");
    assert_writable(cluster, "after-reminders").await;
    assert!(cluster.status().await.term > 2000, "the term must exceed the claimed vote");
}

async fn a_removed_member_stays_out(cluster: &mut DevCluster, faulty: &FaultyMember) {
    let removed = cluster.run_cli(&["cluster", "remove", "n3", "--force", "--yes"]).await;
    assert!(removed.status.success(), "{}", output_text(&removed));
    cluster.await_caught_up().await;
    // This node was down when it was removed from the cluster, so after a restart it must learn of
    // its removal from its former peers.
    cluster.nodes[FAULTY].arguments = vec!["--sysexits"];
    let started = Instant::now();
    cluster.respawn(FAULTY).await;
    let term = cluster.status().await.term;
    let mut sent = 0;
    while cluster.is_running(FAULTY) {
        for (copies, node) in [(1500, 0), (1, 0), (1, 1)] {
            let response = faulty
                .send_for_text(node, Channel::Join, introduction(cluster, FAULTY, copies))
                .await;
            // Connection errors are also acceptable, because a non-member's connection is closed
            // after ten seconds.
            let expected = [if copies == 1 { "was removed" } else { "at most 128" }, "connection"];
            assert!(expected.iter().any(|text| response.contains(text)), "{copies}: {response}");
            assert!(
                faulty.send(node, Channel::Raft, faulty.vote(1)).await.is_err(),
                "the removed member was accepted"
            );
            sent += 1;
        }
        assert!(started.elapsed() < WAIT_TIMEOUT * 2, "the removed node did not exit");
        sleep(Duration::from_millis(10)).await;
    }
    assert!(started.elapsed() > long_wait(10));
    assert_eq!(cluster.nodes[FAULTY].exit_code(), Some(69));
    assert!(
        cluster
            .await_self_exit(FAULTY, WAIT_TIMEOUT)
            .await
            .contains("was removed from its cluster")
    );
    assert_eq!(cluster.status().await.term, term, "a leader was deposed");
    figure("introductions of a removed member, without an election", sent);
}
