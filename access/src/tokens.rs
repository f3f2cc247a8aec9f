//! Bearer tokens: `sr.<id>.<secret>`, of which the state knows the SHA-256.

use std::collections::BTreeSet;

use decision::{
    BeKnown, ChangeTokens, Changed, Error, Invocation, Lane, Minted, Page, ReadTokens, Seen, mint,
};
use domain::{CreateToken, RevokeToken, Token, view};
use terms::limits::TOKEN_NAME_MAX;
use terms::text::is_plain_line;
use terms::{Span, TokenId, TokenRole};
use zeroize::Zeroizing;

/// What is asked about tokens.
#[derive(Clone, Debug)]
pub struct Tokens {
    lane: Lane,
}

impl Tokens {
    pub fn new(lane: Lane) -> Self {
        Self { lane }
    }

    /// Whether a valid token is shown, whatever it allows.
    pub async fn authenticate(&self, invocation: &Invocation) -> Result<(), Error> {
        match self.lane.admit::<BeKnown>(invocation).await {
            Ok(permit) => {
                permit.spend();
                Ok(())
            }
            // It is known, and has no role.
            Err(Error::Forbidden) => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub async fn create_token(
        &self,
        invocation: &Invocation,
        name: &str,
        ttl: Option<Span>,
        roles: BTreeSet<TokenRole>,
    ) -> Result<Changed<(Token, Zeroizing<String>)>, Error> {
        let permit = self.lane.admit::<ChangeTokens>(invocation).await?;
        if name.is_empty() || name.len() > TOKEN_NAME_MAX || !is_plain_line(name) {
            let why = format!(
                "`name` must be 1 to {TOKEN_NAME_MAX} bytes without control or invisible characters"
            );
            return Err(Error::Invalid(why));
        }
        if ttl == Some(Span(0)) {
            return Err(Error::Invalid("`ttl` must be longer than nothing".into()));
        }
        let Minted { id, text, digest } = mint(self.lane.seams(), "sr", "")?;
        let new = CreateToken { id, name: name.into(), digest, roles, ttl };
        let made = self.lane.commit(invocation, permit, new).await?;
        Ok(made.map(|token| (token, text)))
    }

    pub async fn tokens(
        &self,
        invocation: &Invocation,
        page: Page,
    ) -> Result<Seen<(Vec<Token>, Option<String>)>, Error> {
        self.lane
            .look::<ReadTokens, _>(invocation, |view| {
                let mut tokens = view::tokens(view)?;
                // Names have no control characters: a page ends where the order says it does.
                let key = |token: &Token| format!("{}\0{}", token.name, token.id);
                tokens.sort_by_cached_key(key);
                if let Some(after) = &page.after {
                    tokens.retain(|token| key(token) > *after);
                }
                let more = tokens.len() > page.size;
                tokens.truncate(page.size);
                let next = tokens.last().filter(|_| more).map(key);
                Ok((tokens, next))
            })
            .await
    }

    pub async fn revoke_token(
        &self,
        invocation: &Invocation,
        id: TokenId,
    ) -> Result<Changed<()>, Error> {
        match self.lane.admit::<ChangeTokens>(invocation).await {
            Ok(permit) => self.lane.commit(invocation, permit, RevokeToken { id }).await,
            Err(Error::Forbidden) => self.lane.revoke_own_token(invocation, id).await,
            Err(error) => Err(error),
        }
    }

    /// The tokens that have a leaf since a member joined: it may have seen them.
    pub async fn seen_by(
        &self,
        invocation: &Invocation,
        node: terms::NodeId,
    ) -> Result<Seen<Vec<Token>>, Error> {
        let seen = self.lane.look::<ReadTokens, _>(invocation, |view| {
            let member =
                view::member(view, node)?.ok_or_else(|| Error::NotFound(format!("node {node}")))?;
            let mut seen = Vec::new();
            for token in view::tokens(view)? {
                // The time is kept to the second.
                if view::token_use(view, token.id)?
                    .is_some_and(|at| at.plus(Span(1_000)) >= member.joined_at)
                {
                    seen.push(token);
                }
            }
            Ok(seen)
        });
        seen.await
    }
}
