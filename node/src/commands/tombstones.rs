//! Reads and verifies the tombstone list that is given to `restore`.

use std::path::Path;

use crypto::sign::OperatorPublic;
use crypto::signed::{SignedStatement, TOMBSTONES};
use hex::FromHex;
use model::{
    AccessTombstones, Cluster, Compromise, LIFECYCLE_FORMAT, Phase, Principal, Revocation,
    Tombstone, TombstoneState, Tombstones, view,
};
use model_types::{KeyId, Lineage, Serial, Time, Version};

use super::backup::LoadedBackup;
use super::shared::text;
use crate::logging::print_stderr;

/// A tombstone list whose signatures are verified.
pub(super) struct TombstoneList {
    pub(super) keys: Tombstones,
    access: Option<AccessTombstones>,
}

pub(super) fn read_tombstones(file: &Path, cluster: &Cluster) -> Result<TombstoneList, String> {
    let to_error = |error: String| format!("{}: {error}", file.display());
    let read = files::read_long_text(file).map_err(text)?;
    let signed =
        SignedStatement::parse(read.trim()).map_err(|error| to_error(error.to_string()))?;
    let operators: Vec<_> = cluster.operators.keys.iter().copied().map(OperatorPublic).collect();
    let threshold = usize::from(cluster.operators.threshold);
    let statement = signed.verify(TOMBSTONES, &operators, threshold);
    let statement = statement.map_err(|error| to_error(error.to_string()))?;
    let wire::TombstoneList { keys: list, access } =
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
        let version = tombstone.version.map(Version);
        let still_processes = tombstone.still_processes;
        let destroyed_at = tombstone.destroyed_at.map(|at| Time(at.0));
        Some(Tombstone { key, version, forbidden, final_phase, still_processes, destroyed_at })
    });
    let access = access.map(|access| parse_access(&access).ok_or_else(malformed)).transpose()?;
    let keys = Tombstones {
        cluster: model_types::ClusterId::parse(&list.cluster_id),
        index: list.index,
        list: entries.collect::<Option<_>>().ok_or_else(malformed)?,
        certificates: access
            .iter()
            .flat_map(|access| access.revoked_certificates.clone())
            .collect(),
    };
    Ok(TombstoneList { keys, access })
}

/// Checks the format version of a tombstone list (the keys revoked since a backup). Fails if it is
/// too new for this program. Warns if the list or the backup is too old to represent compromised
/// keys, which are then restored as merely disabled.
fn check_tombstone_version(list: &wire::Tombstones, cluster: &Cluster) -> Result<(), String> {
    let version = list.version.unwrap_or(1);
    let newest = wire::Tombstones::VERSION;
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

fn parse_access(list: &wire::AccessTombstones) -> Option<AccessTombstones> {
    let revoked = list
        .revoked_principals
        .iter()
        .map(|revoked| Some((Principal::parse(&revoked.principal)?, Time(revoked.not_before?.0))));
    let denied = list
        .refused_credentials
        .iter()
        .map(|refused| Some((FromHex::from_hex(&refused.sha256).ok()?, Time(refused.until.0))));
    let certificates = list.revoked_certificates.iter().map(|revoked| {
        Some(Revocation {
            key: KeyId::parse(&revoked.key_id)?,
            serial: Serial::parse(&revoked.serial)?,
            at: Time(revoked.revoked_at.0),
            reason: revoked.reason,
            sequence: 0,
        })
    });
    Some(AccessTombstones {
        at: Time(list.at.0),
        valid: list.valid.iter().map(FromHex::from_hex).collect::<Result<_, _>>().ok()?,
        revoked_principals: revoked.collect::<Option<_>>()?,
        denied_credentials: denied.collect::<Option<_>>()?,
        revoked_certificates: certificates.collect::<Option<_>>()?,
    })
}

/// Returns the list's revocations of access, or warns that it has none that are newer than the backup.
pub(super) fn revocations_since(
    backup: &LoadedBackup,
    list: Option<&TombstoneList>,
) -> Result<Option<AccessTombstones>, String> {
    let cause = match list {
        None => "there is no tombstone list",
        Some(TombstoneList { access: None, .. }) => "the tombstone list covers only keys",
        Some(TombstoneList { keys, access: Some(access) }) => {
            // The log indexes of different clusters cannot be compared.
            let is_newer = if keys.cluster == Some(backup.cluster.id) {
                keys.index >= backup.summary.index
            } else {
                access.at > view::now(&backup.records).map_err(text)?
            };
            if is_newer {
                let at = wire::Time(access.at.0);
                print_stderr(format_args!("credentials that were revoked up to {at} stay revoked"));
                return Ok(Some(access.clone()));
            }
            "the tombstone list is older than the backup"
        }
    };
    print_stderr(format_args!(
        "warning: {cause}, so credentials that were revoked after the backup can be resumed"
    ));
    Ok(None)
}
