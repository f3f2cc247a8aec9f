//! From an invocation to a permit and the facts that its verb asked for, all of one view.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model::view;
use model_types::Time;
use raft_store::View;
use tokio::time::Instant;

use super::Lane;
use crate::authenticate::{Authenticating, Source, Stranger};
use crate::noting::{Noted, Noting};
use crate::{BeKnown, Caller, Credential, Direct, Error, Invocation, Permit, Seen, Sight, Verb};

/// How long a leader may look for its quorum.
const BARRIER: Duration = Duration::from_secs(1);

impl Lane {
    /// Whether this node's own state, however old, knows a credential. Not for granting anything.
    pub fn knows(&self, credential: &Credential) -> bool {
        self.recognises(credential, Source::Anywhere)
    }

    /// The same, and that it may be used from there.
    pub fn knows_from(&self, credential: &Credential, source: Option<IpAddr>) -> bool {
        self.recognises(credential, Source::At(source))
    }

    fn recognises(&self, credential: &Credential, source: Source) -> bool {
        self.0.replica.read(|view| {
            let view = &Noting::new(view, Noted::Nothing, self.now());
            Authenticating { derived: &self.0.derived, view, source }.caller(credential).is_ok()
        })
    }

    /// Everything before the doing: the barrier, then caller, right and facts on one view.
    ///
    /// The barrier begins after the request arrived, so a revocation that was acknowledged before is
    /// in the view (promise P3).
    pub async fn facts<V: Direct, T>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, Seen<T>), Error> {
        self.behind_barrier(invocation, &[], look).await
    }

    pub(crate) async fn behind_barrier<V: Verb, T>(
        &self,
        invocation: &Invocation,
        aad: &[&[u8]],
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, Seen<T>), Error> {
        if !invocation.stale {
            // A leader without a quorum says so in time for the edge to ask another.
            let deadline = invocation.deadline.min(Instant::now() + BARRIER);
            self.0.replica.barrier(deadline).await?;
        }
        self.0.replica.read(|view| {
            let admitted =
                |sight: &mut Sight<'_>| self.admitted::<V, T>(sight, invocation, aad, look);
            let (permit, value) = self.decide_with(view, invocation, admitted)?;
            Ok((permit, Seen { value, index: view.index() }))
        })
    }

    /// The same for a change, without the barrier: the permit holds only for what is committed in the
    /// term that it carries, and that commit proves what the barrier would have proved.
    ///
    /// What is refused is not committed, so it is looked at again after a barrier; `look` may be
    /// called twice.
    pub async fn facts_to_commit<V: Direct, T>(
        &self,
        invocation: &Invocation,
        look: impl Fn(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        let decide = |view: &View<'_>| self.decide(view, invocation, &look);
        if let Some((term, Ok((permit, value)))) = self.0.replica.read_leading(decide)
            && !invocation.dry_run
        {
            return Ok((permit.only_in(term), value));
        }
        let (permit, seen) = self.facts(invocation, look).await?;
        Ok((permit, seen.value))
    }

    /// A read.
    pub async fn look<V: Direct, T>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<Seen<T>, Error> {
        let (_, seen) = self.facts::<V, T>(invocation, look).await?;
        if invocation.dry_run { Err(Error::DryRun) } else { Ok(seen) }
    }

    /// The right alone, for what needs no facts.
    pub async fn admit<V: Direct>(&self, invocation: &Invocation) -> Result<Permit<V>, Error> {
        Ok(self.facts::<V, ()>(invocation, |_| Ok(())).await?.0)
    }

    /// The right alone, on this node's own state: for a node that does not lead, and has just caught
    /// up with the leader.
    pub fn admit_here<V: Direct>(&self, invocation: &Invocation) -> Result<Permit<V>, Error> {
        let decide = |view: &View<'_>| self.decide(view, invocation, |_| Ok(()));
        self.0.replica.read(decide).map(|(permit, ())| permit)
    }

    /// On the leader: an index that holds everything acknowledged before.
    pub async fn barrier(&self) -> Result<u64, Error> {
        Ok(self.0.replica.barrier(Instant::now() + BARRIER).await?)
    }

    /// The view alone, on this node's own state, for one who was let in a moment ago and goes on reading.
    pub fn look_again<T>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let decide =
            |view: &View<'_>| self.decide_with::<BeKnown, T>(view, invocation, |it| look(it));
        self.0.replica.read(decide).map(|(_, value)| value)
    }

    /// A read that needs no right by itself: `look` shows what the caller may see.
    pub async fn look_as_known<T>(
        &self,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<Seen<T>, Error> {
        if !invocation.stale {
            self.barrier().await?;
        }
        let value = self.look_again(invocation, look)?;
        Ok(Seen { value, index: self.0.replica.status().applied_index })
    }

    fn decide<V: Verb, T>(
        &self,
        view: &View<'_>,
        invocation: &Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        self.decide_with(view, invocation, |sight| {
            self.admitted::<V, T>(sight, invocation, &[], look)
        })
    }

    /// Whatever `decide` finds, the audit log learns what it rested on.
    pub(crate) fn decide_with<V: Verb, T>(
        &self,
        view: &View<'_>,
        invocation: &Invocation,
        decide: impl FnOnce(&mut Sight<'_>) -> Result<T, Error>,
    ) -> Result<(Permit<V>, T), Error> {
        let noted = if V::CHANGES { Noted::ForChange } else { Noted::Nothing };
        let noting = Noting::new(view, noted, self.time_of(view)?);
        let mut sight = self.sight(&noting, invocation)?;
        let value = decide(&mut sight);
        let basis = sight.basis()?;
        let of_change = V::CHANGES.then(|| Box::new(basis.clone()));
        invocation.trace.lock().basis = Some(basis);
        let value = value?;
        self.notice_first_token(view, sight.caller());
        Ok((Permit::new(Arc::clone(sight.caller()), sight.site().scope.clone(), of_change), value))
    }

    /// The right, the rates of the namespace, then `look`.
    pub(crate) fn admitted<V: Verb, T>(
        &self,
        sight: &mut Sight<'_>,
        invocation: &Invocation,
        aad: &[&[u8]],
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if !V::covers(invocation.action.right()) {
            return Err(Error::Internal(format!(
                "{} asks for a permit of another kind",
                invocation.action
            )));
        }
        let value = sight.admit(aad, |sight| look(sight))?;
        self.rate(sight, invocation).map(|()| value)
    }

    fn rate(&self, sight: &Sight<'_>, invocation: &Invocation) -> Result<(), Error> {
        let (site, right) = (sight.site(), invocation.action.right());
        let Some((namespace, right)) = site.scope.namespace().zip(right) else { return Ok(()) };
        if !invocation.dry_run && !invocation.trace.lock().is_rated {
            self.0.rates.take(namespace, site.quotas(), right, sight.now())?;
            invocation.trace.lock().is_rated = true;
        }
        Ok(())
    }

    /// By its own clock alone, a leader that is behind the log would have every use superseded.
    pub(crate) fn time_of(&self, view: &View<'_>) -> Result<Time, Error> {
        Ok(self.now().max(view::now(view)?))
    }

    /// Authenticates the caller.
    pub(crate) fn sight<'a>(
        &'a self,
        view: &'a Noting<'a>,
        invocation: &'a Invocation,
    ) -> Result<Sight<'a>, Error> {
        let (derived, source) = (&self.0.derived, Source::At(invocation.origin.source));
        let caller = match (Authenticating { derived, view, source }).caller(&invocation.credential)
        {
            Ok(caller) => Arc::new(caller),
            Err(Stranger::Unknown | Stranger::Rejected(_)) => return Err(Error::Unauthenticated),
            Err(Stranger::KeyOf(issuer)) => {
                invocation.trace.lock().lacks_key = Some(issuer);
                return Err(Error::Unauthenticated);
            }
            Err(Stranger::Broken(broken)) => return Err(broken.into()),
        };
        if let Some(verified) = &caller.verified {
            self.0.sightings.note(verified, || self.is_leader());
        }
        invocation.trace.lock().caller = Some(Arc::clone(&caller));
        Sight::new(derived, view, invocation, caller)
    }

    pub(crate) fn notice_first_token(&self, view: &View<'_>, caller: &Caller) {
        if !self.0.first_token.is_settled() && self.is_leader() {
            self.0.first_token.notice(view, &caller.principal);
        }
    }
}
