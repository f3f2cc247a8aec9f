//! Initializes role bindings and namespaces, and drops all credentials on a restore.

use model_types::Minting;

use super::state::AccessState;
use super::{record_keys as at, view};
use crate::machine::records::{parse, table};
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, tables};

impl ApplyContext<'_> {
    pub(super) fn begin_access(&mut self, minting: Minting) -> Result<Receipt, ApplyError> {
        if view::access(&self.draft)?.is_some() {
            return Ok(Receipt::Done);
        }
        self.draft
            .put(at::access(), &AccessState { revision: self.revision, minting, recoveries: 0 });
        self.begin_default_namespace()?;
        let mut after = None;
        loop {
            let page = view::tokens_after(&self.draft, after)?;
            let Some(last) = page.last() else { return Ok(Receipt::Done) };
            after = Some(last.id);
            page.iter().try_for_each(|token| self.migrate_legacy_token(token))?;
        }
    }

    pub(crate) fn set_minting(&mut self, minting: Minting) -> Result<(), ApplyError> {
        let access = AccessState { revision: self.revision, minting, ..self.access()? };
        self.draft.put(at::access(), &access);
        Ok(())
    }

    /// During a restore, deletes all tokens, machine secrets, client certificates, grants and trusted
    /// identity providers, because the backup may contain credentials that were revoked after it was
    /// taken. Role bindings and policies stay: they grant no access without a credential.
    pub(crate) fn drop_credentials(&mut self) -> Result<(), ApplyError> {
        if view::access(&self.draft)?.is_none() {
            return Ok(());
        }
        let mut after = None;
        loop {
            let page = view::tokens_after(&self.draft, after)?;
            let Some(last) = page.last() else { break };
            after = Some(last.id);
            page.iter().try_for_each(|token| self.remove_token(token))?;
        }
        for secret in table(&self.draft, tables::SECRET)? {
            self.remove_secret(&secret);
        }
        for (record, value) in self.draft.scan(&[tables::CLIENT_CERTIFICATE], None, usize::MAX)? {
            self.remove_certificate(&parse(&record, &value)?);
        }
        self.drop_grants(None)?;
        self.drop_issuers()
    }
}
