//! Tests audit log export and verification, including by independent verifiers, and the repair of a
//! node's copy.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::time::Instant;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Node};
use chaos_tests::requirements::tool;
use client::Request;
use http::Method;
use serde_json::{Value, json};

use crate::e2e::support::audit::{
    change, encrypt, eventually, first_warning, run_cli, small_segments, start_with_encrypts,
};

const FIRST_FILE: &str = "0000000000000000.leaves";

/// Asserts that all three nodes of a restored or recovered cluster append to the old cluster's
/// audit log, but sign it with a new key and under a new log name (the checkpoint's origin).
pub(crate) async fn assert_log_continues(client: &client::Client, cause: &str) {
    eventually("three copies", async || client.audit().await.unwrap().copies == 3).await;
    let log = client.audit().await.unwrap();
    let succession = client
        .audit_entries(&[("action", Some("succeeded".into()))])
        .await
        .unwrap()
        .entries
        .remove(0);
    assert_eq!(succession.reason.as_deref(), Some(cause));
    assert_eq!(log.minimum, if cause == "restored" { succession.leaf } else { 0 });
    assert!(
        succession.details["from_origin"] != log.origin
            && succession.details["from_log_key"] != log.log_key
    );
    assert!(client.audit_proof(log.minimum).await.unwrap().contains(&log.origin));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_are_recorded_and_unauthenticated_requests_are_counted() {
    let cluster = start_with_encrypts(&ClusterOptions::three_nodes(), 1).await;
    let client = cluster.direct((cluster.leader().await + 1) % 3);
    let (token, _) =
        change(&client, Method::POST, "/v1/tokens", json!({"name": "t", "roles": ["officer"]}))
            .await;
    let officer = client
        .with_header("authorization", &format!("Bearer {}", token["token"].as_str().unwrap()))
        .unwrap();
    let post =
        |path: &str, body: Value| Request::usage(format!("/v1/keys/{path}")).json(&body).unwrap();
    for (caller, request, expected) in [
        (&officer, encrypt(), "encrypt denied forbidden k"),
        (&officer, Request::get("/v1/audit"), "show_audit denied forbidden "),
        (
            &client,
            post("k/decrypt", json!({"ciphertext": "aGk="})),
            "decrypt failed cryptographic_failure k",
        ),
        (&client, post("no/encrypt", json!({"plaintext": "aGk="})), "encrypt failed not_found no"),
        (
            &client,
            post("k/data-key", json!({"bits": 7})),
            "make_data_key failed invalid_argument k",
        ),
        (&client, post("k/encrypt", json!({"batch": []})), "encrypt failed invalid_argument k"),
        (&client, post("no/rotate", json!({})), "rotate_key rejected not_found no"),
        (
            &client,
            post("k/cancel-destruction", json!({})),
            "cancel_key_destruction rejected wrong_state k",
        ),
    ] {
        let leaf = caller.send(request).await.unwrap().head().leaf.expect(expected);
        let entry = client.audit_entry(leaf).await.unwrap();
        let keys: String = entry.keys.into_iter().filter_map(|key| key.name).collect();
        assert_eq!(
            format!("{} {} {} {keys}", entry.action, entry.outcome, entry.reason.unwrap()),
            expected
        );
    }
    let csv = run_cli(&cluster, "audit export --csv -", 0);
    assert!(csv.contains(",\"k/1\",") && csv.contains(",\"no\","), "{csv}");
    let used: Value = serde_json::from_str(&run_cli(
        &cluster,
        "audit search --key k --outcome released -o json",
        0,
    ))
    .unwrap();
    assert_eq!(used["entries"][0]["aad"], run_cli(&cluster, "audit tag tenant", 0).trim());
    assert!(
        client.tokens_seen_by(2).await.unwrap().tokens.iter().any(|seen| seen.id == token["id"])
    );

    let mut tail = client.download(Request::get("/v1/audit/tail")).await.unwrap();
    let unauthenticated = client.with_header("authorization", "Bearer nobody").unwrap();
    // The bootstrap of the cluster may have left such a record too.
    let first_leaf = client.audit().await.unwrap().size;
    let counted = async || {
        let found = client.audit_entries(&[("principal", Some("stranger".into()))]).await.unwrap();
        found.entries.into_iter().filter(|entry| entry.leaf >= first_leaf).collect::<Vec<_>>()
    };
    let started_at = Instant::now();
    for _ in 0..300 {
        assert_eq!(unauthenticated.send(encrypt()).await.unwrap().head().leaf, None);
    }
    while !String::from_utf8_lossy(&tail.next().await.unwrap().unwrap()).contains("127.0.0.0/24") {}
    let records = counted().await;
    // A node writes at most one record every ten seconds.
    let records_max = 1 + started_at.elapsed().as_secs() / 10;
    assert!((1..=records_max).contains(&(records.len() as u64)), "{records:?}");
    let leader = &cluster.nodes[cluster.leader().await];
    let mut plain = std::net::TcpStream::connect(&leader.address).unwrap();
    std::io::Write::write_all(&mut plain, b"GET / HTTP/1.0\r\n\r\n").unwrap();
    eventually("a failed handshake is counted", async || {
        counted().await.iter().any(|entry| entry.edge == leader.id)
    })
    .await;

    let intervals = "--audit-checkpoint-interval 2s --audit-cosign-interval 17s";
    assert!(run_cli(&cluster, &format!("cluster settings {intervals}"), 0).contains("17s"));
    run_cli(&cluster, "cluster settings --development false --audit-retention forever", 0);
    assert!(run_cli(&cluster, "cluster settings --audit-retention 400d", 2).contains("signatures"));
    let signed = format!(
        "cluster settings --audit-retention 400d --operator-key {}",
        cluster.operator_key.display()
    );
    assert!(run_cli(&cluster, &signed, 0).contains("400d"));
}

/// Starts a cluster and writes its audit log into its folder in every form. Also returns a
/// checkpoint from before the exports.
async fn export_in_every_form(options: &ClusterOptions) -> (DevCluster, String) {
    let cluster = start_with_encrypts(options, 600).await;
    let write = |name: &str, text: &str| fs::write(cluster.folder().join(name), text).unwrap();
    let earlier = cluster.client().cosigned_checkpoint().await.unwrap();
    write("earlier", &earlier.replace('\n', "\r\n"));
    write("operators", &run_cli(&cluster, "cluster operators", 0));
    write("proof", &run_cli(&cluster, "audit show 300 --proof", 0));
    cluster
        .client()
        .with_header("x-request-id", "=1+1")
        .unwrap()
        .call::<Value>(encrypt())
        .await
        .unwrap();
    for form in ["--jsonl log", "--tiles tiles", "--csv sheet", "--jsonl part --from 77 --to 333"] {
        run_cli(&cluster, &format!("audit export {form}"), 0);
    }
    (cluster, earlier)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tlog_tiles_verifies_an_export() {
    let (cluster, _) = export_in_every_form(&ClusterOptions::default()).await;
    let mut reader = Command::new(tool("STRONGROOM_TLOG_TILES"));
    assert!(reader.current_dir(cluster.folder()).status().unwrap().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_verifies_elsewhere_and_a_changed_one_does_not() {
    let (cluster, earlier) = export_in_every_form(&ClusterOptions::three_nodes()).await;
    let write = |name: &str, text: &str| fs::write(cluster.folder().join(name), text).unwrap();
    for export in ["log", "tiles", "sheet"] {
        let others = fs::metadata(cluster.folder().join(export)).unwrap().mode() & 0o077;
        assert_eq!(others, 0, "others can read {export}");
    }
    let part = "part --from 77 --to 333";
    for export in ["log --checkpoint earlier", "tiles --checkpoint earlier", part] {
        let message = run_cli(&cluster, &format!("audit verify {export} --operators operators"), 0);
        assert_eq!(message.contains("only a part"), export == part, "{message}");
    }
    assert!(run_cli(&cluster, "audit verify part", 0).contains("only a part"));
    // A partial export must not verify as complete, because anyone can truncate a full export.
    for (export, message) in
        [("part --whole", "leaf 0 is missing"), ("part --from 77", "leaf 334 is missing")]
    {
        assert!(
            run_cli(&cluster, &format!("audit verify {export}"), 1).contains(message),
            "{message}"
        );
    }
    let csv = fs::read_to_string(cluster.folder().join("sheet")).unwrap();
    assert!(csv.contains(",\"'=1+1\",") && csv.contains(",\"default\","));
    assert!(run_cli(&cluster, "audit verify tiles/export.json", 1).contains("give the directory"));
    let mut other = Command::new(tool("STRONGROOM_TLOG_PYTHON"));
    other.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tlog/check.py")).current_dir(cluster.folder());
    assert!(other.status().unwrap().success());
    for tile in ["tile/0/001", "tile/1/000.p/2"] {
        let path = cluster.folder().join("tiles").join(tile);
        let good = fs::read(&path).unwrap();
        for bad in [[&good[..], &[7; 32]], [&[7; 32], &good[32..]]] {
            fs::write(&path, bad.concat()).unwrap();
            assert!(run_cli(&cluster, "audit verify tiles", 1).contains(tile), "{tile}");
        }
        fs::write(&path, good).unwrap();
    }

    let log = fs::read_to_string(cluster.folder().join("log")).unwrap();
    let lines: Vec<&str> = log.lines().collect();
    let altered = lines[301].replace("\"attempt\":", "\"attempt\":1");
    let denied = lines[301].replace("\"effective\":\"released", "\"effective\":\"unknown");
    let copied = lines[302].replace("\"leaf\":301", "\"leaf\":300");
    for (middle, rest, message) in [
        (vec![], 302, "leaf 300 is removed"),
        (vec![lines[302], lines[301]], 303, "leaf 300 is removed or out of order"),
        (vec![&altered], 302, "leaf 300 is altered"),
        (vec![&denied], 302, "leaf 300 is altered"),
        (vec![&copied], 302, "do not hash to the checkpoint"),
        (vec![], lines.len(), "leaf 300 is missing"),
    ] {
        write("changed", &[&lines[..301], &middle, &lines[rest..]].concat().join("\n"));
        for verify in ["audit verify changed", "audit verify changed --checkpoint earlier"] {
            assert!(run_cli(&cluster, verify, 1).contains(message), "{verify}: {message}");
        }
    }
    write("changed", &format!("{log}{}", lines[1]));
    let added = format!("leaf {} was added", lines.len() - 1);
    assert!(run_cli(&cluster, "audit verify changed", 1).contains(&added));
    let shortened = lines[0].replace(&format!("\"end\":{}", lines.len() - 1), "\"end\":300");
    write("changed", &[&[&*shortened], &lines[1..301]].concat().join("\n"));
    assert!(run_cli(&cluster, "audit verify changed", 1).contains("leaf 300 is missing"));
    let mut no_text = log.clone().into_bytes();
    no_text[log.find(lines[301]).unwrap() + 40] = 0xff;
    fs::write(cluster.folder().join("changed"), no_text).unwrap();
    assert!(run_cli(&cluster, "audit verify changed", 1).contains("leaf 300 "));
    write(
        "fork",
        &earlier.replace(earlier.lines().nth(2).unwrap(), &format!("{}=", "A".repeat(43))),
    );
    let message = run_cli(&cluster, "audit verify log --checkpoint fork", 1);
    assert!(message.contains("forked, unless that file is damaged"), "{message}");
    let root = serde_json::from_str::<Value>(lines[0]).unwrap()["checkpoint"].take();
    let root = root.as_str().unwrap().lines().nth(2).unwrap();
    write("changed", &log.replacen(root, &format!("{}=", "A".repeat(43)), 1));
    assert!(run_cli(&cluster, "audit verify changed", 1).contains("has not signed the checkpoint"));
    // `forged` is an audit log export signed with a key that is not the cluster's. Verification
    // only warns about it, unless `--operators` supplies the operators' public keys as a trust
    // anchor.
    assert!(run_cli(&cluster, "audit verify forged", 0).contains("warning"));
    assert!(
        run_cli(&cluster, "audit verify forged --operators operators", 1)
            .contains("0 of 3 members")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_fetches_the_leaves_that_it_lost_and_old_segments_are_pruned() {
    let segment_leaves = crate::e2e::support::size("CHAOS_SEGMENT", 4_096);
    let mut cluster = start_with_encrypts(
        &ClusterOptions { segment_leaves, ..ClusterOptions::three_nodes() },
        2 * segment_leaves,
    )
    .await;
    let segment = segment_leaves as u64;
    // Take a snapshot, so that the node cannot rebuild its audit files by replaying the Raft log.
    cluster.direct(1).snapshot().await.unwrap();
    let files = cluster.nodes[1].data_dir.join("replica/audit");
    cluster.terminate(1);
    cluster.await_exit(1).await;
    fs::remove_dir_all(&files).unwrap();
    cluster.restart(1).await;
    let client = cluster.client();
    eventually("three copies", async || client.audit().await.unwrap().copies == 3).await;
    run_cli(&cluster, "audit export --tiles all", 0);
    assert!(run_cli(&cluster, "audit verify all", 0).contains("leaves 0 to"));
    for (from, to, first) in
        [(0, 0, 0), (255, 256, 0), (300, 1_023, 256), (segment, segment, segment)]
    {
        run_cli(&cluster, &format!("audit export --tiles part-{from} --from {from} --to {to}"), 0);
        let message =
            run_cli(&cluster, &format!("audit verify part-{from} --from {from} --to {to}"), 0);
        assert!(message.contains(&format!("leaves {first} to {to}: only a part")), "{message}");
        run_cli(&cluster, &format!("audit verify part-{from} --whole"), 1);
    }
    let first = fs::metadata(files.join(FIRST_FILE)).unwrap();
    crate::e2e::support::figure("bytes a leaf", first.len() / segment);
    assert!(run_cli(&cluster, "audit search --action create_key", 0).contains("k v1"));

    for node in [1, 2] {
        cluster.reconfigure(node, |config| config.replace("2GiB", "64KiB")).await;
    }
    let is_gone = |node: &Node| !node.data_dir.join("replica/audit").join(FIRST_FILE).exists();
    eventually("the first segment is pruned", async || {
        client.audit().await.unwrap().minimum == segment && cluster.nodes.iter().all(is_gone)
    })
    .await;
    assert!(run_cli(&cluster, "audit search --action pruned", 0).contains("disk"));
    assert!(run_cli(&cluster, "audit show 5", 2).contains("was pruned"));
    let pruned = format!("leaves 6 to {} were pruned", segment - 1);
    assert!(first_warning(&cluster, "audit tail --after-leaf 5").contains(&pruned));
    let early = first_warning(&cluster, "audit tail --after-leaf 99999999");
    assert!(early.contains("until it grows past leaf 99999999"), "{early}");
    let reversed = run_cli(&cluster, "audit search --from 1m --to 1h", 1);
    assert!(reversed.contains("`--from` is later than `--to`"), "{reversed}");
    let exported = run_cli(&cluster, "audit export --tiles rest --to 99999999", 0);
    assert!(exported.contains("no leaf 99999999 yet"), "{exported}");
    let message = run_cli(&cluster, "audit verify rest", 0);
    assert!(
        message.contains(&format!("leaves {segment} to")) && message.contains("as pruned"),
        "{message}"
    );
    // An export keeps the Merkle tree hashes of audit records that were pruned. Corrupting those
    // hashes must also fail verification.
    let tile = format!("tile/{}/000.p", segment.ilog2() / 8);
    let mut widths = fs::read_dir(cluster.folder().join("rest").join(&tile)).unwrap();
    let path = widths.next().unwrap().unwrap().path();
    let mut hashes = fs::read(&path).unwrap();
    hashes[0] ^= 1;
    fs::write(path, hashes).unwrap();
    assert!(run_cli(&cluster, "audit verify rest", 1).contains(&tile));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unrepairable_damage_hides_no_other_leaf() {
    let cluster = start_with_encrypts(&small_segments(1), 600).await;
    let client = cluster.client();
    let file = |ending: &str| {
        cluster.nodes[0].data_dir.join(format!("replica/audit/0000000000000100.{ending}"))
    };
    // Taking a snapshot flushes the audit log to disk.
    client.snapshot().await.unwrap();
    eventually("the segment file exists", async || file("leaves").exists()).await;
    let mut segment = fs::read(file("leaves")).unwrap();
    for leaf in [300, 400] {
        let bytes = client.audit_entry(leaf).await.unwrap().bytes.0;
        let at = segment.windows(bytes.len()).position(|window| window == bytes).unwrap();
        segment[at + 1] ^= 1;
    }
    fs::write(file("leaves"), segment).unwrap();
    // Delete the audit segment's search index, so that the next search has to read the whole
    // corrupted segment file.
    fs::remove_file(file("idx")).unwrap();

    assert_eq!(client.audit_entry(256).await.unwrap().leaf, 256);
    let oldest = ("order", Some("oldest".to_owned()));
    let query = [oldest.clone(), ("after_leaf", Some("255".into()))];
    let page = client.audit_entries(&query).await.unwrap();
    assert!((287..300).contains(&page.entries.last().unwrap().leaf));
    let next = client.audit_entries(&[oldest, ("page_token", page.next_page_token)]).await;
    assert_eq!(next.unwrap_err().code(), Some(wire::Code::Internal));
    let message = run_cli(&cluster, "audit tail --after-leaf 255", 2);
    assert!(message.contains("{\"leaf\":287,") && message.contains("audit status"), "{message}");
}
