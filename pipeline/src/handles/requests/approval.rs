//! Holds back a change that needs approval. Every client's change passes through here before it is
//! proposed, whatever its protocol.

use model::{ApprovalSubject, Command, Outcome, ReadSet, view};
use model_types::Right;

use crate::{CallerRequests, ChangeAccess, Error, PermitKind, RequestContext};

impl CallerRequests {
    /// Fails if the command lacks an approval, and otherwise adds the approval to `read_set`. Returns an
    /// outcome and its log index if a command under a rule must not be proposed, because it is invalid
    /// or has been applied before.
    pub(super) async fn check_approval(
        &self,
        request: &mut RequestContext,
        mut subject: ApprovalSubject,
        command: &Command,
        read_set: &mut Option<Box<ReadSet>>,
    ) -> Result<Option<(Outcome, u64)>, Error> {
        if request.dry_run || request.action.right().is_none_or(Right::revokes) {
            return Ok(None);
        }
        command.change.complete_subject(&mut subject);
        subject.needs_second_admin = request.progress.approval.needs_second_admin;
        if request.named_approval().is_none()
            && (subject.uses.is_empty()
                || self.local.read(|view| subject.quorums(view, &command.by))?.is_empty())
        {
            return Ok(None);
        }
        // Without the audit log, the command would be proposed without its read set.
        if !self.system.ensure_audit_log(request.deadline).await? {
            return Err(model::Reject::no_audit_log().into());
        }
        self.local.barrier().await?;
        self.local.read(|state| {
            // People should not be asked to approve a change that would fail.
            let trial = Command { at: view::now(state)?, ..command.clone() };
            let (effects, outcome) = model::apply(state, (0, state.index() + 1), &trial)?;
            if !effects.is_applied {
                request.progress.leaf = effects.recorded.filter(|_| effects.leaves.is_empty());
                return Ok(Some((outcome, state.index())));
            }
            let (target, decision) =
                (command.change.approval_target(), request.progress.read_set.take());
            let checked =
                self.decide_with(ChangeAccess::RULES, state, request, &mut |authz, progress| {
                    authz.require_approval(
                        subject.clone(),
                        target.clone(),
                        &self.shared.tags,
                        progress,
                    )
                });
            request.progress.read_set = decision;
            if let Some(demand) = &mut request.progress.approval.demand {
                demand.details = command.change.audit_details();
            }
            if let (Some(all), Some(more)) = (read_set, checked?.read_set) {
                all.anchors.extend(more.anchors);
                all.valid_until = all.valid_until.into_iter().chain(more.valid_until).min();
            }
            Ok(None)
        })
    }
}
