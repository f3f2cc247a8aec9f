//! Stores approval rules, and moves requests from pending to their outcome.

use model_types::{ApprovalId, ApprovalState, Namespace, OperationId, Scope, Span};

use super::change::{
    ApprovalChange, CastVote, DeleteApprovalRule, PutApprovalRule, RequestApproval,
};
use super::request::{Approval, ApprovalOutcome};
use super::rule::{ApprovalRule, Quorum};
use super::view::{
    self, DESCRIPTION, VOTE, approval_record, current_record, part_record, rule_record,
};
use crate::PutOutcome;
use crate::machine::records::{range, read};
use crate::machine::{ApplyContext, ApplyError, Principal, Receipt, Records, Reject};

const RULES_MAX: usize = 32;
/// The maximum number of open requests per principal.
const OPEN_MAX: usize = 256;
/// The maximum number of votes per request. It exceeds the largest quorum, because the votes of
/// revoked approvers stay stored but no longer count.
const VOTES_MAX: u8 = 32;
const PART_BYTES: usize = 3_500;
/// How long a request can still be read after its expiry. The audit log has it for longer.
const RETENTION: Span = Span::from_hours(90 * 24);

impl ApplyContext<'_> {
    pub(crate) fn change_approvals(
        &mut self,
        change: &ApprovalChange,
    ) -> Result<Receipt, ApplyError> {
        match change {
            ApprovalChange::PutApprovalRule(it) => return self.put_approval_rule(it),
            ApprovalChange::DeleteApprovalRule(it) => self.delete_approval_rule(it)?,
            ApprovalChange::RequestApproval(it) => self.request_approval(it)?,
            ApprovalChange::CastVote(it) => self.cast_vote(it)?,
            ApprovalChange::RedactApproval(it) => {
                if view::approval(&self.draft, it.id)?.is_some() {
                    self.remove_all(&part_record(it.id, &[DESCRIPTION]))?;
                    self.put_description(it.id, &it.description);
                }
            }
            ApprovalChange::CloseApproval(it) => {
                let outcome =
                    ApprovalOutcome { comment: it.comment.clone(), ..self.outcome(it.state) };
                self.close_approval(self.open_approval(it.id)?, outcome)?;
            }
        }
        Ok(Receipt::Done)
    }

    /// Marks a request as executed, in the log entry that carries it out.
    pub(crate) fn execute_approval(
        &mut self,
        id: ApprovalId,
        by: &Principal,
        operation: OperationId,
    ) -> Result<(), ApplyError> {
        let outcome =
            ApprovalOutcome { by: by.clone(), operation, ..self.outcome(ApprovalState::Executed) };
        self.close_approval(self.open_approval(id)?, outcome)
    }

    /// Stops counting an expired request towards its requester's limit, and deletes it after
    /// [`RETENTION`].
    pub(crate) fn expire_approval(&mut self, approval: &Approval) -> Result<(), ApplyError> {
        self.remove_from_current(approval)?;
        let id = approval.request.id;
        let end = approval.request.expires_at.plus(RETENTION);
        if end > self.now {
            self.schedule_expiry(Some(end), approval_record(id));
            return Ok(());
        }
        self.draft.remove(approval_record(id));
        self.remove_all(&part_record(id, &[]))
    }

    pub(crate) fn drop_approval_rules(&mut self, namespace: &Namespace) -> Result<(), ApplyError> {
        self.remove_all(&rule_record(&Scope::Namespace(namespace.clone()), ""))
    }

    fn put_approval_rule(
        &mut self,
        PutApprovalRule { scope, rule, expected }: &PutApprovalRule,
    ) -> Result<Receipt, ApplyError> {
        let before = view::approval_rule(&self.draft, scope, &rule.id)?.map(|it| it.revision);
        Reject::check_revision(*expected, before)?;
        if !(1..=Quorum::APPROVALS_MAX).contains(&rule.quorum.approvals) {
            return Err(Reject::Invalid(format!(
                "`approvals` must be from 1 to {}",
                Quorum::APPROVALS_MAX
            ))
            .into());
        }
        if before.is_none() && view::approval_rules(&self.draft, scope)?.len() >= RULES_MAX {
            return Err(Reject::quota_of("approval rules", scope, RULES_MAX).into());
        }
        self.draft.put(
            rule_record(scope, &rule.id),
            &ApprovalRule { revision: self.revision, ..rule.clone() },
        );
        // Requests in flight were checked against the old rules, and must be authorized again.
        self.bump_scope_revision(scope)?;
        Ok(Receipt::Put(PutOutcome { revision: self.revision, is_new: before.is_none() }))
    }

    /// Removes a key from every rule's exemptions, which would otherwise pass to the next key of
    /// that name.
    pub(crate) fn drop_exemptions(&mut self, key: &Scope) -> Result<(), ApplyError> {
        let namespace = key.namespace().cloned().map(Scope::Namespace);
        for scope in namespace.into_iter().chain([Scope::Cluster]) {
            for mut rule in view::approval_rules(&self.draft, &scope)? {
                if !rule.exempt.iter().any(|(_, keys)| keys.contains(key)) {
                    continue;
                }
                for (_, keys) in &mut rule.exempt {
                    keys.retain(|exempt| exempt != key);
                }
                rule.exempt.retain(|(_, keys)| !keys.is_empty());
                self.put_approval_rule(&PutApprovalRule {
                    scope: scope.clone(),
                    rule,
                    expected: None,
                })?;
            }
        }
        Ok(())
    }

    fn delete_approval_rule(
        &mut self,
        DeleteApprovalRule { scope, id, expected }: &DeleteApprovalRule,
    ) -> Result<(), ApplyError> {
        let rule = view::approval_rule(&self.draft, scope, id)?
            .ok_or_else(|| Reject::NotFound(format!("the approval rule {id}")))?;
        Reject::check_revision(*expected, Some(rule.revision))?;
        self.draft.remove(rule_record(scope, id));
        self.bump_scope_revision(scope)
    }

    fn request_approval(
        &mut self,
        RequestApproval { request, description }: &RequestApproval,
    ) -> Result<(), ApplyError> {
        let earlier =
            view::current_approval(&self.draft, &request.requester, &request.fingerprint)?;
        if let Some(earlier) = earlier.filter(|it| it.is_open(self.now)) {
            if earlier.request.targets == request.targets {
                // An equal request was stored concurrently. When the leader retries, it returns
                // that one.
                return Err(Reject::Superseded("approval".into()).into());
            }
            let comment = "replaced by a new request, because the target changed".into();
            self.close_approval(
                earlier,
                ApprovalOutcome { comment, ..self.outcome(ApprovalState::Cancelled) },
            )?;
        }
        let mut open = 0;
        for id in range(&self.draft, &current_record(&request.requester, &[]), None, usize::MAX)? {
            open += usize::from(
                view::approval(&self.draft, id)?.is_some_and(|it| it.is_open(self.now)),
            );
        }
        if open >= OPEN_MAX {
            return Err(Reject::quota_of("open requests", &request.requester, OPEN_MAX).into());
        }
        self.put_description(request.id, description);
        self.draft
            .put(approval_record(request.id), &Approval { request: request.clone(), closed: None });
        self.draft.put(current_record(&request.requester, &request.fingerprint), &request.id);
        self.schedule_expiry(Some(request.expires_at), approval_record(request.id));
        Ok(())
    }

    fn put_description(&mut self, id: ApprovalId, description: &str) {
        for (number, part) in (0_u16..).zip(description.as_bytes().chunks(PART_BYTES)) {
            let record = part_record(id, &[&[DESCRIPTION][..], &number.to_be_bytes()].concat());
            self.draft.put(record, &part);
        }
    }

    fn cast_vote(&mut self, CastVote { id, vote, .. }: &CastVote) -> Result<(), ApplyError> {
        if !self.open_approval(*id)?.has_unchanged_targets(&self.draft)? {
            return Err(Reject::Superseded("approval".into()).into());
        }
        let number = u8::try_from(view::approval_votes(&self.draft, *id)?.len())
            .ok()
            .filter(|it| *it < VOTES_MAX);
        let number = number.ok_or_else(|| Reject::quota_of("approvals", "a request", VOTES_MAX))?;
        self.draft.put(part_record(*id, &[VOTE, number]), vote);
        Ok(())
    }

    /// Loads a request that is still open. The leader checked this before proposing, so a closed one
    /// means a race. The leader then runs the call again, and reports why the request is closed.
    fn open_approval(&self, id: ApprovalId) -> Result<Approval, ApplyError> {
        let approval = view::approval(&self.draft, id)?.filter(|it| it.is_open(self.now));
        Ok(approval.ok_or_else(|| Reject::Superseded("approval".into()))?)
    }

    pub(super) fn outcome(&self, state: ApprovalState) -> ApprovalOutcome {
        ApprovalOutcome {
            state,
            by: self.by.clone(),
            at: self.now,
            operation: self.operation,
            comment: String::new(),
        }
    }

    pub(super) fn close_approval(
        &mut self,
        approval: Approval,
        outcome: ApprovalOutcome,
    ) -> Result<(), ApplyError> {
        // Keep an executed request in the index, so that a retry of its execution finds it.
        if outcome.state != ApprovalState::Executed {
            self.remove_from_current(&approval)?;
        }
        self.draft.put(
            approval_record(approval.request.id),
            &Approval { closed: Some(outcome), ..approval },
        );
        Ok(())
    }

    fn remove_from_current(
        &mut self,
        Approval { request, .. }: &Approval,
    ) -> Result<(), ApplyError> {
        let record = current_record(&request.requester, &request.fingerprint);
        if read(&self.draft, &record)? == Some(request.id) {
            self.draft.remove(record);
        }
        Ok(())
    }

    fn remove_all(&mut self, prefix: &[u8]) -> Result<(), ApplyError> {
        for (record, _) in self.draft.scan(prefix, None, usize::MAX)? {
            self.draft.remove(record);
        }
        Ok(())
    }
}
