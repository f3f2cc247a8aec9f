//! Prunes the oldest audit leaves, and records the pruning in a new leaf.

use merkle_log::Leaf;
use model_types::Retention;

use super::change::PruneAudit;
use super::state::{AuditLog, PruneCause, PruneRecord};
use super::{record_keys as at, view};
use crate::machine::{ApplyContext, ApplyError, Reject};

impl ApplyContext<'_> {
    pub(super) fn prune_audit(
        &mut self,
        mut log: AuditLog,
        &PruneAudit { before, cause }: &PruneAudit,
    ) -> Result<(), ApplyError> {
        let size = self.audit_head()?.tree.size();
        if before > size {
            return Err(Reject::Invalid(format!(
                "`before` is {before}, the log has {size} leaves"
            ))
            .into());
        }
        let is_forever = view::audit_settings(&self.draft)?.retention == Retention::Forever;
        let (reason, archived) = match cause {
            _ if before <= log.minimum => return Ok(()),
            PruneCause::Age | PruneCause::Disk if is_forever => return Ok(()),
            PruneCause::Age => ("age", None),
            PruneCause::Disk => ("disk", None),
            PruneCause::Asked { archived } => ("asked", archived),
        };
        let mut details = vec![
            ("from", log.minimum.to_string()),
            ("before", before.to_string()),
            self.members_detail()?,
        ];
        details.extend(archived.map(|hash| ("archived_sha256", hex::encode(hash))));
        let mut leaf = Leaf { reason: reason.into(), ..self.event("pruned", details) };
        for (consumer, first) in
            view::leaves_needed(&self.draft)?.into_iter().filter(|(_, first)| *first < before)
        {
            let first = first.max(log.minimum);
            if cause != PruneCause::Disk {
                let message =
                    format!("the {consumer} still needs leaf {first}: wait for it, or remove it");
                return Err(Reject::WrongState(message).into());
            }
            leaf.details.push((format!("missed by {consumer}"), format!("{first}-{}", before - 1)));
        }
        self.append(leaf);
        (log.minimum, log.pruned) = (before, Some(PruneRecord { leaf: size, cause }));
        if cause == PruneCause::Disk {
            self.free_files(&mut log)?;
        }
        self.draft.put(at::audit_log(), &log);
        self.prune_history()
    }

    pub(super) fn free_files(&self, log: &mut AuditLog) -> Result<(), ApplyError> {
        let level = self.audit_head()?.segment_level;
        log.kept_from = log.kept_from.max(log.minimum >> level << level);
        Ok(())
    }
}
