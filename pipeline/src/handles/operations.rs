//! Runs a cryptographic operation and withholds its result until its audit record is committed.

use std::collections::{BTreeSet, HashSet};
use std::future::Future;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use merkle_log::Tag;
use model::{CommitVerdict, IntendedOutcome, ReadSet};
use model_types::{Action, Scope, Span, Time};
use raft_store::View;
use telemetry::stages::{self, Stage};
use values::FailedKeys;

use super::recorder::new_record;
use crate::audit::batch::AuditRecord;
use crate::audit::committer::NOT_LEADER;
use crate::authz::permit::Authorization;
use crate::authz::permit_kinds::PermitRules;
use crate::authz::reader::{ReadResult, Reader};
use crate::authz::tracking_view::{TrackingMode, TrackingView};
use crate::cpu::{CpuSlot, blocking};
use crate::request::progress::Conflict;
use crate::{
    AuditRecorder, AuthorizationContext, Caller, Error, PendingResult, Permit, PermitKind,
    RemoteCommitter, RemoteVerdict, RequestContext,
};

/// An operation whose estimated processor time exceeds this needs a CPU slot.
const CHEAP_COST_MAX: Duration = Duration::from_micros(300);
/// An operation that turns out to cost much more than estimated queues again, unless it costs less than this.
const READMISSION_COST_MIN: Duration = Duration::from_millis(100);
/// The approximate processor time for each KiB of input.
const KIB_COST: Duration = Duration::from_micros(1);
/// An older authorization is repeated before the commit, because the state machine limits its age.
const DECISION_RENEWAL_AGE: Span = Span(1_000);
/// A request whose read set has more entries keeps its CPU slot until the commit, because every node
/// must validate each entry.
const CHEAP_READ_SET_MAX: usize = 64;

/// The properties of a cryptographic operation's input that are needed to authorize it, audit it
/// and reserve memory for its result.
#[derive(Debug, Default)]
pub struct OperationInput<'a> {
    /// The additional authenticated data of each item in the batch.
    pub aad: Vec<&'a [u8]>,
    /// The approximate size of the result, which is used to limit memory.
    pub bytes: usize,
}

/// An authorization decision on this node's state, which no quorum has confirmed yet.
struct TentativeDecision {
    caller: Arc<Caller>,
    scope: Scope,
    read_set: ReadSet,
    at: Time,
    outcome: Result<(), Error>,
    has_pending_version: bool,
    has_hidden_denial: bool,
    refused_keys: FailedKeys,
    /// A hash of the results of the permission checks.
    check_history: u64,
    /// The estimated processor time of the whole operation.
    cost: Duration,
}

/// What a decision needs besides the request and the state.
struct DecisionInput<'a, 'r> {
    rules: PermitRules,
    aad: &'a [&'a [u8]],
    read: Reader<'r>,
    /// The estimated processor time to process the request's input once.
    input_cost: Duration,
    /// Authorization stops early above this cost. Only the `cost` of such a decision may be used.
    cost_max: Duration,
}

/// How an operation's audit record reaches the Raft log.
enum CommitRoute {
    /// This node proposes it, as the leader of this term.
    Local(u64),
    /// This node is a follower, and sends it to the leader.
    Remote(Arc<dyn RemoteCommitter>),
}

/// Authorizes, runs and audits cryptographic operations. No other type issues the `Permit` that
/// code needs to use or export a key, so auditing cannot be bypassed.
#[derive(Clone)]
pub struct CryptoOperations {
    pub(super) recorder: AuditRecorder,
}

impl CryptoOperations {
    /// Runs a cryptographic operation: authorizes it on this node's state, runs `compute` on
    /// the data from `read`, and commits an audit record.
    ///
    /// An authenticated caller gets the result, or error, only after that commit confirms that the
    /// records read for authorization are unchanged. No operation can therefore succeed after a
    /// revocation or without an audit record.
    ///
    /// This check replaces a read barrier. If it fails, the result is discarded and
    /// [`Error::Superseded`] tells [`ConflictRetry`](crate::ConflictRetry) to serve the request
    /// again.
    ///
    /// A follower serves only complete successes. In every other case it fails with
    /// [`Error::NotLeader`], so that the leader decides and audits the request.
    pub async fn perform<
        V: PermitKind,
        F: Send,
        T,
        C: Future<Output = Result<PendingResult<T>, Error>>,
    >(
        &self,
        request: &mut RequestContext,
        input: OperationInput<'_>,
        read: impl Fn(&AuthorizationContext<'_>) -> Result<F, Error> + Sync,
        compute: impl FnOnce(Permit<V>, F) -> C,
    ) -> Result<Vec<Result<T, Error>>, Error> {
        let AuditRecorder { local, requests, committer, .. } = &self.recorder;
        let check = &mut |authz: &AuthorizationContext<'_>| read(authz).map(drop);
        let mut data = ReadResult::new();
        let read: Reader<'_> = &mut |authz| data.store(read(authz));
        if request.dry_run {
            requests.decide_after_barrier(V::RULES, request, &input.aad, read).await?;
            return Err(Error::DryRun);
        }
        let (route, decision, mut slot) = self.admit(V::RULES, request, &input, read).await?;
        let TentativeDecision {
            caller,
            scope,
            read_set,
            at,
            outcome,
            has_hidden_denial,
            refused_keys,
            check_history,
            ..
        } = decision;
        let is_authorized = outcome.is_ok();
        let has_large_read_set = read_set.anchors.len() > CHEAP_READ_SET_MAX;
        let _reservation = committer.reserve(request, input.bytes)?;
        let mut record = new_record(request, &caller, read_set, IntendedOutcome::Release);
        record.entry.decided_at = Some(at);
        let mut pending = match outcome {
            Ok(()) => {
                let permit = Permit::new(Authorization::new(caller, scope, None));
                let mut computing = pin!(compute(permit, data.into_value()));
                poll_fn(|context| {
                    in_slot(slot.as_ref(), || {
                        erasing_stack(slot.is_some(), &mut || computing.as_mut().poll(context))
                    })
                })
                .await
            }
            Err(error) => Err(error),
        };
        if is_authorized && local.now() > at.plus(DECISION_RENEWAL_AGE) {
            let input = DecisionInput {
                rules: V::RULES,
                aad: &input.aad,
                read: check,
                input_cost: Duration::ZERO,
                cost_max: Duration::MAX,
            };
            record.entry.decided_at = Some(self.renew(request, input, check_history).unwrap_or(at));
        }
        slot.take_if(|_| !has_large_read_set);
        record_outcome(&mut record, &mut pending, has_hidden_denial)?;
        record.entry.note_omissions(&record.read_set);
        if let Ok(pending) = &mut pending {
            record_failed_keys(&mut record, pending, refused_keys);
        }
        self.tag_aad(&mut record, &input.aad);
        let (verdict, leaf) = match route {
            CommitRoute::Local(term) => committer.commit(term, record, request.deadline).await?,
            CommitRoute::Remote(leader) => {
                let has_succeeded =
                    pending.as_ref().is_ok_and(|it| it.items.iter().all(Result::is_ok));
                // Without the HMAC key, this node's record would say less than the leader's.
                if !has_succeeded || record.entry.aad == Some(Tag::Untagged) {
                    return Err(NOT_LEADER);
                }
                let _stage = stages::enter(Stage::Commit);
                accept_remote_verdict(leader.commit(record).await)?
            }
        };
        let result = match verdict {
            CommitVerdict::Stands => pending.map(|pending| pending.items),
            CommitVerdict::LimitReached => Err(Error::LimitReached),
            CommitVerdict::BoundReached => Err(Error::BoundReached),
            CommitVerdict::Superseded => {
                request.progress.conflict = Some(Conflict::OperationReadSet);
                return Err(Error::Superseded);
            }
        };
        request.progress.leaf = Some(leaf);
        result
    }

    /// Authorizes an operation. An expensive one first waits for a slot, or is rejected.
    async fn admit(
        &self,
        rules: PermitRules,
        request: &mut RequestContext,
        OperationInput { aad, bytes }: &OperationInput<'_>,
        read: Reader<'_>,
    ) -> Result<(CommitRoute, TentativeDecision, Option<CpuSlot>), Error> {
        let cpu = self.recorder.requests.cpu_queues();
        let input_cost = KIB_COST * u32::try_from(bytes >> 10).unwrap_or(u32::MAX);
        let mut input = DecisionInput { rules, aad, read, input_cost, cost_max: CHEAP_COST_MAX };
        let mut admitted_cost = CHEAP_COST_MAX;
        if CpuSlot::is_held() {
            (admitted_cost, input.cost_max) = (Duration::MAX, Duration::MAX);
        }
        let mut slot = None;
        loop {
            let (route, decision) = {
                let mut deciding = pin!(self.decide_for_route(request, &mut input));
                poll_fn(|context| in_slot(slot.as_ref(), || deciding.as_mut().poll(context)))
                    .await?
            };
            if decision.cost <= admitted_cost {
                return Ok((route, decision, slot));
            }
            drop(slot);
            slot = Some(Box::pin(cpu.admit(request, decision.cost)).await?);
            // An incomplete decision may have missed most of the cost.
            admitted_cost = (2 * decision.cost).max(READMISSION_COST_MIN);
            input.cost_max = Duration::MAX;
        }
    }

    async fn decide_for_route(
        &self,
        request: &mut RequestContext,
        input: &mut DecisionInput<'_, '_>,
    ) -> Result<(CommitRoute, TentativeDecision), Error> {
        Ok(match request.progress.remote_committer.clone() {
            None => {
                let (term, decision) = self.decide_as_leader(request, input).await?;
                (CommitRoute::Local(term), decision)
            }
            Some(leader) => (CommitRoute::Remote(leader), self.decide_as_follower(request, input)?),
        })
    }

    /// Authorizes an operation again, and returns the time if every check has the same result. The
    /// state machine still validates the first read set, so only the time of day can have changed.
    fn renew(
        &self,
        request: &mut RequestContext,
        mut input: DecisionInput<'_, '_>,
        check_history: u64,
    ) -> Option<Time> {
        let decide = |view: &View<'_>| self.decide(view, request, &mut input);
        let decision = blocking(|| self.recorder.local.read(decide)).ok()?;
        (decision.outcome.is_ok() && decision.check_history == check_history).then_some(decision.at)
    }

    /// Authorizes an operation on the leader's state, and returns the decision with the Raft term.
    async fn decide_as_leader(
        &self,
        request: &mut RequestContext,
        input: &mut DecisionInput<'_, '_>,
    ) -> Result<(u64, TentativeDecision), Error> {
        let AuditRecorder { local, requests, .. } = &self.recorder;
        let deadline = request.deadline;
        let mut decide = |view: &View<'_>| self.decide(view, request, input);
        let (term, decision) = match local.replica().read_as_leader(&mut decide) {
            // Concurrent clients often create a key at its first use, and only one of them has
            // waited for its backup.
            Some((_, Ok(TentativeDecision { outcome: Err(Error::NotBackedUp), .. }))) => {
                Box::pin(local.await_pending_material(deadline)).await?;
                let (term, decision) = local.replica().read_as_leader(decide).ok_or(NOT_LEADER)?;
                (term, decision?)
            }
            Some((term, Ok(decision))) => (term, decision),
            // Before rejecting the caller, confirm leadership with a read barrier and try again.
            // This node could be a deposed leader whose stale state lacks a newly created token.
            Some((_, Err(_))) | None => {
                local.barrier_until(deadline).await?;
                let (term, decision) = local.replica().read_as_leader(decide).ok_or(NOT_LEADER)?;
                (term, decision?)
            }
        };
        if decision.cost <= input.cost_max
            && decision.outcome.as_ref().is_err_and(Error::is_denial)
            && self.recorder.count_excess_denial(request, &decision.caller)
        {
            // This caller is denied so often that the denial is only counted, not committed as an
            // audit record. That commit would have proved that the local state is current, so
            // authorize again after a Raft read barrier instead.
            requests.decide_after_barrier(input.rules, request, input.aad, input.read).await?;
            request.progress.conflict = Some(Conflict::DenialOverturned);
            return Err(Error::Superseded);
        }
        if !local.knows_recent_operations() {
            return Err(NOT_LEADER);
        }
        Ok((term, decision))
    }

    /// Authorizes an operation on a follower's state. Anything but a success is left to the leader.
    fn decide_as_follower(
        &self,
        request: &mut RequestContext,
        input: &mut DecisionInput<'_, '_>,
    ) -> Result<TentativeDecision, Error> {
        let decision = self.recorder.local.read(|view| self.decide(view, request, input));
        // A verification skips pending versions, and the leader may have released one already.
        let is_usable = |decision: &TentativeDecision| {
            decision.cost > input.cost_max
                || (decision.outcome.is_ok() && !decision.has_pending_version)
        };
        decision.ok().filter(is_usable).ok_or(NOT_LEADER)
    }

    fn decide(
        &self,
        view: &View<'_>,
        request: &mut RequestContext,
        DecisionInput { rules, aad, read, input_cost, cost_max }: &mut DecisionInput<'_, '_>,
    ) -> Result<TentativeDecision, Error> {
        let _stage = stages::enter(Stage::Authorization);
        let requests = &self.recorder.requests;
        let mut tracking =
            TrackingView::new(view, TrackingMode::Operation, requests.decision_time(view)?);
        tracking.cost_max = *cost_max;
        request.with_progress(|request, progress| {
            let mut authz = requests.authenticate(&tracking, request, progress)?;
            let outcome = requests.authorize_and_read(*rules, &mut authz, progress, aad, *read);
            progress.approval.audit_details.clear();
            let outcome = outcome.and_then(|()| {
                let subject = authz.take_approval_subject();
                if !subject.uses.is_empty() || request.named_approval().is_some() {
                    let targets = authz.take_approval_targets();
                    authz.require_approval(subject, &targets, &requests.shared.tags, progress)?;
                }
                Ok(())
            });
            let caller = Arc::clone(authz.caller());
            let scope = authz.resource().scope.clone();
            if outcome.is_ok() {
                requests.notice_first_token(view, &caller);
            }
            Ok(TentativeDecision {
                check_history: authz.check_history(),
                cost: tracking.cost.get() + *input_cost * tracking.input_passes.get(),
                caller,
                scope,
                has_hidden_denial: authz.has_hidden_denial(),
                refused_keys: authz.take_refused_keys(),
                read_set: authz.take_read_set()?,
                at: tracking.now,
                outcome,
                has_pending_version: tracking.has_pending_version.get(),
            })
        })
    }

    /// Records a keyed hash of each distinct AAD value, and counts those that do not fit into the leaf.
    fn tag_aad(&self, AuditRecord { read_set, entry }: &mut AuditRecord, aads: &[&[u8]]) {
        let mut values = aads.iter().filter(|aad| !aad.is_empty());
        let Some(first) = values.next() else { return };
        entry.aad = Some(self.recorder.tag(first));
        let mut seen = HashSet::<_, RandomState>::default();
        let others: Vec<_> = values.filter(|aad| *aad != first && seen.insert(*aad)).collect();
        if others.is_empty() {
            return;
        }
        let spare_bytes = entry.spare_leaf_bytes(read_set);
        let mut tags = String::new();
        let mut omitted = others.len();
        for aad in others {
            let tag = self.recorder.tag(aad);
            let text = tag.to_string();
            if tag == Tag::Untagged || tags.len() + text.len() > spare_bytes {
                break;
            }
            tags.extend([&text, ","]);
            omitted -= 1;
        }
        let details = &mut entry.attribution.details;
        if tags.pop().is_some() {
            details.push(("more_aad".into(), tags));
        }
        if omitted > 0 {
            details.push(("omitted_aad".into(), omitted.to_string()));
        }
    }
}

/// Returns the verdict and audit leaf of an operation that this follower computed. If its read set
/// was outdated, a retry here would probably read the same state, so the leader takes over.
fn accept_remote_verdict(verdict: RemoteVerdict) -> Result<(CommitVerdict, u64), Error> {
    match verdict {
        RemoteVerdict::Committed(CommitVerdict::Superseded, _) | RemoteVerdict::Declined => {
            Err(NOT_LEADER)
        }
        RemoteVerdict::Committed(verdict, leaf) => Ok((verdict, leaf)),
        RemoteVerdict::Unknown => Err(Error::OutcomeUnknown),
    }
}

/// Copies an operation's outcome into its audit record. A batch counts as successful if any item
/// succeeded. Errors that are not audited, such as a lost leadership, are returned instead.
fn record_outcome<T>(
    AuditRecord { entry, .. }: &mut AuditRecord,
    pending: &mut Result<PendingResult<T>, Error>,
    has_hidden_denial: bool,
) -> Result<(), Error> {
    let error = match pending {
        Err(error) => Some(&*error),
        Ok(PendingResult { items, versions, details, .. }) => {
            entry.attribution.details.append(details);
            entry.versions = std::mem::take(versions);
            let failed = items.iter().filter(|item| item.is_err()).count();
            if failed > 0 && items.len() > 1 {
                entry.attribution.details.push(("failed_items".into(), failed.to_string()));
            }
            items.first().and_then(|item| item.as_ref().err()).filter(|_| failed == items.len())
        }
    };
    if let Some(error) = error {
        let is_hidden = has_hidden_denial && *error == Error::Cryptographic;
        let error = if is_hidden { &Error::Forbidden } else { error };
        let reason = error.reason().ok_or_else(|| error.clone())?.to_owned();
        entry.intent = if error.is_denial() {
            IntendedOutcome::Deny(reason)
        } else {
            IntendedOutcome::Fail(reason)
        };
    }
    Ok(())
}

/// If a request involves several keys, records with which of them its items failed. The outcome of
/// the whole request does not show that.
fn record_failed_keys<T>(
    AuditRecord { read_set, entry }: &mut AuditRecord,
    pending: &mut PendingResult<T>,
    mut failed_keys: FailedKeys,
) {
    let failed = pending.items.iter().filter(|item| item.is_err()).count();
    let action = entry.attribution.action;
    if failed == 0 || !matches!(action, Action::DecryptAny | Action::Reencrypt) {
        return;
    }
    failed_keys.merge(std::mem::take(&mut pending.failed_keys));
    let keys: BTreeSet<_> =
        entry.versions.iter().map(|used| used.key).chain(failed_keys.keys()).collect();
    let without_key = failed.saturating_sub(failed_keys.items());
    if keys.is_empty() || (keys.len() == 1 && without_key == 0) {
        return;
    }
    if without_key > 0 {
        entry.attribution.details.push((FailedKeys::WITHOUT_KEY.into(), without_key.to_string()));
    }
    let details = failed_keys.to_details(entry.spare_leaf_bytes(read_set));
    entry.attribution.details.extend(details);
}

/// Runs `step` in the operation's CPU slot, or directly on this worker thread if it has none.
fn in_slot<T>(slot: Option<&CpuSlot>, step: impl FnOnce() -> T) -> T {
    match slot {
        Some(slot) => slot.run(step),
        None => step(),
    }
}

/// Runs a step that uses keys, and then erases the key schedules that ciphers leave on the stack.
/// This is like `crypto::stack::erase_after`, on which this crate must not depend. It erases less after a
/// cheap operation, which uses little stack and would otherwise be slowed down.
fn erasing_stack<T>(is_expensive: bool, step: &mut dyn FnMut() -> T) -> T {
    // Through `black_box`, the step cannot be inlined into this frame, which is not erased.
    let result = std::hint::black_box(step)();
    if is_expensive || cfg!(debug_assertions) {
        zeroize::zeroize_stack::<{ 128 << 10 }>();
    } else {
        zeroize::zeroize_stack::<{ 16 << 10 }>();
    }
    result
}
