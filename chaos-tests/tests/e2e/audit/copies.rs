//! Tests copying the audit log: to a joining node, from a malicious member, and into backup
//! archives.

use std::fs;
use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::{ClusterOptions, Hsm};
use chaos_tests::workload::{Load, WorkloadOptions};
use crypto::backup::{DecryptingReader, EncryptingWriter, Identities};
use serde_json::Value;
use tokio::net::TcpListener;
use transport::{
    BoxFuture, Bytes, CancellationToken, Channel, PeerCaller, PeerRejection, Service, UploadBody,
};

use crate::e2e::operations::join::admit;
use crate::e2e::support::audit::{
    await_copies, encrypt_times, eventually, eventually_within, run_cli, small_segments,
    start_with_encrypts,
};
use crate::e2e::support::faulty_member::FaultyMember;
use crate::e2e::support::{figure, metric, size, until_status};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_log_is_searched_and_opened_and_a_joiner_fills_it_in() {
    let count = size("CHAOS_USES", 3_000);
    let segment_leaves = size("CHAOS_SEGMENT", 256);
    let mut cluster =
        start_with_encrypts(&ClusterOptions { segment_leaves, ..ClusterOptions::default() }, 0)
            .await;
    run_cli(&cluster, "key create seldom", 0);
    run_cli(&cluster, "data-key --key seldom", 0);
    let client = cluster.client();
    let leaves = encrypt_times(&cluster, count).await;
    figure("leaves", leaves);
    cluster.kill(0);
    let started = Instant::now();
    cluster.restart(0).await;
    encrypt_times(&cluster, 1).await;
    figure("from a kill to the next use", format!("{:.2?}", started.elapsed()));
    for (key, which) in [("k", "newest"), ("seldom", "oldest")] {
        let started = Instant::now();
        assert!(
            run_cli(&cluster, &format!("audit search --key {key} --outcome released --limit 1"), 0)
                .contains(&format!("{key} v1"))
        );
        figure(
            &format!("search for the last use of a key, which is the {which}"),
            format!("{:.2?}", started.elapsed()),
        );
    }

    // Take two snapshots, because the Raft log is only purged up to the older one.
    let index = client.snapshot().await.unwrap().unwrap().index;
    encrypt_times(&cluster, 1).await;
    client.snapshot().await.unwrap();
    eventually("a purge", async || {
        metric(&cluster, 0, "strongroom_raft_purged_index").await >= Some(index)
    })
    .await;
    let files = fs::read_dir(cluster.nodes[0].data_dir.join("replica/audit")).unwrap().flatten();
    figure(
        "bytes a leaf, with sidecars",
        files.flat_map(|file| file.metadata()).map(|it| it.len()).sum::<u64>() / leaves,
    );

    let workload = WorkloadOptions { clients: 4, rate: u32::MAX, ..WorkloadOptions::default() };
    let mut load = Load::mixed(&cluster, &workload, 1);
    let new_node = cluster.start_joining_node("n2").await;
    let started = Instant::now();
    let id = admit(&cluster, &new_node).await;
    new_node.add_to_cluster(&mut cluster, id);
    eventually_within(Duration::from_mins(10), "two copies", async || {
        client.audit().await.unwrap().copies == 2
    })
    .await;
    figure("from the join to a complete copy, under load", format!("{:.1?}", started.elapsed()));
    load.stop().await;
    figure("requests meanwhile", load.recorder.history().0.len());
    assert!(
        metric(&cluster, 1, "strongroom_snapshot_installs_total").await > Some(0),
        "the new node must catch up from a snapshot"
    );
    until_status(&cluster, "the status shows two copies", Duration::from_secs(20), |it| {
        it.audit_copies == Some(2)
    })
    .await;
    run_cli(&cluster, "audit export --tiles all", 0);
    let started = Instant::now();
    assert!(run_cli(&cluster, "audit verify all", 0).contains("all of"));
    figure("`audit verify` of the joiner's tiles", format!("{:.1?}", started.elapsed()));
}

/// The wire format in which one node sends audit records to another: a format version, an enum tag
/// and a list of record ranges. Each range has its first index, the size and hashes of the Merkle
/// tree before it, and the encoded records.
type LeavesResponse = (u8, u8, Vec<(u64, (u64, Vec<[u8; 32]>), Vec<u8>)>);

/// A malicious cluster member. When asked for audit records, it fetches the correct response from
/// node 2 and returns it with one bit flipped.
struct TamperingMember {
    member: FaultyMember,
    changes_root: AtomicBool,
}

impl Service for TamperingMember {
    fn call(
        &self,
        _: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async move {
            if channel != Channel::Forward || !request.starts_with(&[5, 1, 1]) {
                return Err(PeerRejection::Unavailable("not implemented".into()));
            }
            let mut response: LeavesResponse =
                postcard::from_bytes(&self.member.send(2, channel, request.into()).await.unwrap())
                    .unwrap();
            let (_, (_, roots), leaves) =
                response.2.iter_mut().rfind(|(_, (size, _), _)| *size > 0).unwrap();
            *(if self.changes_root.load(Ordering::Relaxed) {
                &mut roots[0][0]
            } else {
                &mut leaves[9]
            }) ^= 1;
            Ok(postcard::to_vec(&response).unwrap().into())
        })
    }

    fn receive(
        &self,
        _: u64,
        _: Bytes,
        _: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        Box::pin(async { Err(PeerRejection::Unavailable("not implemented".into())) })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_leaf_or_root_from_a_member_is_refused() {
    let mut cluster =
        start_with_encrypts(&ClusterOptions { hsm: Hsm::Embedded, ..small_segments(3) }, 600).await;
    await_copies(&cluster).await;
    let tamperer = Arc::new(TamperingMember {
        member: FaultyMember::impersonate(&cluster, 0).await,
        changes_root: false.into(),
    });
    cluster.make_leader(2).await;
    cluster.kill(0);
    cluster.await_exit(0).await;
    let listener = TcpListener::bind(&cluster.nodes[0].peer_address).await.unwrap();
    let serving = Arc::clone(&tamperer);
    tokio::spawn(async move {
        serving.member.peers.serve(listener, serving.clone(), CancellationToken::new()).await;
    });
    for round in 1..=2 {
        tamperer.changes_root.store(round == 2, Ordering::Relaxed);
        // The test is about to delete this node's audit records. Take a snapshot first, so that the
        // node must fetch them from peers instead of rebuilding them from its Raft log.
        cluster.make_leader(1).await;
        cluster.client().snapshot().await.unwrap();
        cluster.kill(1);
        cluster.await_exit(1).await;
        fs::remove_dir_all(cluster.nodes[1].data_dir.join("replica/audit")).unwrap();
        fs::write(cluster.log_since_restart(1), "").unwrap();
        cluster.restart(1).await;
        await_copies(&cluster).await;
        for tile in ["entries/000", "entries/001"] {
            assert!(
                cluster.direct(1).audit_tile(tile).await.unwrap()
                    == cluster.direct(2).audit_tile(tile).await.unwrap()
            );
        }
        assert!(
            fs::read_to_string(cluster.log_since_restart(1))
                .unwrap()
                .contains("do not hash to this node's audit log")
        );
    }
    figure("lies refused, of two", 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_continues_the_archived_log_under_another_origin() {
    let mut cluster = start_with_encrypts(&small_segments(1), 600).await;
    let client = cluster.client();
    let folder = cluster.folder().to_owned();
    let earlier = client.cosigned_checkpoint().await.unwrap();
    fs::write(folder.join("earlier"), &earlier).unwrap();
    let output = run_cli(&cluster, "backup keygen --out identity", 0);
    let recipient = output.lines().next().unwrap();
    // Take the cluster backup first, so that the audit log archives written below contain records
    // that are newer than the backup.
    run_cli(&cluster, &format!("backup --recipient {recipient} --out backup"), 0);
    let backups = folder.join("backups");
    fs::create_dir(&backups).unwrap();
    let schedule = format!(
        "[backup]\ninterval = '1s'\nfolder = '{}'\nrecipients = ['{recipient}']\n",
        backups.display()
    );
    cluster.reconfigure(0, |config| config + &schedule).await;
    let archives = backups.join(format!("audit-{}", cluster.status().await.cluster_id));
    let archive = |first: u64| archives.join(format!("audit-{first:020}.age"));
    let has_part = |first: u64| {
        let mut files = fs::read_dir(&archives).into_iter().flatten().flatten();
        files.any(|file| file.file_name().to_string_lossy().contains(&format!("-{first:020}-")))
    };
    eventually("an older segment", async || archive(256).exists()).await;
    encrypt_times(&cluster, 256).await;
    eventually("the segment is archived", async || archive(512).exists() && !has_part(512)).await;

    cluster.kill(0);
    cluster.await_exit(0).await;
    fs::remove_dir_all(&cluster.nodes[0].data_dir).unwrap();
    let config = cluster.nodes[0].config.display();
    let key = cluster.operator_key.display();
    let restore = format!(
        "restore --config {config} --from backup --identity identity --operator-key {key} --audit backups"
    );
    let good = fs::read(archive(0)).unwrap();
    for (bad, cause, last_lost) in [
        (good[..good.len() - 1].to_vec(), "audit-00000000000000000000.age", 255),
        // Only the file's oldest batch is forged.
        (forge(&good, &folder.join("identity")), "do not hash to the audit log of this backup", 15),
    ] {
        fs::write(archive(0), bad).unwrap();
        let output = run_cli(&cluster, &restore, 0);
        let gap = format!("gap: the records 0 to {last_lost} ");
        let missing = format!("lacks the records 0 to {last_lost}:");
        assert!([cause, &gap, &missing].iter().all(|text| output.contains(text)), "{output}");
        let unverified = cluster.nodes[0].data_dir.join("audit-unverified.jsonl");
        assert_eq!(unverified.exists(), last_lost == 15, "{output}");
        fs::remove_dir_all(&cluster.nodes[0].data_dir).unwrap();
    }

    fs::write(archive(0), good).unwrap();
    let output = run_cli(&cluster, &restore, 0);
    let response: Value =
        serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap();
    cluster.token = response["token"].as_str().unwrap().into();
    cluster.restart(0).await;
    run_cli(&cluster, "audit export --tiles all", 0);
    let verified = run_cli(&cluster, "audit verify all --checkpoint earlier", 0);
    assert!(
        verified.contains("all of") && !verified.contains(earlier.lines().next().unwrap()),
        "{verified}"
    );
}

/// Returns a correctly encrypted archive whose last plaintext bit is flipped. Anyone who knows the
/// records can forge one, because encrypting needs only the backup's public key.
fn forge(archive: &[u8], identity: &Path) -> Vec<u8> {
    let identities = Identities::parse(&fs::read_to_string(identity).unwrap()).unwrap();
    let mut plain = Vec::new();
    DecryptingReader::start(&identities, archive).unwrap().read_to_end(&mut plain).unwrap();
    *plain.last_mut().unwrap() ^= 1;
    let mut forged = EncryptingWriter::start(&identities.recipients(), Vec::new()).unwrap();
    forged.write_all(&plain).unwrap();
    forged.finish().unwrap()
}
