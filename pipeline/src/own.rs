//! What needs no right, as it gives nothing that its caller does not have: to log in, to have a child, to give
//! up a token.

use model::{AccessChange, Asks, Change, IssueToken, ReceiptOf, RenewToken, RevokeToken};

use crate::{ChangeAccess, Changed, Error, Invocation, Lane, Permit, Sight};

/// The changes that may be one's own.
pub trait Own:
    Asks<Group = AccessChange, Receipt: ReceiptOf> + Into<Change> + sealed::Sealed
{
}

mod sealed {
    pub trait Sealed {}
}

macro_rules! own {
    ($($change:ident),+) => {$(
        impl sealed::Sealed for $change {}
        impl Own for $change {}
    )+};
}

own!(IssueToken, RenewToken, RevokeToken);

impl Lane {
    /// Commits what `look` finds to be the caller's own. The permit is made and spent here, so that it can be
    /// used for nothing else.
    pub async fn change_own<C: Own>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<C, Error>,
    ) -> Result<Changed<C::Receipt>, Error> {
        self.barrier().await?;
        let (permit, change): (Permit<ChangeAccess>, C) =
            self.replica().read(|view| self.decide_with(view, invocation, |sight| look(sight)))?;
        self.commit(invocation, permit, change).await
    }
}
