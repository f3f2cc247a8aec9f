//! Manages the first admin token of an auto-bootstrapped cluster.

use std::collections::BTreeSet;

use model_types::{TokenId, TokenRole};

use super::record_keys as at;
use super::state::{BootstrapRecord, Token};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(super) fn record_bootstrap(&mut self, first_token: TokenId) -> Result<Receipt, ApplyError> {
        if self.draft.get(&at::bootstrap_record())?.is_some() {
            return Err(Reject::AlreadyExists("the auto-bootstrap record".into()).into());
        }
        if self.draft.get(&at::token(first_token))?.is_none() {
            return Err(Reject::not_found(Noun::TOKEN, first_token).into());
        }
        self.draft.put(at::bootstrap_record(), &BootstrapRecord { first_token, used: false });
        Ok(Receipt::Done)
    }

    /// Replaces the unused first admin token. The previous one is revoked, so a lost copy is
    /// harmless.
    pub(super) fn replace_first_token(
        &mut self,
        id: TokenId,
        digest: &[u8; 32],
    ) -> Result<Receipt, ApplyError> {
        let bootstrap = self.bootstrap_record()?;
        let before = read::<Token>(&self.draft, &at::token(bootstrap.first_token))?;
        if bootstrap.used || before.is_none() {
            let message =
                "the first token was used or revoked: use an existing token to create more";
            return Err(Reject::WrongState(message.into()).into());
        }
        self.revoke_token(bootstrap.first_token)?;
        let roles = TokenRole::FIRST_FOUR.iter().copied().collect::<BTreeSet<_>>();
        let receipt = self.create_token(id, "bootstrap", digest, &roles, None)?;
        self.draft.put(at::bootstrap_record(), &BootstrapRecord { first_token: id, used: false });
        Ok(receipt)
    }

    pub(super) fn claim_first_token(&mut self) -> Result<Receipt, ApplyError> {
        let bootstrap = self.bootstrap_record()?;
        self.draft.put(at::bootstrap_record(), &BootstrapRecord { used: true, ..bootstrap });
        Ok(Receipt::Done)
    }

    fn bootstrap_record(&self) -> Result<BootstrapRecord, ApplyError> {
        let none = || Reject::WrongState("this cluster was bootstrapped manually".into());
        Ok(read(&self.draft, &at::bootstrap_record())?.ok_or_else(none)?)
    }
}
