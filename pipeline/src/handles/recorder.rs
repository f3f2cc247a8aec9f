//! Ensures that the audit log accounts for every response to an authenticated caller.
//!
//! Changes and cryptographic operations get their audit leaves when they are committed. This module
//! records the rest: reads, dry runs, and requests that failed before anything was proposed.

use std::sync::Arc;

use model::{AuditedOperation, IntendedOutcome, ReadSet, view};
use serde::{Deserialize, Serialize};

use crate::audit::batch::AuditRecord;
use crate::audit::committer::{AuditCommitter, NOT_LEADER};
use crate::audit::plan::{AuditFallback, AuditPlan, ResponseSummary};
use crate::{
    AuditKind, AuthenticatedOnly, Caller, CallerRequests, Error, LocalState, PermitKind,
    RequestContext, RequestCounters, Tagger,
};

/// The outcome of a request that a node serves or rejects locally instead of forwarding it to the
/// leader. The node reports it to the leader, which writes the audit record.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum RemoteOutcome {
    /// The node has served the request, or will serve it if the caller is authorized.
    Served,
    Refused(Error),
}

/// Writes the audit records of responses, and counts the requests that get no record of their own.
#[derive(Clone)]
pub struct AuditRecorder {
    pub(super) local: LocalState,
    pub(super) requests: CallerRequests,
    pub(super) committer: Arc<AuditCommitter>,
    pub(super) counts: Arc<RequestCounters>,
}

impl AuditRecorder {
    /// The counters of requests that appear in the audit log only as totals.
    pub fn counts(&self) -> &RequestCounters {
        &self.counts
    }

    /// Installs the HMAC function that replaces sensitive text in audit records.
    pub fn set_tagger(&self, tagger: Arc<dyn Tagger>) {
        self.requests.shared.tags.set(tagger);
    }

    /// The HMAC tag that audit records contain in place of `text`.
    pub fn tag(&self, text: &[u8]) -> merkle_log::Tag {
        self.requests.shared.tags.tag(text)
    }

    /// Records a response in the audit log, unless the request is already recorded. If this returns an
    /// error, send that error to the caller instead of the response.
    pub async fn record_response(
        &self,
        request: &mut RequestContext,
        kind: AuditKind,
        error: Option<&Error>,
    ) -> Result<(), Error> {
        if error.is_some_and(|error| error.reason().is_none())
            || request.progress.leaf.is_some()
            || request.progress.is_counted
        {
            return Ok(());
        }
        // Box this call to keep the enclosing future small. Most requests already have an audit
        // record and never get here.
        Box::pin(self.write_record(request, kind, error)).await
    }

    async fn write_record(
        &self,
        request: &mut RequestContext,
        kind: AuditKind,
        error: Option<&Error>,
    ) -> Result<(), Error> {
        if error == Some(&Error::OutdatedLookup) {
            // Authenticating the caller would otherwise fail for the same reason.
            request.origin.hints.resolved_keys.clear();
        }
        let (caller, read_set) = match request.progress.last_decision() {
            Some(decision) => decision,
            None if error.is_some_and(Error::is_overload) => {
                // The caller is only counted, which is not worth a read barrier.
                drop(self.requests.read_authenticated_locally(request, |_| Ok(())));
                let Some(decision) = request.progress.last_decision() else { return Ok(()) };
                decision
            }
            None => self.authenticate(request).await?,
        };
        let RequestContext { action, dry_run, stale, deadline, .. } = *request;
        let is_final =
            request.origin.hints.is_permission_check && error.is_some_and(Error::is_denial);
        let dry_run = dry_run && !is_final;
        let response = ResponseSummary { kind, error, dry_run, stale };
        if response.counts_toward_denial_limit() && self.count_excess_denial(request, &caller) {
            return Ok(());
        }
        let count = |reason| {
            self.counts.count_for_caller(
                caller.principal.clone(),
                action,
                reason,
                self.local.now(),
            );
        };
        let counts_reads =
            self.local.read(|view| view::audit_settings(view)).is_ok_and(|it| it.counts_reads);
        let intent = match response.plan(counts_reads) {
            AuditPlan::Record(intent) => intent,
            AuditPlan::Count(reason) => {
                count(reason);
                return Ok(());
            }
        };
        // Clear the list of records to check for changes at commit. The request was authorized
        // after a Raft read barrier, so it is already known to have seen current state.
        let read_set = ReadSet { anchors: Vec::new(), ..read_set };
        let record = new_record(request, &caller, read_set, intent);
        let written = match self.local.replica().read_as_leader(|_| ()) {
            None => Err(NOT_LEADER),
            Some((term, ())) if response.is_recorded_in_background() => {
                self.committer.commit_in_background(term, record)
            }
            Some((term, ())) => {
                let committed = self.committer.commit(term, record, deadline).await;
                committed.map(|(_, leaf)| request.progress.leaf = Some(leaf))
            }
        };
        match written.map_err(|failure| response.fallback(failure)) {
            Ok(()) | Err(AuditFallback::LeaveToGateway) => {}
            Err(AuditFallback::Count(reason)) => count(reason),
            Err(AuditFallback::Fail(error)) => return Err(error),
        }
        Ok(())
    }

    /// Runs on the leader to write the audit record for a request that another node serves locally.
    /// Returns a Raft read index: a node that has applied it sees every change acknowledged before
    /// this call.
    pub async fn record_remote(
        &self,
        request: &mut RequestContext,
        kind: AuditKind,
        outcome: &RemoteOutcome,
    ) -> Result<u64, Error> {
        self.authenticate(request).await?;
        let index = self.local.replica().status().applied_index;
        match outcome {
            RemoteOutcome::Refused(error) => {
                self.record_response(request, kind, Some(error)).await?;
            }
            RemoteOutcome::Served => {
                let allowed = self.local.read(|view| {
                    self.requests.decide_with(
                        AuthenticatedOnly::RULES,
                        view,
                        request,
                        &mut |authz, _| authz.authorize_request(&[], &mut |_| Ok(())),
                    )
                });
                let allowed = allowed.map(drop);
                self.record_response(request, kind, allowed.as_ref().err()).await?;
                allowed?;
                // Requests other than reads, such as a backup, normally fail if they got no audit
                // record. Make an exception when the disk is nearly full, because backups must
                // still work then; the request is only added to a total.
                let needs_leaf =
                    kind != AuditKind::Read && self.local.replica().has_space_for_operations();
                if needs_leaf && request.progress.leaf.is_none() {
                    return Err(Error::OutcomeUnknown);
                }
            }
        }
        Ok(index)
    }

    async fn authenticate(
        &self,
        request: &mut RequestContext,
    ) -> Result<(Arc<Caller>, ReadSet), Error> {
        self.requests.read_authenticated(request, |_| Ok(())).await?;
        request.progress.last_decision().ok_or(Error::Unauthenticated)
    }

    /// Rate-limits the audit records of denied requests. If the caller is over the limit, adds this
    /// denial to a total and returns `true`, meaning that it needs no audit record of its own.
    pub(super) fn count_excess_denial(
        &self,
        request: &mut RequestContext,
        caller: &Caller,
    ) -> bool {
        let now = self.local.now();
        let is_counted = !self.counts.denial_has_leaf(&caller.principal, now);
        if is_counted {
            self.counts.count_for_caller(
                caller.principal.clone(),
                request.action,
                "forbidden",
                now,
            );
        }
        request.progress.is_counted = is_counted;
        is_counted
    }
}

pub(super) fn new_record(
    request: &RequestContext,
    caller: &Caller,
    read_set: ReadSet,
    intent: IntendedOutcome,
) -> AuditRecord {
    let entry = AuditedOperation {
        operation: request.operation,
        attribution: request.attribution(caller.audit_details()),
        basis: 0,
        decided_at: None,
        intent,
        versions: Vec::new(),
        aad: None,
        again: None,
    };
    AuditRecord { read_set: Arc::new(read_set), entry }
}
