//! The life of bearer tokens.

use std::collections::BTreeSet;

use terms::{Span, TokenId, TokenRole};

use super::place as at;
use super::state::Token;
use crate::cluster::Cluster;
use crate::machine::records::read;
use crate::machine::{Applying, Principal, Receipt, Records, Reject, Stop};

/// From this format on, only those who are known ask for anything.
const KNOWN_CALLERS_FORMAT: u16 = 4;

impl<R: Records> Applying<'_, R> {
    /// What was decided before a revocation, and stands after it in the log, does not happen.
    pub(crate) fn vouch(&self, by: &Principal) -> Result<(), Stop> {
        match by {
            Principal::Cluster => Ok(()),
            Principal::Token(id) => match read::<Token>(&self.draft, &at::token(*id))? {
                Some(token) if token.expires_at.is_none_or(|expires| expires > self.now) => Ok(()),
                Some(_) | None => Err(Reject::Revoked.into()),
            },
            // Logs of earlier formats are applied as they were.
            Principal::Recorded(_) => match read::<Cluster>(&self.draft, &crate::at::cluster())? {
                Some(cluster) if cluster.format >= KNOWN_CALLERS_FORMAT => {
                    Err(Reject::Revoked.into())
                }
                Some(_) | None => Ok(()),
            },
        }
    }

    pub(crate) fn create_token(
        &mut self,
        id: TokenId,
        name: &str,
        digest: &[u8; 32],
        roles: &BTreeSet<TokenRole>,
        ttl: Option<Span>,
    ) -> Result<Receipt, Stop> {
        self.cluster()?;
        if self.draft.get(&at::token(id))?.is_some()
            || self.draft.get(&at::token_digest(digest))?.is_some()
        {
            return Err(Reject::AlreadyExists(format!("the token {id}")).into());
        }
        let token = Token {
            id,
            name: name.into(),
            digest: *digest,
            roles: roles.clone(),
            created_at: self.now,
            expires_at: ttl.map(|ttl| self.now.plus(ttl)),
        };
        self.put_token(&token);
        Ok(Receipt::Token(Box::new(token)))
    }

    pub(crate) fn put_token(&mut self, token: &Token) {
        self.draft.put(at::token(token.id), token);
        self.draft.put(at::token_digest(&token.digest), &token.id);
    }

    pub(crate) fn revoke_token(&mut self, id: TokenId) -> Result<Receipt, Stop> {
        let token = read::<Token>(&self.draft, &at::token(id))?
            .ok_or_else(|| Reject::NotFound(format!("the token {id}")))?;
        self.draft.remove(at::token(id));
        if self.head.is_some() {
            self.draft.remove(crate::at::token_use(id));
        }
        self.draft.remove(at::token_digest(&token.digest));
        Ok(Receipt::Done)
    }
}
