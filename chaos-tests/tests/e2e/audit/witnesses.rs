//! Tests witness cosigning of the audit log, and how pruning affects witnesses and sinks.

use std::fs;

use crate::e2e::audit::receivers::{Receivers, Witness, leaves, records};
use crate::e2e::support::audit::{
    await_copies, encrypt_times, eventually, run_cli, small_segments, start_with_encrypts,
};
use crate::e2e::support::figure;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_witness_and_a_sink_resume_after_their_backlog_is_pruned() {
    let mut cluster = start_with_encrypts(&small_segments(3), 300).await;
    let client = cluster.client();
    let folder = cluster.folder().to_owned();
    client.cosigned_checkpoint().await.unwrap();
    let (Receivers { http, vkey, .. }, _running) = Receivers::start(&folder).await;
    let aics = Witness::init(&client.audit().await.unwrap(), &folder).await;
    let mut serving = aics.serve();
    run_cli(&cluster, "cluster settings --audit-witnesses-required 2", 0);
    eventually("too few", async || client.audit().await.unwrap().state == "degraded").await;
    let add = format!("audit witnesses add --url http://{} --vkey {}", aics.address, aics.vkey);
    run_cli(&cluster, &add, 0);
    run_cli(&cluster, &format!("audit witnesses add --url http://{http} --vkey {vkey}"), 0);
    let have_cosigned = async |leaf| {
        client.cosigned_checkpoint().await.unwrap();
        client.witnesses().await.unwrap().witnesses.iter().all(|witness| witness.size > leaf)
    };
    eventually("both cosign", async || have_cosigned(0).await).await;
    // Remove and re-add the audit log witness. The cluster then forgets how much of the log the
    // witness has cosigned, and must learn that from the witness.
    run_cli(&cluster, "audit witnesses remove aics.example", 0);
    run_cli(&cluster, &add, 0);
    let export = "audit export --force --jsonl log";
    let verify = format!("audit verify log --witness {vkey} --witness {}", aics.vkey);
    run_cli(&cluster, export, 0);
    assert!(run_cli(&cluster, &verify, 0).contains("ml-dsa.example, aics.example"));
    eventually("enough", async || client.audit().await.unwrap().state == "ok").await;

    serving.kill().await.unwrap();
    let last = encrypt_times(&cluster, 1_000).await;
    run_cli(&cluster, export, 0);
    assert!(run_cli(&cluster, &verify, 1).contains("aics.example has not cosigned"));
    assert!(
        run_cli(&cluster, "audit prune --before 768 --yes", 2)
            .contains("witness aics.example still needs")
    );
    fs::write(folder.join("down"), "").unwrap();
    run_cli(
        &cluster,
        &format!(
            "audit sinks add s --kind webhook --url http://{http}/s --secret-file secret --position 7"
        ),
        0,
    );
    assert!(
        run_cli(&cluster, "audit prune --before 256 --yes", 2)
            .contains("sink s still needs leaf 7")
    );

    for node in 0..3 {
        cluster.reconfigure(node, |config| config.replace("2GiB", "1KiB")).await;
    }
    let is_gone = |node: usize| {
        !cluster.nodes[node].data_dir.join("replica/audit/0000000000000100.leaves").exists()
    };
    eventually("the size limit forces pruning", async || {
        client.audit().await.unwrap().minimum >= 768 && (0..3).all(is_gone)
    })
    .await;
    let pruned = client
        .audit_entries(&[("action", Some("pruned".into()))])
        .await
        .unwrap()
        .entries
        .pop()
        .unwrap();
    assert!(pruned.details["missed by sink s"].starts_with("7-"), "{pruned:?}");

    let _serving = aics.serve();
    let got = folder.join("s.got");
    fs::remove_file(folder.join("down")).unwrap();
    eventually("both cosign again", async || have_cosigned(last).await).await;
    run_cli(&cluster, export, 0);
    run_cli(&cluster, &verify, 0);
    eventually("the sink resumes", async || leaves(&got).contains(&last)).await;
    let records = records(&got);
    assert!(records[0]["action"] == "gap" && records[0]["from"] == 7, "{}", records[0]);
    assert_eq!(records[0]["to"].as_u64(), leaves(&got).first().copied());
    figure("witnesses that cosign, one after it was killed and its leaves were pruned", 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn early_pruning_needs_operator_and_member_signatures() {
    let cluster = start_with_encrypts(&small_segments(3), 900).await;
    let client = cluster.client();
    let key = cluster.operator_key.display();
    await_copies(&cluster).await;
    let seldom = serde_json::json!({"development": false, "audit": {"cosign_interval": "1h"}});
    client.update_settings(&serde_json::from_value(seldom).unwrap()).await.unwrap();
    let earlier = client.cosigned_checkpoint().await.unwrap();
    fs::write(cluster.folder().join("earlier"), earlier).unwrap();
    // Taking a snapshot flushes the audit log to disk.
    client.snapshot().await.unwrap();
    let first = cluster.nodes[cluster.leader().await]
        .data_dir
        .join("replica/audit/0000000000000000.leaves");
    eventually("the first segment is written", async || first.exists()).await;

    assert!(
        run_cli(&cluster, "audit prune --before 600 --yes", 2)
            .contains("signatures of 1 of the operators")
    );
    let size_before = client.audit().await.unwrap().size;
    let archived = "ab".repeat(32);
    run_cli(
        &cluster,
        &format!(
            "audit prune --before 600 --yes --archived-sha256 {archived} --operator-key {key} --change signed"
        ),
        0,
    );
    let signed: serde_json::Value =
        fs::read_to_string(cluster.folder().join("signed")).unwrap().parse().unwrap();
    let more = serde_json::json!({"before": 700, "statement": signed["statement"], "signatures": signed["signatures"][0]});
    let rejection = client.prune_audit(&serde_json::from_value(more).unwrap()).await.unwrap_err();
    assert!(rejection.to_string().contains("another change"), "{rejection}");
    assert!(run_cli(&cluster, "audit search --action pruned -o json", 0).contains(&archived));
    run_cli(&cluster, "audit show 599", 2);
    run_cli(&cluster, "audit show 600 --proof", 0);
    // A late request for the earlier checkpoint can start another round of signatures.
    let is_kept = first.exists();
    let newest = client::Request::get("/v1/audit/checkpoint").query("cosigned", true);
    let newest = String::from_utf8(client.send(newest).await.unwrap().body.to_vec()).unwrap();
    let signed_size: u64 = newest.lines().nth(1).unwrap().parse().unwrap();
    assert!(is_kept || signed_size > size_before, "no member has signed the prune yet");

    run_cli(&cluster, "audit export --tiles rest", 0);
    assert!(
        run_cli(&cluster, "audit verify rest --checkpoint earlier", 0).contains("leaves 512 to")
    );
    eventually("the pruned files are deleted", async || !first.exists()).await;
}
