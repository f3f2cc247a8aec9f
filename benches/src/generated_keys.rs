//! Adds many keys to a stopped node, much faster than its API could create them.
//!
//! The state machine creates one key in each namespace. Its records are then copied with other ids,
//! names and key material. The copies have no audit records, and do not count towards quotas or the
//! KEK's limit of wraps.

mod records;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use chaos_tests::dev_cluster::DevCluster;
use crypto::SecretBytes;
use futures_util::future::join_all;
use hsm::{PoolOptions, Slot, TokenConfig};
use model::{Changes, Command, CreateKey, Principal, Records, WrappedMaterial, view};
use model_types::{ClusterId, KeyId, KeyName, Lineage, Namespace, NodeId, OperationId, Version};
use raft_store::{Config, SurvivingReplica};
use tokio::task::block_in_place;
use wrapping::KeyBinding;

use self::records::{Copies, GeneratedRecords};
use crate::replica::{client_command, new_key};

const WRAPS_PER_BATCH: usize = 256;
/// How many keys are wrapped between two lines of progress.
const PROGRESS_KEYS: usize = 2_000 * WRAPS_PER_BATCH;

/// How old the generated keys appear to be.
#[derive(Clone, Copy, Debug)]
pub enum KeyAge {
    /// Each key has the two records that recognize a retry of its creation for ten minutes.
    JustCreated,
    /// Those records have expired.
    Old,
}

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
    stop_and_add_keys(cluster, &[(Namespace::default(), count)], KeyAge::JustCreated).await;
    cluster.restart(0).await;
}

/// Stops a cluster of one node with an embedded HSM, and adds the given number of keys to each
/// namespace, which must exist. The keys are numbered from 0 across all namespaces.
pub async fn stop_and_add_keys(
    cluster: &mut DevCluster,
    counts: &[(Namespace, usize)],
    age: KeyAge,
) {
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
    let count: usize = counts.iter().map(|(_, count)| count).sum();
    let materials = wrap_keys(folder, &replica, &first, count).await;
    block_in_place(|| {
        println!("writing the records of {count} keys");
        let records = with_copies(&replica, counts, &materials, age);
        let position = (replica.term(), replica.last_index());
        raft_store::seed_replica(&target, position, &records, &Changes::new()).expect("free space");
        let (files, range) = replica.audit().expect("an intact audit log");
        let mut leaves =
            files.segments(range).flat_map(|segment| files.batches(segment).rev().flatten());
        raft_store::seed_leaves(&target, &records, &mut leaves).expect("free space");
    });
    block_in_place(|| replica.close());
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
        if materials.len().is_multiple_of(PROGRESS_KEYS) {
            println!("wrapped {} of {count} keys", materials.len());
        }
    }
    slot.close().await;
    materials
}

/// Returns the replica's records, and those of one key for each of `materials`.
fn with_copies<'a>(
    replica: &SurvivingReplica,
    counts: &[(Namespace, usize)],
    materials: &'a [WrappedMaterial],
    age: KeyAge,
) -> GeneratedRecords<'a> {
    let count_versions = |records: &dyn Records| {
        view::count_under_epoch(records, materials[0].epoch).expect("an intact record")
    };
    let versions = count_versions(replica) + materials.len() as u64;
    let stored = replica.scan(&[], None, usize::MAX).expect("an intact replica");
    let mut records = GeneratedRecords { stored: stored.into_iter().collect(), copies: Vec::new() };
    let mut next = 0;
    for (namespace, count) in counts.iter().filter(|(_, count)| *count > 0) {
        let first = next;
        next += *count;
        for (key, value) in create_key(replica, namespace, first, &materials[first], age) {
            let Some(value) = value else { continue };
            if let Some(copies) = Copies::new(&key, &value, first..next, materials) {
                records.copies.push(copies);
            } else if count_versions(&BTreeMap::from([(key.clone(), value)])) > 0 {
                // This is the record that counts the versions under the KEK.
                records.stored.insert(key, trust::encode(&versions));
            }
        }
    }
    records
}

/// Returns the changes with which the state machine would create key `number`.
fn create_key(
    replica: &SurvivingReplica,
    namespace: &Namespace,
    number: usize,
    material: &WrappedMaterial,
    age: KeyAge,
) -> Changes {
    let key = new_key(0, namespace.clone(), KeyName::new(name(number)).expect("a valid name"));
    let creation = CreateKey { id: KeyId(id(number)), wrapped: material.clone(), ..key };
    let now = view::now(replica).expect("an intact replica");
    let by = Principal::Token(view::tokens(replica).expect("an intact replica")[0].id);
    // Only the records that are stored under the key's id are copied.
    let operation = OperationId(match age {
        KeyAge::JustCreated => id(number),
        KeyAge::Old => [1; 16],
    });
    let command = Command { operation, at: now, by, ..client_command(0, creation.into()) };
    let position = (replica.term(), replica.last_index());
    let (effects, outcome) = model::apply(replica, position, &command).expect("an intact replica");
    outcome.expect("the key is valid");
    effects.changes
}
