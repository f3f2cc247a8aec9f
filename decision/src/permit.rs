//! The proof that a caller may do something.
//!
//! It is made on the view that was current after the request arrived, and nowhere else. A permit of
//! one right does not pass for another:
//!
//! ```
//! # use decision::{ChangeKeys, Error, Invocation, Lane, Permit};
//! async fn disable(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ChangeKeys>,
//!     change: domain::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```
//!
//! ```compile_fail,E0277
//! # use decision::{Error, Invocation, Lane, Permit, ReadKeys};
//! async fn disable(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ReadKeys>,
//!     change: domain::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```
//!
//! The right to run the cluster is none to change its keys:
//!
//! ```compile_fail,E0277
//! # use decision::{ChangeCluster, Error, Invocation, Lane, Permit};
//! async fn disable(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ChangeCluster>,
//!     change: domain::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```
//!
//! Keys are used only inside of `Lane::release`, which holds the result until its record is committed:
//!
//! ```compile_fail,E0277
//! # use decision::{Error, Invocation, Lane, Permit, UseKeys};
//! async fn unrecorded(lane: &Lane, invocation: &Invocation) -> Result<Permit<UseKeys>, Error> {
//!     lane.admit::<UseKeys>(invocation).await
//! }
//! ```
//!
//! And a permit is spent once:
//!
//! ```compile_fail,E0382
//! # use decision::{ChangeKeys, Error, Invocation, Lane, Permit};
//! async fn disable_twice(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ChangeKeys>,
//!     change: domain::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change.clone()).await?;
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```

use std::marker::PhantomData;

use domain::{Principal, Records, view};
use terms::Time;

use crate::rights::{Duties, Verb};
use crate::trace::Caller;
use crate::{Credential, Error};

/// Proof that this caller may do `V`. It is spent by what it permits: a change that is committed, or
/// the unwrapping of keys.
#[derive(Debug)]
#[must_use = "a permit is there to be spent"]
pub struct Permit<V> {
    caller: Caller,
    /// The view was current if this node leads in this term, which nothing but a commit in this
    /// very term proves. `None` after a barrier.
    term: Option<u64>,
    verb: PhantomData<V>,
}

impl<V: Verb> Permit<V> {
    pub(crate) fn new(caller: Caller) -> Self {
        Self { caller, term: None, verb: PhantomData }
    }

    pub(crate) fn only_in(self, term: u64) -> Self {
        Self { term: Some(term), ..self }
    }

    /// For what is done without a change.
    pub fn spend(self) -> Caller {
        self.caller
    }

    /// Who may, and in which term only.
    pub(crate) fn spend_in_term(self) -> (Caller, Option<u64>) {
        (self.caller, self.term)
    }
}

pub(crate) fn authorize(caller: &Caller, duties: Duties) -> Result<(), Error> {
    if duties.allow(&caller.roles) { Ok(()) } else { Err(Error::Forbidden) }
}

pub(crate) fn authenticate(
    records: &impl Records,
    credential: &Credential,
    now: Time,
) -> Result<Caller, Error> {
    let Credential::Bearer { digest } = credential else {
        // A certificate names nobody until certificates are bound to principals.
        return Err(Error::Unauthenticated);
    };
    let token = view::token_by_digest(records, digest)?.ok_or(Error::Unauthenticated)?;
    // Whichever clock is ahead: a token is not used beyond its time on either.
    let now = now.max(view::now(records)?);
    if token.expires_at.is_some_and(|expires| expires <= now) {
        return Err(Error::Unauthenticated);
    }
    Ok(Caller {
        principal: Principal::Token(token.id),
        roles: token.roles,
        valid_until: token.expires_at,
    })
}
