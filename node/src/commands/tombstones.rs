//! Reads and verifies the tombstone list that is given to `restore`.

use std::path::Path;

use crypto::sign::OperatorPublic;
use crypto::signed::{SignedStatement, SignedStatementError, TOMBSTONES};
use hex::FromHex;
use model::{
    AccessTombstones, Cluster, Compromise, MaterialId, Phase, Principal, Revocation, Tombstone,
    TombstoneState, Tombstones,
};
use model_types::{ClusterId, KeyId, Lineage, Name, Namespace, Scope, Serial, Time, Version};

use super::shared::text;
use crate::logging::print_stderr;

/// Reads a list for a backup of `cluster`, which will be restored in the state format `format`.
pub(super) fn read_tombstones(file: &Path, cluster: &Cluster) -> Result<Tombstones, String> {
    let contents = files::read_long_text(file).map_err(text)?;
    parse_list(&contents, cluster).map_err(|error| format!("{}: {error}", file.display()))
}

fn parse_list(contents: &str, cluster: &Cluster) -> Result<Tombstones, String> {
    let signed = SignedStatement::parse(contents).map_err(text)?;
    let parsed = serde_json::from_slice::<wire::TombstoneList>(signed.unverified().1);
    // An unrelated cluster has other operators too, so its list would fail as badly signed.
    if parsed
        .as_ref()
        .is_ok_and(|list| Lineage::parse(&list.keys.lineage_id) != Some(cluster.lineage))
    {
        return Err("the tombstones belong to another lineage than the backup".into());
    }
    let operators: Vec<_> = cluster.operators.keys.iter().copied().map(OperatorPublic).collect();
    let threshold = usize::from(cluster.operators.threshold);
    signed.verify(TOMBSTONES, &operators, threshold).map_err(|error| {
        if !matches!(error, SignedStatementError::TooFew { .. }) {
            return error.to_string();
        }
        format!(
            "{error}. The operators from the time of the backup must sign the list with `strongroom \
             operator sign`, even if they were replaced later"
        )
    })?;
    let wire::TombstoneList { keys: list, access } = parsed.map_err(text)?;
    check_tombstone_version(&list)?;
    let malformed = || "it contains a malformed tombstone".to_owned();
    Ok(Tombstones {
        cluster: ClusterId::parse(&list.cluster_id),
        index: list.index,
        list: list
            .tombstones
            .iter()
            .map(parse_tombstone)
            .collect::<Option<_>>()
            .ok_or_else(malformed)?,
        access: access.map(|access| parse_access(&access).ok_or_else(malformed)).transpose()?,
    })
}

fn parse_tombstone(tombstone: &wire::Tombstone) -> Option<Tombstone> {
    let forbidden = match tombstone.state {
        wire::TombstoneState::Disabled => TombstoneState::Disabled,
        wire::TombstoneState::Destroyed => TombstoneState::Destroyed,
        wire::TombstoneState::DestructionScheduled => {
            TombstoneState::DestructionScheduled { at: Time(tombstone.destroy_at?.0) }
        }
        wire::TombstoneState::Unknown => return None,
    };
    let final_phase = match tombstone.compromised.clone() {
        Some(wire::Compromise { at, occurred_at, reason }) => {
            let occurred_at = occurred_at.map(|at| Time(at.0));
            Some(Phase::Compromised(Box::new(Compromise { at: Time(at.0), occurred_at, reason })))
        }
        None => tombstone.deactivated.then_some(Phase::Deactivated),
    };
    Some(Tombstone {
        key: KeyId::parse(&tombstone.key_id)?,
        version: tombstone.version.map(Version),
        forbidden,
        final_phase,
        still_processes: tombstone.still_processes,
        destroyed_at: tombstone.destroyed_at.map(|at| Time(at.0)),
        material: tombstone.material.iter().map(parse_material).collect::<Option<_>>()?,
        awaits_import: tombstone.awaits_import,
    })
}

fn parse_material(material: &wire::TombstoneMaterial) -> Option<MaterialId> {
    let fingerprint = material.import_fingerprint.as_ref().map(FromHex::from_hex);
    Some(MaterialId {
        version: Version(material.version),
        created_at: Time(material.created_at.0),
        import_fingerprint: fingerprint.transpose().ok()?,
    })
}

/// Checks the format version of a tombstone list (the keys revoked since a backup). Fails if it is
/// too new for this program. Warns if the list is too old to represent compromised
/// keys, which are then restored as merely disabled.
fn check_tombstone_version(list: &wire::Tombstones) -> Result<(), String> {
    let version = list.version.unwrap_or(1);
    let newest = wire::Tombstones::VERSION;
    if version > newest {
        return Err(format!(
            "the list has version {version}, and this program reads up to {newest}: use a newer program"
        ));
    }
    if version == 1
        && list
            .tombstones
            .iter()
            .any(|tombstone| tombstone.state != wire::TombstoneState::Destroyed)
    {
        print_stderr(format_args!(
            "warning: with a version 1 list of tombstones, keys that were compromised or deactivated \
             after the backup are only disabled: mark them again before you enable any key"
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
    let hashes = list.public_key_hashes.iter().map(FromHex::from_hex);
    Some(AccessTombstones {
        at: Time(list.at.0),
        valid: list.valid.iter().map(FromHex::from_hex).collect::<Result<_, _>>().ok()?,
        revoked_principals: revoked.collect::<Option<_>>()?,
        denied_credentials: denied.collect::<Option<_>>()?,
        revoked_certificates: certificates.collect::<Option<_>>()?,
        public_key_hashes: hashes.collect::<Result<_, _>>().ok()?,
        rules: list.rules.clone().map(FromIterator::from_iter),
        restrictions: match &list.restrictions {
            Some(listed) => Some(parse_restrictions(listed)?),
            None => None,
        },
    })
}

fn parse_restrictions(listed: &wire::ListedRestrictions) -> Option<model::ListedRestrictions> {
    let keys = listed.keys.iter().map(|key| {
        Some(model::KeyRestrictions {
            key: KeyId::parse(&key.key_id)?,
            is_policy_only: key.policy_only,
            deletion_protection: key.deletion_protection,
        })
    });
    let machines = listed.machines.iter().map(|machine| {
        Some(model::MachineRestrictions {
            namespace: Namespace::new(&machine.namespace).ok()?,
            name: Name::new(&machine.name).ok()?,
            ids: machine
                .ids
                .iter()
                .map(|id| model_types::MachineId::parse(id))
                .collect::<Option<_>>()?,
            banned_until: machine.banned_until.map(|end| Time(end.0)),
        })
    });
    let revoked = listed.revoked_bootstrap_keys.iter().map(FromHex::from_hex);
    Some(model::ListedRestrictions {
        keys: keys.collect::<Option<_>>()?,
        policies: listed.policies.iter().map(parse_policy).collect::<Option<_>>()?,
        machines: machines.collect::<Option<_>>()?,
        revoked_bootstrap_keys: revoked.collect::<Result<_, _>>().ok()?,
    })
}

fn parse_policy(listed: &wire::ForbidPolicy) -> Option<model::ForbidPolicy> {
    let id = Name::new(&listed.id).ok()?;
    Some(model::ForbidPolicy {
        namespace: listed.namespace.as_ref().map(Namespace::new).transpose().ok()?,
        key: match &listed.key_id {
            Some(id) => Some(KeyId::parse(id)?),
            None => None,
        },
        id,
        text: listed.text.clone(),
    })
}

pub(super) fn parse_forbids(text: &str) -> model::Forbids {
    let id = Name::new("restored").expect("the id is plain");
    let parsed = policy::Policy::parse(Scope::Cluster, id, text);
    model::Forbids {
        text: parsed.forbids_text(),
        singles_out: parsed.statements().iter().any(policy::Statement::is_targeted_forbid),
    }
}
