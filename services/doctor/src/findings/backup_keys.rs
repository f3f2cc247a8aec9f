//! The findings about the keys and the destination of backups, and about the drills that test them.

use backup_store::DrillGap;
use model::BackupTarget;
use model_types::NodeId;
use values::Finding;

use super::{serious, warning};
use crate::facts::Facts;
use crate::fixes::{self, STATUS};

pub(super) fn differing_targets(facts: &Facts) -> Option<Finding> {
    let describe = |(target, nodes): &(BackupTarget, Vec<NodeId>)| {
        let members = facts.members.iter().filter(|member| nodes.contains(&member.id));
        let names: Vec<_> = members.map(|member| member.name.as_str()).collect();
        let server = target.endpoint.as_ref().map_or_default(|url| format!(" at {url}"));
        let recipients: Vec<_> = target.recipients.iter().map(String::as_str).collect();
        format!(
            "{} in {}{server} for {}",
            names.join(", "),
            target.destination,
            recipients.join(", ")
        )
    };
    let groups: Vec<_> = facts.backup_targets.iter().map(describe).collect();
    let message = format!(
        "The nodes store their backups in different destinations or for different recipients: {}. \
         What a restore needs depends on which node wrote last. Give every node the same `[backup]` \
         section, and restart one node at a time.",
        groups.join("; ")
    );
    (groups.len() > 1).then(|| warning("backup_settings_differ", &message, STATUS))
}

pub(super) fn classic_recipients(facts: &Facts) -> Option<Finding> {
    let message = "Backups are encrypted to a classical X25519 key, so a future quantum computer could \
                   open a copy that is stolen today. Once no node runs release 0.5, replace it with a \
                   hybrid post-quantum key, as docs/operating/recovery.md describes.";
    let fix = "strongroom backup keygen --out backup-new.key > backup-new.pub";
    let is_classic = facts.backup_targets.iter().any(|(target, _)| !target.is_hybrid());
    is_classic.then(|| warning("classical_backup_key", message, fix))
}

pub(super) fn drill(facts: &Facts) -> Option<Finding> {
    let kits: Vec<_> = facts.kits.iter().map(|kit| kit.id).collect();
    let gap = facts.drills.check(&kits).err()?;
    let fix = fixes::drill(facts);
    if matches!(gap, DrillGap::Failed(_)) {
        let message =
            format!("{gap}. Its audit record, with the action `record_drill`, has the cause.");
        return Some(serious("drill_failed", &message, &fix));
    }
    let message = format!("{gap}. Only a drill shows that a backup and the kit's shares work.");
    Some(warning("no_drill", &message, &fix))
}
