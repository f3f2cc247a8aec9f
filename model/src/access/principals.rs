//! Stores revocations of principals and credentials, and the group memberships seen in callers'
//! credentials.

use model_types::Span;

use super::change::{NoteGroups, RefuseCredential, RevokePrincipal};
use super::state::{AccessState, Account, DeniedCredential, GroupObservation};
use super::{record_keys as at, view};
use crate::machine::{ApplyContext, ApplyError, Principal, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(crate) fn access(&self) -> Result<AccessState, ApplyError> {
        Ok(view::access(&self.draft)?.ok_or_else(Reject::access_control_unavailable)?)
    }

    pub(crate) fn bump_account_revision(
        &mut self,
        principal: &Principal,
    ) -> Result<(), ApplyError> {
        let account = Account { revision: self.revision, ..view::account(&self.draft, principal)? };
        self.draft.put(at::account(principal), &account);
        Ok(())
    }

    pub(super) fn revoke_principal(&mut self, it: &RevokePrincipal) -> Result<Receipt, ApplyError> {
        self.access()?;
        let before = view::account(&self.draft, &it.principal)?.not_before;
        let next = self.now.plus(Span(1));
        let before = if it.may_shorten { before.min(next) } else { before };
        let not_before = before.max(it.not_before.unwrap_or(next));
        self.draft
            .put(at::account(&it.principal), &Account { revision: self.revision, not_before });
        self.remove_grants_naming((super::GrantParty::Grantor, &it.principal), not_before)?;
        Ok(Receipt::Done)
    }

    pub(super) fn deny_credential(&mut self, it: &RefuseCredential) -> Result<Receipt, ApplyError> {
        self.access()?;
        let before = view::denied_credential(&self.draft, &it.digest)?.map(|it| it.until);
        let until = it.until.max(before.unwrap_or_default());
        let record = at::denied_credential(&it.digest);
        self.draft.put(record.clone(), &DeniedCredential { revision: self.revision, until });
        self.schedule_expiry(Some(until.plus(DeniedCredential::GRACE_PERIOD)), record);
        Ok(Receipt::Done)
    }

    pub(super) fn record_groups(
        &mut self,
        NoteGroups(seen): &NoteGroups,
    ) -> Result<Receipt, ApplyError> {
        for (principal, groups) in seen.iter().cloned() {
            let record = at::group_observation(&principal);
            if self.draft.get(&record)?.is_none() {
                self.schedule_expiry(
                    Some(self.now.plus(GroupObservation::RETENTION)),
                    record.clone(),
                );
            }
            self.draft.put(record, &GroupObservation { principal, groups, at: self.now });
        }
        Ok(Receipt::Done)
    }
}
