//! Whoever has a token may give it up, whatever else it allows.

use domain::{Principal, RevokeToken};
use terms::TokenId;

use crate::{ChangeTokens, Changed, Error, Invocation, Lane, Permit};

impl Lane {
    /// Revokes the token that the request was made with; any other one is forbidden.
    ///
    /// The permit is made and spent here, so that it can be used for nothing else.
    pub async fn revoke_own_token(
        &self,
        invocation: &Invocation,
        id: TokenId,
    ) -> Result<Changed<()>, Error> {
        self.barrier().await?;
        let permit = self.replica().read(|view| {
            let caller = self.identify(view, invocation)?;
            if caller.principal != Principal::Token(id) {
                return Err(Error::Forbidden);
            }
            Ok(Permit::<ChangeTokens>::new(caller))
        })?;
        self.commit(invocation, permit, RevokeToken { id }).await
    }
}
