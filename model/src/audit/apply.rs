//! Initializes the audit log, stores its signed checkpoints, and continues it after a restore.

use merkle_log::{AuditActor, Leaf, Outcome};
use model_types::limits::WITNESSES_MAX;
use model_types::{Namespace, Span};

use super::change::{AddAuditKey, AuditChange, BeginAudit, Cosign, SealHead, Tally};
use super::state::{
    AuditHead, AuditLog, AuditSettingsPatch, CosignedHead, LastTally, LogKey, SignedHead,
};
use super::{record_keys as at, view};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Reject};
use crate::members;
use crate::succession::{SuccessionCause, SuccessionPlan};

/// Each node periodically writes its number of unauthenticated requests to the audit log. This is
/// the minimum interval between two such reports from one node.
const TALLY_INTERVAL_MIN: Span = Span(10_000);

impl ApplyContext<'_> {
    pub(crate) fn change_audit(&mut self, change: &AuditChange) -> Result<Receipt, ApplyError> {
        match change {
            AuditChange::BeginAudit(it) => self.begin_audit(it)?,
            AuditChange::AddAuditKey(it) => self.add_audit_key(it)?,
            AuditChange::SealHead(it) => self.seal_head(it)?,
            AuditChange::Cosign(it) => self.cosign(it)?,
            AuditChange::Tally(it) => self.tally(it)?,
            AuditChange::PruneAudit(it) => self.prune_audit(self.audit_log()?, it)?,
        }
        Ok(Receipt::Done)
    }

    fn begin_audit(&mut self, begin: &BeginAudit) -> Result<(), ApplyError> {
        if self.head.is_some() {
            return Ok(());
        }
        let cluster = self.cluster()?;
        let log = AuditLog::new(begin.name.clone(), cluster.id, 0);
        if !merkle_log::is_name(&log.origin()) || !(2..=16).contains(&begin.segment_level) {
            return Err(
                Reject::Invalid("the audit log's name or segment size is invalid".into()).into()
            );
        }
        self.head = Some(AuditHead { segment_level: begin.segment_level, ..AuditHead::default() });
        let lineage = cluster.lineage.to_string();
        let format = cluster.format.to_string();
        let details = [
            ("origin", log.origin()),
            ("lineage", lineage),
            ("format", format),
            self.members_detail()?,
        ];
        self.append(self.event("began", details));
        self.draft.put(at::audit_log(), &log);
        Ok(())
    }

    fn add_audit_key(&mut self, AddAuditKey { key, vkey }: &AddAuditKey) -> Result<(), ApplyError> {
        let mut log = self.audit_log()?;
        if key.namespace != Namespace::system() || (vkey.is_some() && log.log_key.is_some()) {
            return Err(Reject::WrongState("the audit log needs no such key".into()).into());
        }
        self.create_key(key)?;
        if let Some(vkey) = vkey {
            self.append(self.event("log_key", [("log_key", vkey.clone())]));
            log.log_key = Some(LogKey { key: key.id, vkey: vkey.clone() });
            self.draft.put(at::audit_log(), &log);
        }
        Ok(())
    }

    fn seal_head(&mut self, seal: &SealHead) -> Result<(), ApplyError> {
        let mut log = self.audit_log()?;
        if let Some((signed, line)) = &seal.signed {
            let unmarked = || {
                Reject::WrongState(format!(
                    "size {signed} is not the tree size that was marked for signing"
                ))
            };
            let (size, root) =
                log.marked.filter(|(size, _)| size == signed).ok_or_else(unmarked)?;
            log.checkpoint = Some(SignedHead { size, root, line: line.clone(), at: self.now });
        }
        if seal.offer {
            log.offered.clone_from(&log.checkpoint);
        } else {
            let tree = &self.audit_head()?.tree;
            log.marked = Some((tree.size(), tree.root()));
        }
        self.draft.put(at::audit_log(), &log);
        Ok(())
    }

    fn cosign(&mut self, cosign: &Cosign) -> Result<(), ApplyError> {
        let mut log = self.audit_log()?;
        let size = cosign.size;
        let present = members::view::cosigners(&self.draft)?;
        let mut members = cosign.members.clone();
        members.retain(|node, _| present.iter().any(|member| member.node == *node));
        if let Some(head) = log.offered.clone().filter(|head| head.size == size)
            && members.len() > present.len() / 2
        {
            self.draft.put(at::cosigned(), &CosignedHead { head, members });
            if log.pruned.is_some_and(|pruned| pruned.leaf < size) {
                self.free_files(&mut log)?;
                self.draft.put(at::audit_log(), &log);
            }
        }
        Ok(())
    }

    fn tally(
        &mut self,
        Tally { id, node, strangers: unauthenticated, callers: authenticated }: &Tally,
    ) -> Result<(), ApplyError> {
        let mut last = read::<LastTally>(&self.draft, &at::tallied(*node))?.unwrap_or_default();
        if std::mem::replace(&mut last.id, *id) == *id {
            return Ok(());
        }
        let informational = |mut leaf: Leaf, actor| {
            leaf.stamp.outcome = Outcome::Noted;
            Leaf { who: actor, edge: node.0, ..leaf }
        };
        if !unauthenticated.is_empty() {
            if self.now < last.unauthenticated_at.plus(TALLY_INTERVAL_MIN) {
                return Err(Reject::WrongState(
                    "the node reported unauthenticated requests too recently".into(),
                )
                .into());
            }
            last.unauthenticated_at = self.now;
            let counts =
                unauthenticated.iter().map(|(from, count)| (from.as_str(), count.to_string()));
            self.append(informational(
                self.event("strangers", counts),
                AuditActor::Named("stranger".into()),
            ));
        }
        self.draft.put(at::tallied(*node), &last);
        for request_tally in authenticated {
            let details = [
                ("count", request_tally.count.to_string()),
                ("since", request_tally.since.0.to_string()),
            ];
            let leaf = Leaf {
                reason: request_tally.reason.clone(),
                ..self.event(request_tally.action.audit_name(), details)
            };
            self.append(informational(leaf, request_tally.by.audit_actor()));
            self.record_token_use(&request_tally.by)?;
        }
        Ok(())
    }

    pub(crate) fn patch_audit_settings(
        &mut self,
        patch: &AuditSettingsPatch,
    ) -> Result<(), ApplyError> {
        let settings = view::audit_settings(&self.draft)?.patched(patch);
        for (name, interval, min) in [
            ("checkpoint_interval", settings.checkpoint_interval, 100),
            ("cosign_interval", settings.cosign_interval, 1_000),
        ] {
            if !(Span(min)..=Span::from_hours(1)).contains(&interval) {
                return Err(
                    Reject::Invalid(format!("`audit.{name}` must be from {min}ms to 1h")).into()
                );
            }
        }
        if settings.witnesses_required as usize > WITNESSES_MAX {
            return Err(Reject::Invalid(format!(
                "`audit.witnesses_required` must be at most {WITNESSES_MAX}"
            ))
            .into());
        }
        self.draft.put(at::audit_settings(), &settings);
        Ok(())
    }

    /// Continues the audit log in a restored or recovered cluster, under a new log name (checkpoint
    /// origin) and signing key. Reusing the old ones would look like a fork, because the old
    /// cluster may have signed a longer log and may still be running.
    pub(crate) fn continue_audit_log(&mut self, plan: &SuccessionPlan) -> Result<(), ApplyError> {
        let Some(mut head) = view::audit_head(&self.draft)? else { return Ok(()) };
        let old = self.audit_log()?;
        let size = head.tree.size();
        let kept_from = plan.audit_from.min(size).max(old.kept_from);
        let mut new = AuditLog::new(old.name.clone(), plan.cluster, kept_from.max(old.minimum));
        // Round down to the start of an audit log file. Serving Merkle hashes for the oldest
        // retained leaves also needs the pruned leaves that precede them in the same file.
        new.kept_from = kept_from.max(new.minimum >> head.segment_level << head.segment_level);
        let signed = |head: &SignedHead| {
            format!("{}\n{}", old.checkpoint_of(head.size, head.root), head.line)
        };
        let details = [
            ("origin", new.origin()),
            ("minimum", new.minimum.to_string()),
            self.members_detail()?,
            ("from_origin", old.origin()),
            ("from_index", plan.index.to_string()),
            ("from_term", plan.term.to_string()),
            ("from_size", size.to_string()),
            ("from_root", hex::encode(head.tree.root())),
            ("from_log_key", old.log_key.as_ref().map_or_default(|key| key.vkey.clone())),
            ("from_checkpoint", old.checkpoint.as_ref().map_or_default(signed)),
        ];
        let reason = if plan.cause == SuccessionCause::Restored { "restored" } else { "recovered" };
        let mut leaf = Leaf { reason: reason.into(), ..self.event("succeeded", details) };
        leaf.details.extend_from_slice(&plan.audit_details);
        head.owed = Some(Box::new(leaf));
        if let Some(LogKey { key, .. }) = old.log_key {
            self.destroy_key(key)?;
        }
        self.draft.remove(at::cosigned());
        self.reset_cosignatures()?;
        self.draft.put(at::audit_head(), &head);
        self.draft.put(at::audit_log(), &new);
        Ok(())
    }

    fn audit_log(&self) -> Result<AuditLog, ApplyError> {
        Ok(view::audit_log(&self.draft)?.ok_or_else(Reject::no_audit_log)?)
    }
}
