//! Cancels open requests when their requester, or the credential that made them, is revoked.

use merkle_log::Outcome;
use model_types::{Action, ApprovalId, ApprovalState, Version};

use super::view::{CREDENTIALS, part_record};
use super::{Approval, ApprovalChange, ApprovalOutcome, ApprovalRequest, ApprovalTarget};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Change, Command, Principal, Records, tables};
use crate::{AccessChange, ClusterChange, IssuerChange, ReadSetEntry, at, view};

impl ApplyContext<'_> {
    /// Notes the credentials behind a new request, or cancels the requests that `command` has left
    /// without a valid requester. Clock ticks find the requesters that have expired.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other changes revoke no requester")]
    pub(crate) fn track_requesters(&mut self, command: &Command) -> Result<(), ApplyError> {
        let revoked = match &command.change {
            Change::Approval(ApprovalChange::RequestApproval(new)) if self.has_format_6()? => {
                return self.record_credentials(new.request.id, command);
            }
            Change::Access(change) => match change {
                AccessChange::RevokeToken(token) => {
                    // A session that ends itself is a logout, and the cluster deletes only expired
                    // tokens. In both cases a user can log in again and execute the request.
                    let session = ("session".to_owned(), token.id.to_string());
                    let is_logout = command
                        .attribution
                        .as_ref()
                        .is_some_and(|request| request.details.contains(&session));
                    if is_logout || command.by == Principal::Cluster {
                        return Ok(());
                    }
                    Some(at::token(token.id))
                }
                AccessChange::RevokePrincipal(ban) => Some(at::account(&ban.principal)),
                AccessChange::RefuseCredential(denied) => {
                    Some(at::denied_credential(&denied.digest))
                }
                AccessChange::RevokeSecret(secret) => Some(at::secret(secret.machine, secret.id)),
                AccessChange::RevokeAccessKey(key) => Some(key.handle.record()),
                AccessChange::RevokeMachine(_) | AccessChange::RevokeCertificate(_) => None,
                _ => return Ok(()),
            },
            Change::Issuer(IssuerChange::DeleteIssuer(_))
            | Change::Cluster(ClusterChange::Tick(_)) => None,
            _ => return Ok(()),
        };
        let current = view::current_approvals(&self.draft)?;
        if current.is_empty() || !self.has_format_6()? {
            return Ok(());
        }
        for id in current {
            if let Some(approval) = view::approval(&self.draft, id)?
                && approval.is_open(self.now)
                && let Some(cause) = self.cancellation_cause(&approval.request, revoked.as_ref())?
            {
                self.cancel_approval(approval, cause)?;
            }
        }
        Ok(())
    }

    /// Stores the keys of the records that authenticated a request. They include those of parent
    /// tokens, and of the JWT, certificate or machine secret with which a session was created.
    fn record_credentials(&mut self, id: ApprovalId, command: &Command) -> Result<(), ApplyError> {
        let mut records = Vec::new();
        for entry in command.read_set().into_iter().flat_map(|read_set| &read_set.anchors) {
            if let ReadSetEntry::Absent(record) | ReadSetEntry::Revised { record, .. } = entry {
                records.push(record.clone());
            } else if let ReadSetEntry::Token(token) = entry {
                records.push(at::token(*token));
                let details = view::token_details(&self.draft, *token)?;
                if let Some(session) = details.and_then(|details| details.session)
                    && let Principal::Machine(machine) = session.principal
                {
                    records.extend(session.secret.map(|secret| at::secret(machine, secret)));
                }
            }
        }
        self.draft.put(part_record(id, &[CREDENTIALS]), &records);
        Ok(())
    }

    /// `revoked` is the key of the record that the current command revokes. The returned texts go
    /// into the audit log, so they are part of the state format.
    fn cancellation_cause(
        &self,
        request: &ApprovalRequest,
        revoked: Option<&Vec<u8>>,
    ) -> Result<Option<&'static str>, ApplyError> {
        let requester = &request.requester;
        if view::has_principal_ended(&self.draft, requester, self.now)? {
            return Ok(Some("the requester was revoked or has expired"));
        }
        if view::account(&self.draft, requester)?.not_before > request.created_at {
            return Ok(Some("the requester's credentials were revoked"));
        }
        if let Some(issuer) = requester.issuer()
            && view::issuer(&self.draft, issuer)?.is_none()
        {
            return Ok(Some("the requester's issuer was deleted"));
        }
        let records = read::<Vec<Vec<u8>>>(&self.draft, &part_record(request.id, &[CREDENTIALS]))?;
        for record in records.iter().flatten() {
            // Sessions, secrets and access keys are also deleted when they expire, so their absence
            // does not show a revocation.
            let is_permanent =
                matches!(record[..], [tables::CLIENT_CERTIFICATE | tables::ISSUER, ..]);
            if Some(record) == revoked || (is_permanent && self.draft.get(record)?.is_none()) {
                return Ok(Some("the credential that made the request was revoked"));
            }
        }
        Ok(None)
    }

    fn cancel_approval(&mut self, approval: Approval, cause: &str) -> Result<(), ApplyError> {
        let request = &approval.request;
        let details = [
            ("approval", request.id.to_string()),
            ("requester", request.requester.to_string()),
            ("comment", cause.to_owned()),
        ];
        let mut leaf = self.event(Action::CancelApproval.audit_name(), details);
        leaf.stamp.outcome = Outcome::Done;
        request.subject.namespace.as_deref().unwrap_or_default().clone_into(&mut leaf.namespace);
        for (target, _) in &request.targets {
            if let ApprovalTarget::Key(namespace, name) = target {
                leaf.keys.push(self.audit_key_reference(namespace, name, Some(Version(0)))?);
            }
        }
        self.append(leaf);
        let outcome = ApprovalOutcome {
            by: Principal::Cluster,
            comment: cause.to_owned(),
            ..self.outcome(ApprovalState::Cancelled)
        };
        self.close_approval(approval, outcome)
    }
}
