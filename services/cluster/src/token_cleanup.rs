//! Deletes expired API tokens and join tokens from the replicated state.

use std::time::Duration;

use model::{
    EXPIRY_NOTICE_MAX, Records, Reject, RevokeJoinToken, RevokeToken, StateReadError, Token, view,
};
use model_types::{Span, Time, TokenId};
use pipeline::{Error, SystemChange};
use tokio::time::Instant;

use crate::handles::Handles;

/// The shortest time for which an expired token remains visible in listings.
const RETENTION_MIN: Span = Span(7 * 24 * 60 * 60 * 1000);
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of tokens of each kind deleted in one sweep.
const MAX_PER_SWEEP: usize = 1_000;

#[derive(Debug)]
pub(crate) struct TokenSweeper {
    handles: Handles,
}

impl TokenSweeper {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles }
    }

    pub(crate) async fn run(self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            if self.handles.local.is_leader()
                && let Err(error) = self.sweep().await
            {
                tracing::debug!(%error, "failed to delete expired tokens; will retry");
            }
        }
    }

    pub(crate) async fn sweep(&self) -> Result<(), Error> {
        let (tokens, join_tokens) = self.handles.local.read(|view| find_expired(view))?;
        for id in tokens {
            self.delete(RevokeToken { id }).await?;
        }
        for id in join_tokens {
            self.delete(RevokeJoinToken { id }).await?;
        }
        Ok(())
    }

    async fn delete<C: SystemChange>(&self, revoke: C) -> Result<(), Error> {
        match self.handles.system.propose(revoke, Instant::now() + COMMIT_TIMEOUT).await? {
            // `NotFound` means that the token was revoked concurrently.
            Ok(_) | Err(Reject::NotFound(_)) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }
}

/// Returns the API tokens and join tokens that have been expired for longer than the retention
/// period.
fn find_expired(records: &dyn Records) -> Result<(Vec<TokenId>, Vec<TokenId>), StateReadError> {
    let now = view::now(records)?;
    let is_over = |expires_at: Time| expires_at.plus(RETENTION_MIN) <= now;
    // `doctor` reports a long-lived token after its expiry, which it can do only while the token is stored.
    let is_reported = |token: &Token, expires_at: Time| {
        let lifetime = Span(expires_at.0.saturating_sub(token.created_at.0));
        now < expires_at.plus(lifetime.min(EXPIRY_NOTICE_MAX))
    };
    let tokens = view::tokens(records)?.into_iter();
    let tokens = tokens
        .filter(|token| {
            token.expires_at.is_some_and(|end| is_over(end) && !is_reported(token, end))
        })
        .map(|token| token.id);
    let join_tokens = view::join_tokens(records)?.into_iter();
    let join_tokens = join_tokens.filter(|token| is_over(token.expires_at)).map(|token| token.id);
    Ok((tokens.take(MAX_PER_SWEEP).collect(), join_tokens.take(MAX_PER_SWEEP).collect()))
}
