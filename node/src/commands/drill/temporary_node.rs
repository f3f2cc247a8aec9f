//! Restores a backup into a node that has storage and an HSM, but runs neither Raft nor a service.
//!
//! If the process is killed, the files that remain give no access: the HSM's PIN and the bootstrap
//! token exist only in memory, and no operator has signed the node's membership.

use std::path::Path;

use backup_store::BackupFailure::{self, Damaged, Inconclusive};
use backup_store::LoadedBackup;
use crypto::kit::KitPrivateKey;
use hsm::{PoolOptions, Slot, TokenConfig};
use model::{Member, MembershipState, Records};
use model_types::{MemberRole, Time};
use raft_store::SurvivingReplica;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use super::check_stop;
use crate::commands::restore::{import_backup_keks, plan_from_backup};
use crate::commands::shared::text;
use crate::commands::succession::{
    OldCredentials, StorageOptions, SuccessorOptions, member_statement, seed_replica,
};
use crate::data_dir::DataDir;

const NAME: &str = "drill";
/// A busy or suspended machine must not make a key look damaged.
const HSM_DEADLINE: std::time::Duration = std::time::Duration::from_hours(24);

/// Restores `backup` in `directory`, and calls `inspect` with the node's state and HSM. Blocks.
///
/// The backup's checksums and KEKs are verified already, so failures of the node's files or of its
/// HSM say nothing about the backup.
pub(super) fn with_restored_node<T>(
    directory: &Path,
    backup: &LoadedBackup,
    kit: &KitPrivateKey,
    stop: &CancellationToken,
    inspect: impl FnOnce(&dyn Records, &Slot) -> Result<T, String>,
) -> Result<T, BackupFailure> {
    let dir = DataDir::lock(directory).map_err(inconclusive)?;
    let slot = create_slot(directory).map_err(Inconclusive)?;
    let outcome = restore(&dir, &slot, backup, kit, stop).and_then(|replica| {
        let outcome = inspect(&replica, &slot).map_err(Damaged);
        replica.close();
        outcome
    });
    Handle::current().block_on(slot.close());
    outcome
}

/// Creates a token whose PIN exists only in memory.
pub(in crate::commands) fn create_slot(directory: &Path) -> Result<Slot, String> {
    let mut pin = Zeroizing::new([0; 32]);
    crypto::random(pin.as_mut_slice()).map_err(text)?;
    let pin = hex::encode(pin.as_slice()).into();
    let token = TokenConfig::Embedded { path: directory.join("token"), pin };
    Slot::open(token, PoolOptions { deadline: HSM_DEADLINE, ..PoolOptions::default() })
        .map_err(text)
}

fn restore(
    dir: &DataDir,
    slot: &Slot,
    backup: &LoadedBackup,
    kit: &KitPrivateKey,
    stop: &CancellationToken,
) -> Result<SurvivingReplica, BackupFailure> {
    let runtime = Handle::current();
    let keys = runtime.block_on(slot.node_keys(NAME)).map_err(inconclusive)?;
    let shares = runtime
        .block_on(import_backup_keks(slot, &keys, backup, Some(kit)))
        .map_err(Inconclusive)?;
    check_stop(stop).map_err(Inconclusive)?;
    let statement = member_statement(&backup.cluster, NAME, &keys);
    let member = Member {
        node: statement.node,
        name: NAME.into(),
        signatures: Vec::new(),
        statement: statement.to_bytes(),
        api_address: String::new(),
        peer_address: String::new(),
        zone: None,
        role: MemberRole::Voter,
        standing: MembershipState::Admitted,
        joined_at: Time::default(),
    };
    let options = SuccessorOptions {
        coverage: None,
        member,
        reason: String::new(),
        credentials: OldCredentials::Drop,
        tombstones: None,
        audit_from: u64::MAX,
        audit_details: Vec::new(),
    };
    let storage = StorageOptions { format_max: model::FORMAT, audit_disk: None };
    let successor = plan_from_backup(&storage, backup, options, shares).map_err(Damaged)?;
    seed_replica(dir, &storage, successor, &backup.records, None).map_err(Inconclusive)?;
    check_stop(stop).map_err(Inconclusive)?;
    let local = dir.read(NAME).map_err(inconclusive)?;
    let local = local.ok_or_else(|| inconclusive("the restore created no node"))?;
    SurvivingReplica::open(&storage.replica_config(dir, &local)).map_err(inconclusive)
}

fn inconclusive(error: impl std::fmt::Display) -> BackupFailure {
    Inconclusive(error.to_string())
}
