//! Manages the first admin token of an auto-bootstrapped cluster.

use std::collections::BTreeSet;

use model_types::{TokenId, TokenRole};

use super::record_keys as at;
use super::state::{Founding, Token};
use crate::machine::records::read;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};

impl<R: Records> Applying<'_, R> {
    pub(super) fn record_founding(&mut self, first_token: TokenId) -> Result<Receipt, Stop> {
        if self.draft.get(&at::founding())?.is_some() {
            return Err(Reject::AlreadyExists("the auto-bootstrap record".into()).into());
        }
        if self.draft.get(&at::token(first_token))?.is_none() {
            return Err(Reject::NotFound(format!("the token {first_token}")).into());
        }
        self.draft.put(at::founding(), &Founding { first_token, used: false });
        Ok(Receipt::Done)
    }

    /// Replaces the unused first admin token. The previous one is revoked, so a lost copy is
    /// harmless.
    pub(super) fn replace_first_token(
        &mut self,
        id: TokenId,
        digest: &[u8; 32],
    ) -> Result<Receipt, Stop> {
        let founding = self.founding()?;
        let before = read::<Token>(&self.draft, &at::token(founding.first_token))?;
        if founding.used || before.is_none() {
            let why = "the first token was used or revoked: use an existing token to create more";
            return Err(Reject::WrongState(why.into()).into());
        }
        self.revoke_token(founding.first_token)?;
        let roles = TokenRole::FIRST_FOUR.iter().copied().collect::<BTreeSet<_>>();
        let made = self.create_token(id, "bootstrap", digest, &roles, None)?;
        self.draft.put(at::founding(), &Founding { first_token: id, used: false });
        Ok(made)
    }

    pub(super) fn claim_first_token(&mut self) -> Result<Receipt, Stop> {
        let founding = self.founding()?;
        self.draft.put(at::founding(), &Founding { used: true, ..founding });
        Ok(Receipt::Done)
    }

    fn founding(&self) -> Result<Founding, Stop> {
        let none = || Reject::WrongState("this cluster was bootstrapped manually".into());
        Ok(read(&self.draft, &at::founding())?.ok_or_else(none)?)
    }
}
