//! `strongroom restore`: creates a new cluster from a backup, on an empty node.
//!
//! Before changing anything, it verifies the whole backup, the operator signatures, and that the HSM
//! can obtain every KEK in use. The HSM may already hold a KEK, may have belonged to a member of
//! the old cluster, or may receive the KEK from a recovery kit.
//!
//! The node's server may be stopped, or running without a cluster.

mod empty_node;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use backup_store::LoadedBackup;
use cli::backup::StateSelection;
use crypto::kit::KitPrivateKey;
use hsm::{NodeKeys, Slot};
use model::{KekEpoch, Records, SuccessionCause, view};
use model_types::Epoch;
use raft_store::backup::BackupSummary;
use trust::{KitStatement, MemberStatement};

use self::empty_node::EmptyNode;
use super::archives::{AuditImport, ImportOptions, place_beside};
use super::backup_source::{self, Purpose};
use super::init::readmit_expected;
use super::kits::escrowed_kek;
use super::shared::{CONFIG, run_offline, text};
use super::succession::{
    OldCredentials, PlannedSuccessor, Predecessor, Signers, Startup, StorageOptions,
    SuccessorOptions, import_keks, needed_epochs, plan_successor, seed_replica,
};
use super::sysexits::{CommandError, Sysexits};
use super::tombstones::read_tombstones;
use crate::admin::AdminClient;
use crate::config::Config;
use crate::logging::print_stderr;
use crate::slot;

#[derive(clap::Args, Debug)]
pub(crate) struct Restore {
    /// The configuration file of the new cluster's first node; its data directory must be empty.
    /// If its server is running and has `[bootstrap]`, the other expected nodes join at once
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    /// A folder or `s3://BUCKET/PREFIX` to restore its most recent state, or one backup file
    #[arg(long, value_name = "BACKUP")]
    from: PathBuf,
    #[command(flatten)]
    state: StateSelection,
    /// The private key that decrypts the backup (an age identity file); repeat it to add the
    /// earlier keys, which open older audit archives
    #[arg(long, value_name = "F", required = true)]
    identity: Vec<PathBuf>,
    /// The files with the secret shares of a recovery kit, as many as the kit requires;
    /// repeatable. Not needed if this node's HSM has the KEK, is itself a kit, or belonged to a
    /// member of the old cluster
    #[arg(long = "kit-share", value_name = "F", num_args = 1..)]
    kit_shares: Vec<PathBuf>,
    /// The keys and credentials that were revoked since the backup, from `strongroom backup tombstones`
    #[arg(long, value_name = "F")]
    tombstones: Option<PathBuf>,
    /// Keep the backup's tokens, machine secrets, certificates, grants, issuers and ACME accounts,
    /// suspended until `strongroom credential resume`; default: delete them
    #[arg(long)]
    suspend_credentials: bool,
    /// The folder or bucket with the audit archive; default: the one that `--from` names or is in
    #[arg(long, value_name = "DIR")]
    audit: Option<PathBuf>,
    /// Do not import the audit archive, so that the audit log has only the records since the restore
    #[arg(long, conflicts_with = "audit")]
    no_audit: bool,
    #[command(flatten)]
    signers: Signers,
    /// The reason for the restore, which the new cluster records
    #[arg(long, default_value = "")]
    reason: String,
    /// Print shell `export` lines instead of JSON
    #[arg(long)]
    shell: bool,
    #[command(flatten)]
    sysexits: Sysexits,
}

pub(crate) fn run(restore: Restore) -> ExitCode {
    let file = restore.config.clone();
    run_offline(&file, restore.sysexits, |config| restore_cluster(config, restore))
}

async fn restore_cluster(config: Config, restore: Restore) -> Result<(), CommandError> {
    let Restore { from, identity, kit_shares, tombstones, audit, signers, reason, .. } = restore;
    let operators = signers.read_keys()?;
    EmptyNode::check_server(&config).await?;
    // Use the data directory's disk, because a container's temporary directory is often in memory.
    let disk = config.data_dir.ancestors().find(|dir| dir.is_dir());
    let disk = disk.unwrap_or(Path::new(".")).to_owned();
    let audit_disk =
        config.audit.dir.iter().flat_map(|dir| dir.ancestors()).find(|dir| dir.is_dir());
    let audit_disk = audit_disk.unwrap_or(&disk).to_owned();
    let read = tokio::task::spawn_blocking(move || {
        let identities = backup_source::identities(&identity)?;
        let scratch = || backup_source::scratch_file(&disk);
        let (mut backup, mut coverage) =
            backup_source::read(&from, &identities, restore.state, Purpose::Restore, &scratch)
                .map_err(text)?;
        let import = match audit.or_else(|| place_beside(&from)) {
            _ if restore.no_audit => Err("--no-audit was given".to_owned()),
            None => Err("--audit must name the archive of a backup on standard input".to_owned()),
            Some(place) => {
                let includes_later = restore.state.until.is_none();
                let options = ImportOptions { place: &place, disk: &audit_disk, includes_later };
                AuditImport::prepare(&options, identities, &mut backup)
            }
        };
        coverage.other_warnings.extend(match &import {
            Ok(import) => import.warnings.clone(),
            Err(cause) => {
                vec![format!("the audit log continues without its earlier records: {cause}")]
            }
        });
        Ok::<_, String>((backup, coverage, import.ok()))
    });
    let (backup, coverage, mut archives) = read.await.map_err(text)??;
    let verdict = if coverage.problems.is_empty() { "intact" } else { "INCOMPLETE" };
    print_stderr(format_args!(
        "the backup is {verdict}: cluster {} at index {}, {} records, complete up to {}",
        backup.summary.cluster, backup.summary.index, backup.summary.records, coverage.complete_at
    ));
    if let Some(origin) = &coverage.origin {
        print_stderr(format_args!("that cluster was {origin}"));
    }
    let tombstones = tombstones.map(|file| read_tombstones(&file, &backup.cluster));
    let tombstones = tombstones.transpose()?;
    let credentials =
        if restore.suspend_credentials { OldCredentials::Suspend } else { OldCredentials::Drop };
    let kit = combine(&kit_shares)?;

    let node = EmptyNode::take(&config).await?;
    let startup = match (node.has_server(), config.bootstrap.is_some() && signers.are_all_local()) {
        (false, _) => Startup::Manual,
        (true, false) => Startup::ServerRuns,
        (true, true) => Startup::Automatic,
    };
    let import = async |slot: &Slot, keys: &NodeKeys| {
        let member = signers.sign_first_member(&operators, &config, keys, &backup.records)?;
        Ok::<_, CommandError>((
            member,
            import_backup_keks(slot, keys, &backup, kit.as_ref()).await?,
        ))
    };
    let (_, (member, shares)) = slot::with(&config, import).await?;
    drop(kit);
    print_stderr(format_args!("the HSM can unwrap every key in the backup; building the state"));
    let audit_from = archives.as_ref().map_or(u64::MAX, |it| it.oldest);
    let audit_details = archives.iter().flat_map(|import| import.details.clone()).collect();
    let coverage = Some(coverage);
    let options = SuccessorOptions {
        member,
        reason,
        credentials,
        tombstones,
        audit_from,
        audit_details,
        coverage,
    };
    let storage = StorageOptions::from_config(&config);
    let report = tokio::task::spawn_blocking(move || {
        let dir = node.dir();
        let successor = plan_from_backup(&storage, &backup, options, shares)?;
        let records = &backup.records;
        if let Some(archives) = &archives {
            archives.save_unverified(dir.path());
        }
        let mut leaves = archives.as_mut().map(|archives| archives.batches(records));
        seed_replica(dir, &storage, successor, records, leaves.as_mut().map(|leaves| leaves as _))
    });
    let report = report.await.map_err(text)??;
    report.print_notes(startup);
    if restore.shell { report.print_exports(&config.api_address()) } else { report.print_json() }?;
    if startup == Startup::Automatic {
        readmit_expected(&AdminClient::new(&config.data_dir), &operators).await.map_err(
            |reason| {
                format!(
                    "the cluster is restored, but the other nodes cannot join yet: {reason}. Run \
                 `strongroom init --renew-grant` on this node, or join them by hand"
                )
            },
        )?;
    }
    Ok(())
}

/// Imports every KEK that a backup needs into the HSM, and returns the HSM's shares of them.
pub(super) async fn import_backup_keks(
    slot: &Slot,
    keys: &NodeKeys,
    backup: &LoadedBackup,
    kit: Option<&KitPrivateKey>,
) -> Result<BTreeMap<Epoch, Vec<u8>>, String> {
    let shares = |epoch: &KekEpoch| find_shares(&backup.records, keys, kit, epoch);
    import_keks(slot, &needed_epochs(&backup.records)?, shares).await
}

/// Plans the cluster that a backup is restored as.
pub(super) fn plan_from_backup(
    storage: &StorageOptions,
    backup: &LoadedBackup,
    options: SuccessorOptions,
    shares: BTreeMap<Epoch, Vec<u8>>,
) -> Result<PlannedSuccessor, String> {
    let BackupSummary { index, term, .. } = backup.summary;
    let records = &backup.records;
    let predecessor =
        Predecessor { records, cause: SuccessionCause::Restored, term, index, last_term: term };
    plan_successor(storage, &predecessor, options, shares)
}

fn combine(shares: &[PathBuf]) -> Result<Option<KitPrivateKey>, String> {
    if shares.is_empty() {
        return Ok(None);
    }
    cli::kit::combine(shares).map(Some).map_err(|failure| format!("the recovery kit: {failure}"))
}

/// Returns the copies of a KEK that this node's HSM may be able to import. If the HSM belonged to a
/// member of the old cluster or is a recovery kit, the backup has such copies. With the kit's shares,
/// the KEK is also decrypted and wrapped for this HSM.
fn find_shares(
    records: &impl Records,
    keys: &NodeKeys,
    kit: Option<&KitPrivateKey>,
    epoch: &KekEpoch,
) -> Result<Vec<Vec<u8>>, String> {
    let mut shares = Vec::new();
    for member in view::members(records).map_err(text)? {
        let statement: Option<MemberStatement> = trust::decode(&member.statement).ok();
        let own = statement.is_some_and(|decoded| decoded.enrolment == keys.enrolment_spki);
        shares.extend(epoch.shares.get(&member.node).filter(|_| own).cloned());
    }
    for registered in view::kits(records).map_err(text)? {
        let statement: KitStatement = trust::decode(&registered.statement).map_err(text)?;
        if statement.public == keys.enrolment_spki {
            shares.extend(view::escrow_copies(records, epoch.epoch, statement.id).map_err(text)?);
        }
    }
    let Some(kit) = kit else { return Ok(shares) };
    let from_kit = escrowed_kek(records, kit, epoch).and_then(|escrowed| {
        let share = kit.rewrap(&escrowed, &keys.enrolment_spki);
        share.map_err(|error| format!("the recovery kit: {error}"))
    });
    match from_kit {
        Ok(share) => shares.push(share),
        Err(error) if shares.is_empty() => return Err(error),
        Err(_) => {}
    }
    Ok(shares)
}
