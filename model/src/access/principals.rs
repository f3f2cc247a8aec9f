//! Records revocations and observed groups for principals of any issuer.

use model_types::Span;

use super::change::{NoteGroups, RefuseCredential, RevokePrincipal};
use super::state::{Access, Account, RefusedCredential, Sighting};
use super::{record_keys as at, view};
use crate::machine::{Applying, Principal, Receipt, Records, Reject, Stop};

impl<R: Records> Applying<'_, R> {
    pub(crate) fn access(&self) -> Result<Access, Stop> {
        Ok(view::access(&self.draft)?.ok_or_else(Reject::no_access)?)
    }

    pub(crate) fn touch_account(&mut self, principal: &Principal) -> Result<(), Stop> {
        let account = Account { revision: self.revision, ..view::account(&self.draft, principal)? };
        self.draft.put(at::account(principal), &account);
        Ok(())
    }

    pub(super) fn revoke_principal(&mut self, it: &RevokePrincipal) -> Result<Receipt, Stop> {
        self.access()?;
        let before = view::account(&self.draft, &it.principal)?.not_before;
        let next = self.now.plus(Span(1));
        let before = if it.may_shorten { before.min(next) } else { before };
        let not_before = before.max(it.not_before.unwrap_or(next));
        self.draft
            .put(at::account(&it.principal), &Account { revision: self.revision, not_before });
        Ok(Receipt::Done)
    }

    pub(super) fn refuse_credential(&mut self, it: &RefuseCredential) -> Result<Receipt, Stop> {
        self.access()?;
        let before = view::refused(&self.draft, &it.digest)?.map(|it| it.until);
        let until = it.until.max(before.unwrap_or_default());
        let record = at::refused(&it.digest);
        self.draft.put(record.clone(), &RefusedCredential { revision: self.revision, until });
        self.lapse_at(Some(until.plus(RefusedCredential::LINGERS)), record);
        Ok(Receipt::Done)
    }

    pub(super) fn note_groups(&mut self, NoteGroups(seen): &NoteGroups) -> Result<Receipt, Stop> {
        for (principal, groups) in seen.iter().cloned() {
            let record = at::sighting(&principal);
            if self.draft.get(&record)?.is_none() {
                self.lapse_at(Some(self.now.plus(Sighting::KEPT)), record.clone());
            }
            self.draft.put(record, &Sighting { principal, groups, at: self.now });
        }
        Ok(Receipt::Done)
    }
}
