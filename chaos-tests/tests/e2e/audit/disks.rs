//! Tests the audit log when its disk fills up.

use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use chaos_tests::dev_cluster::released::{Release, ReleaseOptions};
use chaos_tests::dev_cluster::{DevCluster, binary};
use chaos_tests::ext4::Ext4;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use serde_json::Value;
use wire::{Code, CreateKey};

use crate::e2e::support::audit::{
    await_copies, encrypt, encrypt_times, eventually, run_cli, small_segments, start_with_encrypts,
};
use crate::e2e::support::{figure, size, until_status};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_audit_disk_stops_crypto_but_not_revocations_or_nodes() {
    let mut cluster = start_with_encrypts(&small_segments(3), 0).await;
    run_cli(&cluster, "cluster settings --audit-retention forever", 0);
    run_cli(&cluster, "key create other", 0);
    let client = cluster.client();
    let dir = cluster.folder().join("audit");
    fs::create_dir(&dir).unwrap();
    let disk = Ext4::mount_at(&dir, 2_048).unwrap();
    for node in 0..3 {
        cluster
            .reconfigure(node, |it| {
                it.replace("[audit]", &format!("[audit]\ndir = '{}'", dir.display()))
            })
            .await;
        await_copies(&cluster).await;
    }
    let await_state = async |state| {
        eventually(state, async || client.audit().await.unwrap().state == state).await;
    };
    let is_rejected = async || {
        cluster
            .direct(0)
            .call::<Value>(encrypt())
            .await
            .is_err_and(|it| it.code() == Some(Code::AuditDegraded))
    };
    // Leave less free space than the 512 MiB that a node keeps in reserve.
    disk.limit_free_space(Some(450)).unwrap();
    await_state("degraded").await;
    encrypt_times(&cluster, 1_000).await;
    disk.limit_free_space(Some(300)).unwrap();
    await_state("failing").await;
    eventually("encrypts are rejected", is_rejected).await;
    run_cli(&cluster, "key disable other", 0);

    // Now fill the disk suddenly, with more audit records in flight than a node buffers in memory.
    disk.limit_free_space(None).unwrap();
    await_state("ok").await;
    let direct = cluster.direct(0);
    let last = AtomicUsize::new(0);
    let served = stream::iter(0..20_000).for_each_concurrent(200, async |number| {
        if number == 5_000 {
            disk.limit_free_space(Some(0)).unwrap();
        }
        if let Ok(response) = direct.call::<Value>(encrypt()).await {
            last.fetch_max(response.head.leaf.unwrap().try_into().unwrap(), Ordering::Relaxed);
        }
    });
    served.await;
    eventually("encrypts are rejected", is_rejected).await;
    run_cli(&cluster, "key show k", 0);

    disk.limit_free_space(None).unwrap();
    encrypt_times(&cluster, 1).await;
    await_copies(&cluster).await;
    assert_eq!(client.audit_entry(last.into_inner() as u64).await.unwrap().effective, "released");
    eventually("the refusals are recorded", async || {
        run_cli(&cluster, "audit search --action encrypt --outcome noted", 0)
            .contains("audit_degraded")
    })
    .await;
    run_cli(&cluster, "audit export --tiles all", 0);
    assert!(run_cli(&cluster, "audit verify all", 0).contains("all of"));
    let running = (0..3).filter(|node| cluster.is_running(*node)).count();
    figure("nodes that outlived a full audit disk", running);
    assert_eq!(running, 3);
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nearly_full_volumes_keep_serving_after_an_upgrade() {
    let program = Release::V0_4.program();
    let mut cluster = DevCluster::start_release(&ReleaseOptions::new(&program)).await;
    let mut disks = Vec::new();
    run_cli(&cluster, "key create k", 0);
    for node in 0..3 {
        cluster.kill(node);
        cluster.await_exit(node).await;
        disks.push(Ext4::mount_at(&cluster.nodes[node].data_dir, 2_048).unwrap());
        cluster.restart(node).await;
        // Leave slightly more free space than the node's 512 MiB reserve.
        disks[node].limit_free_space(Some(512 + size("CHAOS_ROOM_MIB", 1) as u64)).unwrap();
    }
    let direct = cluster.direct(cluster.leader().await);
    let keys = AtomicUsize::new(0);
    let fill = async |_| loop {
        let name = format!("key-{}", keys.fetch_add(1, Ordering::Relaxed));
        let key = CreateKey { name, description: Some("d".repeat(1_000)), ..CreateKey::default() };
        if direct.create_key(&key).await.is_err_and(|error| error.code() == Some(Code::StorageFull))
        {
            return;
        }
    };
    join_all((0..32).map(fill)).await;
    figure("keys asked for until the release refused", keys.into_inner());
    let free = async |cluster: &DevCluster| {
        cluster
            .status()
            .await
            .nodes
            .iter()
            .filter_map(|it| Some(it.storage?.free_bytes >> 20))
            .collect::<Vec<_>>()
    };
    figure("MiB free then", format!("{:?}", free(&cluster).await));

    cluster.restart_together(&binary()).await;
    let is_upgraded = |status: &wire::ClusterStatus| {
        status.nodes.iter().all(|node| node.format_max == Some(status.format))
    };
    until_status(&cluster, "the newest format", Duration::from_mins(1), is_upgraded).await;
    let count = size("CHAOS_USES", 2_000);
    let direct = cluster.direct(cluster.leader().await);
    let responses =
        stream::iter(0..count).map(|_| direct.call::<Value>(encrypt())).buffer_unordered(200);
    responses.for_each(async |response| assert!(response.unwrap().head.leaf.is_some())).await;
    figure("uses after the switch, none refused", count);
    figure("MiB free at the end", format!("{:?}", free(&cluster).await));
    figure("leaves pruned", cluster.client().audit().await.unwrap().minimum);
    run_cli(&cluster, "audit export --tiles rest", 0);
    run_cli(&cluster, "audit verify rest", 0);
    run_cli(&cluster, "key disable k", 0);
    drop(cluster);
}
