//! Release on commit: the one way from a request to the result of a use.

use std::future::Future;
use std::sync::Arc;

use merkle_log::Tag;
use model::{Basis, Intent, Verdict};
use model_types::{Scope, Time};
use raft_store::View;

use crate::batch::Record;
use crate::metrics::SUPERSEDED;
use crate::noting::{Noted, Noting};
use crate::record::record;
use crate::release::NOT_LEADER;
use crate::{Caller, Error, Held, Invocation, Lane, Permit, Sight, TRIES, Verb};

/// Different `aad` of one request that are tagged.
const TAGS_MAX: usize = 64;

/// What the record of a use says of its request.
#[derive(Debug, Default)]
pub struct Asking<'a> {
    /// Of all items.
    pub aad: Vec<&'a [u8]>,
    /// About the size of the result.
    pub bytes: usize,
}

/// A decision on the leader's own view, which nothing has confirmed yet.
struct Decided<F> {
    caller: Arc<Caller>,
    scope: Scope,
    basis: Basis,
    at: Time,
    facts: Result<F, Error>,
}

impl Lane {
    /// Decides without a barrier, computes, and commits the record. Whatever a known caller is told, a
    /// refusal too, leaves only after `apply` has found that all the decision rested on still holds (P3, P6).
    ///
    /// `look` and `compute` are called again if it does not.
    pub async fn release<V: Verb, F, T, C: Future<Output = Result<Held<T>, Error>>>(
        &self,
        invocation: &Invocation,
        asking: Asking<'_>,
        look: impl Fn(&Sight<'_>) -> Result<F, Error>,
        compute: impl Fn(Permit<V>, F) -> C,
    ) -> Result<Vec<Result<T, Error>>, Error> {
        if invocation.dry_run || !self.has_log(invocation.deadline).await? {
            let (permit, seen) = self.behind_barrier(invocation, &asking.aad, &look).await?;
            if invocation.dry_run {
                return Err(Error::DryRun);
            }
            // The barrier may have brought the switch of the format.
            if !self.has_log(invocation.deadline).await? {
                return Ok(compute(permit, seen.value).await?.items);
            }
        }
        let decide =
            |view: &View<'_>| self.decide_use::<V, F>(view, invocation, &asking.aad, &look);
        let mut turn = None;
        for _ in 0..TRIES {
            let (term, Decided { caller, scope, basis, at, facts }) =
                match self.replica().read_leading(decide) {
                    Some((term, Ok(decided))) => (term, decided),
                    // A deposed leader must not refuse a token that is newer than its view.
                    Some((_, Err(_))) | None => {
                        self.barrier().await?;
                        let (term, decided) =
                            self.replica().read_leading(decide).ok_or(NOT_LEADER)?;
                        (term, decided?)
                    }
                };
            if facts.as_ref().is_err_and(Error::denies) && self.counts_denial(invocation, &caller) {
                self.behind_barrier::<V, F>(invocation, &asking.aad, &look).await.map(drop)?;
                continue;
            }
            if !self.knows_recent_uses() {
                return Err(NOT_LEADER);
            }
            let _place = self.releasing().place(asking.bytes)?;
            let mut record = record(invocation, &caller, basis, Intent::Release);
            record.one.decided_at = Some(at);
            let mut held = match facts {
                Ok(facts) => compute(Permit::new(caller, scope, None), facts).await,
                Err(refusal) => Err(refusal),
            };
            describe(&mut record, &mut held)?;
            self.tag_aad(&mut record, &asking.aad);
            let (verdict, leaf) =
                self.releasing().commit(term, record, invocation.deadline).await?;
            let answer = match verdict {
                Verdict::Stands => held.map(|held| held.items),
                Verdict::LimitReached => Err(Error::LimitReached),
                Verdict::BoundReached => Err(Error::BoundReached),
                Verdict::Superseded => {
                    SUPERSEDED.inc();
                    if turn.is_none() {
                        turn = Some(self.shared_turn(invocation).await?);
                    }
                    continue;
                }
            };
            invocation.trace.set_leaf(Some(leaf));
            return answer;
        }
        Err(NOT_LEADER)
    }

    /// Before a computation that takes long. Without it the leader sees only the uses that are done, never
    /// finds itself busy, and commits each of them alone.
    pub async fn give_way(&self) {
        self.releasing().give_way().await;
    }

    fn decide_use<V: Verb, F>(
        &self,
        view: &View<'_>,
        invocation: &Invocation,
        aad: &[&[u8]],
        look: impl Fn(&Sight<'_>) -> Result<F, Error>,
    ) -> Result<Decided<F>, Error> {
        let noting = Noting::new(view, Noted::ForUse, self.time_of(view)?);
        let mut sight = self.sight(&noting, invocation)?;
        let facts = self.admitted::<V, F>(&mut sight, invocation, aad, look);
        let (caller, scope) = (Arc::clone(sight.caller()), sight.site().scope.clone());
        if facts.is_ok() {
            self.notice_first_token(view, &caller);
        }
        Ok(Decided { caller, scope, basis: sight.basis()?, at: noting.now, facts })
    }

    fn tag_aad(&self, record: &mut Record, all: &[&[u8]]) {
        let mut different = Vec::new();
        for aad in all {
            if !aad.is_empty() && different.len() < TAGS_MAX && !different.contains(aad) {
                different.push(*aad);
            }
        }
        let mut tags = different.into_iter().map(|aad| self.tag(aad));
        record.one.aad = tags.next();
        let more: Vec<_> =
            tags.filter(|tag| *tag != Tag::Untagged).map(|tag| tag.to_string()).collect();
        if !more.is_empty() {
            record.one.attribution.details.push(("more_aad".into(), more.join(",")));
        }
    }
}

/// A use is `released` if any of its items is. An error that is no answer ends it without a record.
fn describe<T>(
    Record { one, .. }: &mut Record,
    held: &mut Result<Held<T>, Error>,
) -> Result<(), Error> {
    let refusal = match held {
        Err(refusal) => Some(&*refusal),
        Ok(Held { items, versions }) => {
            one.versions = std::mem::take(versions);
            let failed = items.iter().filter(|item| item.is_err()).count();
            if failed > 0 && items.len() > 1 {
                one.attribution.details.push(("failed_items".into(), failed.to_string()));
            }
            items.first().and_then(|item| item.as_ref().err()).filter(|_| failed == items.len())
        }
    };
    if let Some(refusal) = refusal {
        let reason = refusal.reason().ok_or_else(|| refusal.clone())?.to_owned();
        one.intent = if refusal.denies() { Intent::Deny(reason) } else { Intent::Fail(reason) };
    }
    Ok(())
}
