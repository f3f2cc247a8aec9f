//! Initializes role bindings and namespaces.

use model_types::Minting;

use super::state::AccessState;
use super::{record_keys as at, view};
use crate::machine::{ApplyContext, ApplyError, Receipt};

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
}
