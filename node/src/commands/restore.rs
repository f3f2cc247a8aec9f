//! `strongroom restore`: creates a new cluster from a backup, on an empty node.
//!
//! Before changing anything, it verifies the whole backup, the operator signatures, and that the HSM
//! can obtain every KEK in use. The HSM may already hold a KEK, may have belonged to a member of
//! the old cluster, or may receive the KEK from a recovery kit.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crypto::kit::KitPrivateKey;
use crypto::sign::OperatorPublic;
use crypto::signed::{SignedStatement, TOMBSTONES};
use hsm::{NodeKeys, Slot};
use model::{
    Cluster, Compromise, KekEpoch, LIFECYCLE_FORMAT, Phase, Records, SuccessionCause, Tombstone,
    TombstoneState, Tombstones, view,
};
use model_types::{KeyId, KitId, Lineage, Time, Version};
use raft_store::backup::BackupSummary;
use trust::MemberStatement;

use super::archives::AuditArchives;
use super::backup;
use super::shared::{CONFIG, run_offline, text};
use super::succession::{
    Predecessor, Signers, SuccessorOptions, import_keks, needed_epochs, plan_successor,
    seed_replica,
};
use super::sysexits::{CommandError, Sysexits};
use crate::config::Config;
use crate::data_dir::DataDir;
use crate::logging::print_stderr;
use crate::slot;

#[derive(clap::Args, Debug)]
pub(crate) struct Restore {
    /// The configuration file of the new cluster's first node; its data directory must be empty
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    /// The backup file
    #[arg(long, value_name = "BACKUP")]
    from: PathBuf,
    /// The private key that decrypts the backup (an age identity file)
    #[arg(long, value_name = "F")]
    identity: PathBuf,
    /// A file with one secret share of a recovery kit; repeat for as many shares as the kit
    /// requires. Not needed if this node's HSM has the KEK or belonged to a member of the old
    /// cluster
    #[arg(long = "kit-share", value_name = "F")]
    kit_shares: Vec<PathBuf>,
    /// The list of keys destroyed or revoked since the backup, from `strongroom backup tombstones`
    #[arg(long, value_name = "F")]
    tombstones: Option<PathBuf>,
    /// The folder of the scheduled backups, from which to restore the archived audit log
    #[arg(long, value_name = "DIR")]
    audit: Option<PathBuf>,
    #[command(flatten)]
    signers: Signers,
    /// The reason for the restore, which the new cluster records
    #[arg(long, default_value = "")]
    reason: String,
    #[command(flatten)]
    sysexits: Sysexits,
}

pub(crate) fn run(restore: Restore) -> ExitCode {
    let file = restore.config.clone();
    run_offline(&file, restore.sysexits, |config| restore_cluster(config, restore))
}

async fn restore_cluster(config: Config, restore: Restore) -> Result<(), CommandError> {
    let Restore { from, identity, kit_shares, tombstones, audit, signers, reason, .. } = restore;
    // Use the data directory's disk, because a container's temporary directory is often in memory.
    let disk = config.data_dir.ancestors().find(|dir| dir.is_dir());
    let scratch = backup::scratch_file(disk.unwrap_or(Path::new(".")))?;
    let read = tokio::task::spawn_blocking(move || {
        let identities = backup::identities(&identity)?;
        let backup = backup::read_backup(&from, &identities, scratch)?;
        let archives = AuditArchives::verify(audit.as_deref(), identities, &backup.records)?;
        Ok::<_, String>((backup, archives))
    });
    let (backup, archives) = read.await.map_err(text)??;
    print_stderr(format_args!(
        "the backup is intact: cluster {} at index {}, {} records",
        backup.summary.cluster, backup.summary.index, backup.summary.records
    ));
    let tombstones = tombstones.map(|file| read_tombstones(&file, &backup.cluster)).transpose()?;
    match &tombstones {
        None => print_stderr(format_args!(
            "without --tombstones, keys that were compromised, destroyed or revoked after the \
             backup return to their state in the backup"
        )),
        Some(list) if list.index < backup.summary.index => print_stderr(format_args!(
            "the list of tombstones (index {}) is older than the backup: it can only add \
             restrictions, not lift them",
            list.index
        )),
        Some(_) => {}
    }
    let kit = combine(&kit_shares)?;

    let dir = DataDir::lock(&config.data_dir)?;
    if dir.read(&config.name)?.is_some() || dir.has_replica() {
        let dir = config.data_dir.display();
        return Err(format!("{dir} belongs to a node already: restore on an empty one").into());
    }
    let needed = needed_epochs(&backup.records)?;
    let import = async |slot: &Slot, keys: &NodeKeys| {
        let member = signers.sign_first_member(&config, keys, &backup.records)?;
        let share = |epoch: &KekEpoch| find_share(&backup.records, keys, kit.as_ref(), epoch);
        Ok::<_, CommandError>((member, import_keks(slot, &needed, share).await?))
    };
    let (_, (member, shares)) = slot::with(&config, import).await?;
    drop(kit);
    print_stderr(format_args!("the HSM can unwrap every key in the backup; building the state"));
    let audit_from = archives.as_ref().map_or(u64::MAX, |it| it.oldest);
    let options = SuccessorOptions { member, reason, drop_tokens: true, tombstones, audit_from };
    let report = tokio::task::spawn_blocking(move || {
        let BackupSummary { index, term, .. } = backup.summary;
        let records = &backup.records;
        let predecessor =
            Predecessor { records, cause: SuccessionCause::Restored, term, index, last_term: term };
        let successor = plan_successor(&config, &predecessor, options, shares)?;
        if let Some(archives) = &archives {
            archives.save_unverified(&config.data_dir, records)?;
        }
        let mut leaves = archives.as_ref().map(|it| it.batches(records));
        seed_replica(&dir, &config, successor, records, leaves.as_mut().map(|it| it as _))
    });
    Ok(report.await.map_err(text)??.print()?)
}

fn read_tombstones(file: &Path, cluster: &Cluster) -> Result<Tombstones, String> {
    let to_error = |error: String| format!("{}: {error}", file.display());
    let read = files::read_text(file).map_err(text)?;
    let signed =
        SignedStatement::parse(read.trim()).map_err(|error| to_error(error.to_string()))?;
    let operators: Vec<_> = cluster.operators.keys.iter().copied().map(OperatorPublic).collect();
    let threshold = usize::from(cluster.operators.threshold);
    let statement = signed.verify(TOMBSTONES, &operators, threshold);
    let statement = statement.map_err(|error| to_error(error.to_string()))?;
    let list: wire::Tombstones =
        serde_json::from_slice(statement).map_err(|error| to_error(error.to_string()))?;
    if Lineage::parse(&list.lineage_id) != Some(cluster.lineage) {
        return Err(to_error("the tombstones belong to another lineage than the backup".into()));
    }
    check_tombstone_version(&list, cluster).map_err(to_error)?;
    let malformed = || to_error("it contains a malformed tombstone".into());
    let entries = list.tombstones.iter().map(|tombstone| {
        let forbidden = match (tombstone.state, tombstone.destroy_at) {
            (wire::TombstoneState::Disabled, _) => TombstoneState::Disabled,
            (wire::TombstoneState::Destroyed, _) => TombstoneState::Destroyed,
            (wire::TombstoneState::DestructionScheduled, Some(at)) => {
                TombstoneState::DestructionScheduled { at: Time(at.0) }
            }
            (wire::TombstoneState::DestructionScheduled, None)
            | (wire::TombstoneState::Unknown, _) => {
                return None;
            }
        };
        let key = KeyId::parse(&tombstone.key_id)?;
        let final_phase = match tombstone.compromised.clone() {
            Some(wire::Compromise { at, occurred_at, reason }) => {
                let (at, occurred_at) = (Time(at.0), occurred_at.map(|at| Time(at.0)));
                Some(Phase::Compromised(Box::new(Compromise { at, occurred_at, reason })))
            }
            None => tombstone.deactivated.then_some(Phase::Deactivated),
        };
        let (version, still_processes) =
            (tombstone.version.map(Version), tombstone.still_processes);
        Some(Tombstone { key, version, forbidden, final_phase, still_processes })
    });
    Ok(Tombstones {
        cluster: model_types::ClusterId::parse(&list.cluster_id),
        index: list.index,
        list: entries.collect::<Option<_>>().ok_or_else(malformed)?,
    })
}

/// Checks the format version of a tombstone list (the keys revoked since a backup). Fails if it is
/// too new for this program. Warns if the list or the backup is too old to represent compromised
/// keys, which are then restored as merely disabled.
fn check_tombstone_version(list: &wire::Tombstones, cluster: &Cluster) -> Result<(), String> {
    let (version, newest) = (list.version.unwrap_or(1), wire::Tombstones::VERSION);
    if version > newest {
        return Err(format!(
            "the list has version {version}, and this program reads up to {newest}: use a newer program"
        ));
    }
    let cause = match version {
        1 => "a version 1 list of tombstones",
        _ if cluster.format < LIFECYCLE_FORMAT => "a backup from before format 4",
        _ => return Ok(()),
    };
    if list.tombstones.iter().any(|tombstone| tombstone.state != wire::TombstoneState::Destroyed) {
        print_stderr(format_args!(
            "warning: with {cause}, keys that were compromised or deactivated after the backup are \
             only disabled: mark them again before you enable any key"
        ));
    }
    Ok(())
}

fn combine(shares: &[PathBuf]) -> Result<Option<KitPrivateKey>, String> {
    if shares.is_empty() {
        return Ok(None);
    }
    cli::kit::combine(shares).map(Some).map_err(|failure| format!("the recovery kit: {failure}"))
}

/// Returns a KEK from the backup, wrapped so that this node's HSM can import it. If the HSM
/// belonged to a member of the old cluster, the backup already has such a copy. Otherwise the KEK
/// is decrypted with the recovery kit and wrapped for this HSM.
fn find_share(
    records: &impl Records,
    keys: &NodeKeys,
    kit: Option<&KitPrivateKey>,
    epoch: &KekEpoch,
) -> Result<Option<Vec<u8>>, String> {
    for member in view::members(records).map_err(text)? {
        let statement: Option<MemberStatement> = trust::decode(&member.statement).ok();
        let own = statement.is_some_and(|decoded| decoded.enrolment == keys.enrolment_spki);
        if let Some(share) = epoch.shares.get(&member.node).filter(|_| own) {
            return Ok(Some(share.clone()));
        }
    }
    let Some(kit) = kit else { return Ok(None) };
    let escrow = view::escrow(records, epoch.epoch).map_err(text)?;
    let escrowed = escrow.get(&KitId(kit.id())).ok_or_else(|| {
        format!("epoch {} was not wrapped to this recovery kit yet, in this backup", epoch.epoch)
    })?;
    let share = kit.rewrap(escrowed, &keys.enrolment_spki);
    share.map(Some).map_err(|error| format!("the recovery kit: {error}"))
}
