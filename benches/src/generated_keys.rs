//! Adds many keys to a stopped node, much faster than its API could create them.
//!
//! The state machine creates one key. Its records, including the two that recognize a retry for ten
//! minutes, are then copied with other ids, names and key material. The copies have no audit
//! records, and do not count towards quotas or the KEK's limit of wraps.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use chaos_tests::dev_cluster::DevCluster;
use crypto::SecretBytes;
use futures_util::future::join_all;
use hsm::{PoolOptions, Slot, TokenConfig};
use model::{Changes, Command, CreateKey, Principal, Record, Records, WrappedMaterial, view};
use model_types::{ClusterId, KeyId, KeyName, Lineage, Namespace, NodeId, OperationId, Version};
use raft_store::{Config, SurvivingReplica};
use tokio::task::block_in_place;
use wrapping::KeyBinding;

use crate::replica::{client_command, new_key};

const WRAPS_PER_BATCH: usize = 256;

/// Returns the name of a generated key. Its 16 bytes are also the key's id, and the id of the
/// operation that created it.
pub fn name(number: usize) -> String {
    format!("key-{number:012}")
}

fn id(number: usize) -> [u8; 16] {
    name(number).as_bytes().try_into().expect("the number has at most 12 digits")
}

/// Stops a cluster of one node with an embedded HSM, adds `count` keys, and starts it again.
pub async fn add_keys(cluster: &mut DevCluster, count: usize) {
    let status = cluster.status().await;
    cluster.terminate(0);
    cluster.await_exit(0).await;
    let node = &cluster.nodes[0];
    let config = |folder: &str| {
        let cluster = ClusterId::parse(&status.cluster_id).expect("a cluster id");
        let lineage = Lineage::parse(&status.lineage_id).expect("a lineage id");
        Config::new(node.data_dir.join(folder), NodeId(node.id), cluster, lineage)
    };
    let target = config("replica");
    let source = config("replica-without-keys");
    fs::rename(&target.dir, &source.dir).expect("the node has a replica");
    let replica = block_in_place(|| SurvivingReplica::open(&source)).expect("an intact replica");
    let first = new_key(0, Namespace::default(), KeyName::new(name(0)).expect("a valid name"));
    let folder = node.config.parent().expect("a file has a folder");
    let materials = wrap_keys(folder, &replica, &first, count).await;
    block_in_place(|| {
        let records = with_copies(&replica, first, &materials);
        let position = (replica.term(), replica.last_index());
        raft_store::seed_replica(&target, position, &records, &Changes::new()).expect("free space");
        let (files, range) = replica.audit().expect("an intact audit log");
        let mut leaves =
            files.segments(range).flat_map(|segment| files.batches(segment).rev().flatten());
        raft_store::seed_leaves(&target, &records, &mut leaves).expect("free space");
    });
    block_in_place(|| replica.close());
    cluster.restart(0).await;
}

/// Wraps material for each key with the HSM in `folder`, so that a drill can unwrap it.
async fn wrap_keys(
    folder: &Path,
    replica: &SurvivingReplica,
    first: &CreateKey,
    count: usize,
) -> Vec<WrappedMaterial> {
    let cluster = view::cluster(replica).ok().flatten().expect("a cluster record");
    let epoch = view::epoch(replica, cluster.active_epoch).ok().flatten().expect("an active KEK");
    let pin = hsm::read_pin(&folder.join("pin")).expect("the node has a PIN");
    let token = TokenConfig::Embedded { path: folder.join("token"), pin };
    let slot = Slot::open(token, PoolOptions::default()).expect("the token opens");
    let wrap = async |number| {
        let binding = KeyBinding {
            lineage: cluster.lineage,
            key: KeyId(id(number)),
            version: Version::FIRST,
            algorithm: first.algorithm,
            purpose: first.purpose,
            traits: first.traits,
            is_migrated: false,
        };
        let key = SecretBytes::from_zeroizing(vec![7; 32].into());
        wrapping::wrap(&slot, &epoch, &binding, key).await.expect("the token has the KEK")
    };
    let mut materials = Vec::with_capacity(count);
    while materials.len() < count {
        let batch = (materials.len()..count).take(WRAPS_PER_BATCH);
        materials.extend(join_all(batch.map(&wrap)).await);
    }
    slot.close().await;
    materials
}

/// Returns the replica's records, and those of one key for each of `materials`.
fn with_copies(
    replica: &SurvivingReplica,
    first: CreateKey,
    materials: &[WrappedMaterial],
) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let creation = CreateKey { id: KeyId(id(0)), wrapped: materials[0].clone(), ..first };
    let now = view::now(replica).expect("an intact replica");
    let by = Principal::Token(view::tokens(replica).expect("an intact replica")[0].id);
    let command = Command {
        operation: OperationId(id(0)),
        at: now,
        by,
        ..client_command(0, creation.into())
    };
    let position = (replica.term(), replica.last_index());
    let (effects, outcome) = model::apply(replica, position, &command).expect("an intact replica");
    outcome.expect("the key is valid");

    let count_versions = |records: &dyn Records| {
        view::count_under_epoch(records, materials[0].epoch).expect("an intact record")
    };
    let versions = count_versions(replica) + materials.len() as u64;
    let mut records = replica.scan(&[], None, usize::MAX).expect("an intact replica");
    for (key, value) in effects.changes {
        let Some(value) = value else { continue };
        if !offsets(&key, &id(0)).is_empty() {
            records.extend(copies((key, value), materials));
        } else if count_versions(&BTreeMap::from([(key.clone(), value)])) > 0 {
            // This is the record that counts the versions under the KEK.
            records.push((key, trust::encode(&versions)));
        }
    }
    records.into_iter().collect()
}

/// Copies a record of the first key for every key.
fn copies(record: Record, materials: &[WrappedMaterial]) -> impl Iterator<Item = Record> {
    let ids_in_key = offsets(&record.0, &id(0));
    let ids_in_value = offsets(&record.1, &id(0));
    let blobs = offsets(&record.1, &materials[0].blob);
    materials.iter().enumerate().map(move |(number, material)| {
        let (mut key, mut value) = record.clone();
        let id = id(number);
        overwrite(&mut key, &ids_in_key, &id);
        overwrite(&mut value, &ids_in_value, &id);
        overwrite(&mut value, &blobs, &material.blob);
        (key, value)
    })
}

fn offsets(bytes: &[u8], part: &[u8]) -> Vec<usize> {
    (0..bytes.len()).filter(|offset| bytes[*offset..].starts_with(part)).collect()
}

fn overwrite(bytes: &mut [u8], offsets: &[usize], part: &[u8]) {
    for offset in offsets {
        bytes[*offset..][..part.len()].copy_from_slice(part);
    }
}
