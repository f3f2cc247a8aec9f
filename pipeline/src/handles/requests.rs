//! Authenticates and authorizes a request, and reads the data that it needs, all on one state view.

pub(crate) mod commit;

use std::net::IpAddr;
use std::sync::Arc;

use model::view;
use model_types::Time;
use raft_store::View;
use tokio::time::Instant;

use super::local::BARRIER_TIMEOUT;
use crate::audit::tagger::Tags;
use crate::authn::authenticator::{Authenticating, Source, Stranger};
use crate::authz::rate_limits::Rates;
use crate::authz::tracking_view::{Noted, Noting};
use crate::cache::Derived;
use crate::retry::RulesLock;
use crate::{
    BeKnown, Caller, ChangeAccess, Credential, Direct, Error, Invocation, LocalState, Permit,
    RequestProgress, RulesLease, Seen, Sight, Sightings, SystemChanges, Verb,
};

/// Authorizes callers' reads and changes, and commits a change in exchange for its [`Permit`].
#[derive(Clone)]
pub struct CallerRequests {
    pub(super) local: LocalState,
    pub(super) system: SystemChanges,
    pub(crate) shared: Arc<SharedTables>,
}

/// The in-memory caches, limits and locks that all requests on this node share.
#[derive(Default)]
pub(crate) struct SharedTables {
    derived: Derived,
    rates: Rates,
    sightings: Sightings,
    pub(super) tags: Tags,
    pub(crate) rules_lock: RulesLock,
}

impl CallerRequests {
    /// Whether the local state accepts a credential. The state may be stale, so never grant access
    /// based on the result.
    pub fn recognizes(&self, credential: &Credential) -> bool {
        self.authenticates(credential, Source::Anywhere)
    }

    /// Like [`Self::recognizes`], but the credential must also be allowed from the address `source`.
    pub fn recognizes_from(&self, credential: &Credential, source: Option<IpAddr>) -> bool {
        self.authenticates(credential, Source::At(source))
    }

    /// The group memberships seen in callers' credentials that are not stored in the state yet.
    pub fn sightings(&self) -> &Sightings {
        &self.shared.sightings
    }

    /// Waits for a read barrier, then authorizes the request and runs `read` on the same view.
    ///
    /// The barrier starts after the request arrived, so the view contains every revocation that was
    /// acknowledged before the request.
    pub async fn decide<V: Direct, T>(
        &self,
        invocation: &mut Invocation,
        read: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, Seen<T>), Error> {
        self.decide_after_barrier(invocation, &[], read).await
    }

    /// Like [`Self::decide`], but skips the read barrier for a change. The permit is valid only in
    /// the current Raft term, and a commit in that term proves that this node was the leader.
    ///
    /// A rejection or a dry run commits nothing, so it is decided again after a barrier. `read` may
    /// therefore run twice.
    pub async fn decide_change<V: Direct, T>(
        &self,
        invocation: &mut Invocation,
        read: impl Fn(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        let decide = |view: &View<'_>| self.decide_on::<V, T>(view, invocation, &[], &read);
        if let Some((term, Ok((permit, value)))) = self.local.replica().read_leading(decide)
            && !invocation.dry_run
        {
            return Ok((permit.only_in(term), value));
        }
        let (permit, seen) = self.decide(invocation, read).await?;
        Ok((permit, seen.value))
    }

    /// Authorizes a read-only request and returns the result of `read`.
    pub async fn read<V: Direct, T>(
        &self,
        invocation: &mut Invocation,
        read: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<Seen<T>, Error> {
        let (_, seen) = self.decide::<V, T>(invocation, read).await?;
        if invocation.dry_run { Err(Error::DryRun) } else { Ok(seen) }
    }

    /// Authorizes a request that needs no other data from the state.
    pub async fn authorize<V: Direct>(
        &self,
        invocation: &mut Invocation,
    ) -> Result<Permit<V>, Error> {
        Ok(self.decide::<V, ()>(invocation, |_| Ok(())).await?.0)
    }

    /// Authorizes a request on the local state, without a read barrier. Use this only after the
    /// leader has recorded the request and this node has caught up with the leader.
    pub fn authorize_locally<V: Direct>(
        &self,
        invocation: &Invocation,
    ) -> Result<Permit<V>, Error> {
        let decide =
            |view: &View<'_>| self.decide_on(view, &mut invocation.clone(), &[], |_| Ok(()));
        self.local.read(decide).map(|(permit, ())| permit)
    }

    /// Authenticates the caller but checks no permission. `read` must return only what the caller
    /// may see.
    pub async fn read_authenticated<T>(
        &self,
        invocation: &mut Invocation,
        read: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<Seen<T>, Error> {
        if !invocation.stale {
            self.local.barrier().await?;
        }
        let value = self.read_authenticated_locally(invocation, read)?;
        Ok(Seen { value, index: self.local.replica().status().applied_index })
    }

    /// Like [`Self::read_authenticated`], but without a read barrier, for a request that has just
    /// passed one and continues to read.
    pub fn read_authenticated_locally<T>(
        &self,
        invocation: &mut Invocation,
        read: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let decide = |view: &View<'_>| {
            self.decide_with::<BeKnown, T>(view, invocation, |sight, _| read(sight))
        };
        self.local.read(decide).map(|(_, value)| value)
    }

    /// Takes the lock that serializes changes to access rules. Hold it from the decision to the commit.
    /// The request is authorized first, so an unauthorized caller cannot delay other requests.
    pub async fn lock_rules(&self, invocation: &mut Invocation) -> Result<RulesLease, Error> {
        self.authorize::<ChangeAccess>(invocation).await?.spend();
        invocation.progress.locks_rules = true;
        self.shared.rules_lock.exclusive(invocation.deadline).await
    }

    pub(super) async fn decide_after_barrier<V: Verb, T>(
        &self,
        invocation: &mut Invocation,
        aad: &[&[u8]],
        read: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, Seen<T>), Error> {
        if !invocation.stale {
            // A leader without a quorum must fail early enough for the gateway to try another node.
            let deadline = invocation.deadline.min(Instant::now() + BARRIER_TIMEOUT);
            self.local.replica().barrier(deadline).await?;
        }
        self.local.read(|view| {
            let (permit, value) = self.decide_on(view, invocation, aad, read)?;
            Ok((permit, Seen { value, index: view.index() }))
        })
    }

    fn decide_on<V: Verb, T>(
        &self,
        view: &View<'_>,
        invocation: &mut Invocation,
        aad: &[&[u8]],
        read: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        self.decide_with(view, invocation, |sight, progress| {
            self.authorize_and_read::<V, T>(sight, progress, aad, read)
        })
    }

    /// Authenticates the caller and issues a permit if `decide` succeeds. The read set is saved for
    /// the audit record even if `decide` fails.
    pub(super) fn decide_with<V: Verb, T>(
        &self,
        view: &View<'_>,
        invocation: &mut Invocation,
        decide: impl FnOnce(&mut Sight<'_>, &mut RequestProgress) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        let mode = if V::CHANGES { Noted::ForChange } else { Noted::Nothing };
        let tracking = Noting::new(view, mode, self.decision_time(view)?);
        invocation.with_progress(|invocation, progress| {
            let mut sight = self.authenticate(&tracking, invocation, progress)?;
            let value = decide(&mut sight, progress);
            let read_set = sight.basis()?;
            let to_validate = V::CHANGES.then(|| Box::new(read_set.clone()));
            progress.read_set = Some(Box::new(read_set));
            let value = value?;
            self.notice_first_token(view, sight.caller());
            Ok((
                Permit::new(Arc::clone(sight.caller()), sight.site().scope.clone(), to_validate),
                value,
            ))
        })
    }

    /// Checks the request's permission, runs `read`, and then applies the namespace's rate limits.
    pub(super) fn authorize_and_read<V: Verb, T>(
        &self,
        sight: &mut Sight<'_>,
        progress: &mut RequestProgress,
        aad: &[&[u8]],
        read: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let Invocation { action, dry_run, .. } = *sight.request();
        if !V::covers(action.right()) {
            return Err(Error::Internal(format!("{action} requested the wrong kind of permit")));
        }
        let value = sight.admit(aad, |sight| read(sight))?;
        let site = sight.site();
        if let Some((namespace, right)) = site.scope.namespace().zip(action.right())
            && !dry_run
            && !progress.passed_rate_limit
        {
            self.shared.rates.take(namespace, site.quotas(), right, sight.now())?;
            progress.passed_rate_limit = true;
        }
        Ok(value)
    }

    /// The later of this node's clock and the replicated clock. If a leader with a slow clock used
    /// only its own time, the state machine would reject its decisions as expired.
    pub(super) fn decision_time(&self, view: &View<'_>) -> Result<Time, Error> {
        Ok(self.local.now().max(view::now(view)?))
    }

    pub(super) fn authenticate<'a>(
        &'a self,
        view: &'a Noting<'a>,
        invocation: &'a Invocation,
        progress: &mut RequestProgress,
    ) -> Result<Sight<'a>, Error> {
        let (derived, source) = (&self.shared.derived, Source::At(invocation.origin.source));
        let caller = match (Authenticating { derived, view, source }).caller(&invocation.credential)
        {
            Ok(caller) => Arc::new(caller),
            Err(Stranger::Unknown | Stranger::Rejected(_)) => return Err(Error::Unauthenticated),
            Err(Stranger::KeyOf(issuer)) => {
                progress.issuer_to_refresh = Some(issuer);
                return Err(Error::Unauthenticated);
            }
            Err(Stranger::Broken(broken)) => return Err(broken.into()),
        };
        if let Some(verified) = &caller.verified {
            self.shared.sightings.note(verified, || self.local.is_leader());
        }
        progress.caller = Some(Arc::clone(&caller));
        Sight::new(derived, view, invocation, caller)
    }

    fn authenticates(&self, credential: &Credential, source: Source) -> bool {
        self.local.read(|view| {
            let view = &Noting::new(view, Noted::Nothing, self.local.now());
            Authenticating { derived: &self.shared.derived, view, source }
                .caller(credential)
                .is_ok()
        })
    }

    pub(super) fn notice_first_token(&self, view: &View<'_>, caller: &Caller) {
        if !self.system.first_token.is_settled() && self.local.is_leader() {
            self.system.first_token.notice(view, &caller.principal);
        }
    }
}
