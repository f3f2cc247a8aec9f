//! The findings about full backups and increments.

use model::CLOCK_JUMP_MAX;
use model_types::{NodeId, Span};
use values::Finding;

use super::{counted, serious, time, warning};
use crate::facts::{BACKUP_LAG_MAX, Facts, ForeignBackups};
use crate::fixes::{self, STATUS};

const BACKUP_AGE_MAX: Span = Span::from_hours(2 * 24);
/// How long lost files are reported, unless a drill passes earlier.
const LOSS_AGE_MAX: Span = Span::from_hours(7 * 24);

pub(super) fn recent_backup(facts: &Facts) -> Option<Finding> {
    if facts.current_chain().is_some() {
        return None;
    }
    let two_intervals =
        Span(facts.backup_interval.map_or(0, |interval| interval.0.saturating_mul(2)));
    let problem = match &facts.backup {
        None => "No backup of this cluster is known".to_owned(),
        Some(backup) if backup.at > facts.now.plus(CLOCK_JUMP_MAX) => {
            format!(
                "The age of the last backup is unknown, because it is dated {}",
                time(backup.at)
            )
        }
        Some(backup) if facts.now <= backup.at.plus(BACKUP_AGE_MAX.max(two_intervals)) => {
            return None;
        }
        Some(backup) => format!("The last backup is from {}", time(backup.at)),
    };
    let advice = match facts.backup_interval {
        Some(_) => "check the nodes' logs for the scheduled ones",
        None => "schedule more with a `[backup]` section in the nodes' configuration",
    };
    let message = format!("{problem}. Make one now, and {advice}.");
    Some(serious("no_backup", &message, &fixes::backup(facts)))
}

pub(super) fn backup_coverage(facts: &Facts) -> Option<Finding> {
    const ID: &str = "backup_not_covered";
    if facts.continuous.as_ref().is_some_and(|chain| chain.is_recoverable) {
        return None;
    }
    // A new backup helps only once a kit covers the active KEK.
    let backup = facts.backup.as_ref().filter(|_| facts.kits.iter().any(|kit| kit.escrowed))?;
    let fix = fixes::backup(facts);
    match &backup.contents {
        Some(contents) if facts.kits.iter().any(|kit| contents.kits.contains(&kit.id)) => {
            let message = "A recovery kit can open the last full backup, but not the newest increment. \
                           Wait until `strongroom status` shows that all keys are rewrapped.";
            facts.current_chain().map(|_| warning(ID, message, STATUS))
        }
        None if facts.first_kit_at < Some(backup.at) => {
            let message = "It is not known whether a recovery kit can open the last backup. The node \
                           that made it did not record its kits.";
            Some(warning(ID, message, &fix))
        }
        Some(_) | None => {
            let message = "No current recovery kit can open the last backup. Make a new one when \
                           `strongroom status` shows that all keys are rewrapped.";
            Some(serious(ID, message, &fix))
        }
    }
}

pub(super) fn backup_failure(facts: &Facts) -> Option<Finding> {
    let (node, cause) = facts.backup_failure.as_ref()?;
    let name = member_name(facts, *node);
    let message = format!("The last scheduled backup failed. Remove the cause on {name}: {cause}.");
    Some(serious("backup_failed", &message, STATUS))
}

pub(super) fn lag(facts: &Facts) -> Option<Finding> {
    const ID: &str = "backup_behind";
    let chain = facts.continuous.as_ref().filter(|_| !facts.is_chain_unconfirmed)?;
    let writer = chain.writer.map_or("the nodes", |node| member_name(facts, node));
    let mut advice = match (&chain.failure, chain.complete_at) {
        (Some(cause), _) => format!("Remove the cause: {cause}."),
        (None, Some(_)) => format!("Check the logs of {writer}."),
        (None, None) => "Increments begin once a scheduled full backup is stored.".to_owned(),
    };
    if facts.backup_before_use {
        advice.push_str(" To use new keys meanwhile, turn `backup_before_use` off.");
    }
    if chain.lag <= BACKUP_LAG_MAX {
        let message = format!("The continuous backup is failing. {advice}");
        return chain.failure.is_some().then(|| warning(ID, &message, STATUS));
    }
    let blocked =
        if facts.backup_before_use { ", and new key material cannot be used" } else { "" };
    let message = format!(
        "The continuous backup is {} seconds behind. A restore would lose the changes of that \
         time{blocked}. {advice}",
        chain.lag.0 / 1000
    );
    Some(serious(ID, &message, STATUS))
}

pub(super) fn emptied_folder(facts: &Facts) -> Option<Finding> {
    let chain = facts.continuous.as_ref().filter(|_| facts.is_chain_unconfirmed)?;
    let message = format!(
        "The backup folder {} has none of this cluster's earlier backups, so nothing in it counts as \
         backed up. Mount it again. If the backups were removed on purpose, run `strongroom backup \
         now --new-folder`.",
        chain.destination.as_ref()?
    );
    Some(serious("backup_folder_emptied", &message, STATUS))
}

pub(super) fn lost_files(facts: &Facts) -> Option<Finding> {
    let loss = facts.backup_loss.as_ref().filter(|loss| facts.now <= loss.at.plus(LOSS_AGE_MAX))?;
    if facts
        .drills
        .last
        .as_ref()
        .is_some_and(|drill| drill.result.has_passed() && drill.at > loss.at)
    {
        return None;
    }
    let message = format!(
        "Files of the current backup were found missing or replaced in {} at {}. The cluster takes \
         a new full backup by itself, but earlier states may be lost. Check who can change files \
         there, and any lifecycle rules. Then run a drill.",
        loss.destination,
        time(loss.at)
    );
    Some(warning("backup_files_lost", &message, STATUS))
}

pub(super) fn blocked_material(facts: &Facts) -> Option<Finding> {
    let cause = match &facts.continuous {
        None => {
            "no node writes increments. Give the nodes a `[backup]` section without `continuous = false`"
        }
        Some(chain) if chain.complete_at.is_none() => {
            "no scheduled full backup of this cluster is stored yet"
        }
        Some(_) if facts.is_chain_unconfirmed => "the backup folder may be unmounted",
        Some(chain) if !chain.is_recoverable && chain.failure.is_some() => {
            "the continuous backup is failing"
        }
        Some(chain) if !chain.is_recoverable => {
            "no recovery kit can open the continuous backup. A new kit can once all keys are rewrapped"
        }
        Some(_) => return None,
    };
    let message = format!(
        "New key material cannot be used. The setting `backup_before_use` is on, but {cause}."
    );
    facts.backup_before_use.then(|| serious("new_keys_blocked", &message, STATUS))
}

pub(super) fn stopped_default(facts: &Facts) -> Option<Finding> {
    let message = format!(
        "New keys can be used before they are backed up. The default of `backup_before_use` has \
         stopped acting, because {}. It acts again once that is repaired, unless you turn it off.",
        facts.backup_before_use_stopped.as_ref()?
    );
    Some(warning("backup_before_use_stopped", &message, STATUS))
}

pub(super) fn linked_keys(facts: &Facts) -> Option<Finding> {
    let message = format!(
        "No backup contains the private key of {}. Back up the signing tokens with their own tools. \
         The evidence report lists the keys.",
        counted(facts.linked_versions, "linked key version")
    );
    let fix = "strongroom report --out report";
    (facts.linked_versions > 0).then(|| warning("linked_keys", &message, fix))
}

pub(super) fn foreign(facts: &Facts, found: &ForeignBackups) -> Finding {
    let ForeignBackups { node, count, names } = found;
    let examples = if names.is_empty() {
        String::new()
    } else {
        format!(" They include {}.", names.join(", "))
    };
    let message = format!(
        "The backup folder of {} has {} of an earlier or later cluster. Nodes never delete such \
         backups, which may hold destroyed keys. Remove them once you will not need them for a restore \
         or for `key recover`.{examples}",
        member_name(facts, *node),
        counted(usize::try_from(*count).unwrap_or(usize::MAX), "backup")
    );
    warning("foreign_backups", &message, STATUS)
}

fn member_name(facts: &Facts, node: NodeId) -> &str {
    let member = facts.members.iter().find(|member| member.id == node);
    member.map_or("a former member", |member| &member.name)
}
