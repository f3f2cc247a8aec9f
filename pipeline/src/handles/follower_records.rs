//! Runs on the leader: commits the audit records of operations that a follower computed.

use std::net::IpAddr;
use std::sync::Arc;

use model::{AuditedOperation, CommitVerdict, Quotas, ReadSet, view};
use model_types::{NodeId, ServeOn, Time};
use raft_store::View;
use tokio::time::Instant;

use crate::audit::batch::AuditRecord;
use crate::audit::remote::{REMOTE_COMMIT_TIMEOUT, is_acceptable};
use crate::metrics::SUPERSEDED;
use crate::{AuditRecorder, Credential, Error, RemoteVerdict};

/// Operations that a follower computed for one caller, all authorized on the same read set.
#[derive(Debug)]
pub struct FollowerRecords {
    pub credential: Credential,
    pub source: Option<IpAddr>,
    pub read_set: ReadSet,
    pub entries: Vec<AuditedOperation>,
}

/// What the leader knows once it has authenticated the caller of some records.
#[derive(Clone, Copy)]
struct VerifiedCaller {
    term: u64,
    now: Time,
    quotas: Quotas,
}

impl AuditRecorder {
    /// Commits the records that the follower `from` sent, and returns a verdict for each entry, in
    /// order. They pass the same rate limits, queue and attempt numbering as the leader's own.
    ///
    /// Whatever the leader would reject is only declined. The follower then forwards the request,
    /// so that rejections are decided and audited in one place.
    pub async fn commit_for_follower(
        &self,
        from: NodeId,
        groups: Vec<FollowerRecords>,
    ) -> Vec<RemoteVerdict> {
        let deadline = Instant::now() + REMOTE_COMMIT_TIMEOUT;
        let computed_by = from.to_string();
        let mut term = None;
        let mut admitted = Vec::new();
        let mut records = Vec::new();
        for group in groups {
            let caller = self.verify_caller(&group);
            let caller = caller.filter(|caller| *term.get_or_insert(caller.term) == caller.term);
            let read_set = Arc::new(group.read_set);
            for mut entry in group.entries {
                let is_admitted =
                    caller.is_some_and(|caller| self.admit(caller, from, &read_set, &entry));
                admitted.push(is_admitted);
                if is_admitted {
                    entry.attribution.details.push(("computed_by".into(), computed_by.clone()));
                    records.push(AuditRecord { read_set: Arc::clone(&read_set), entry });
                }
            }
        }
        let results = match term {
            Some(term) => self.committer.commit_all(term, records, deadline).await,
            None => Vec::new(),
        };
        let mut results = results.into_iter();
        let verdict = |is_admitted: bool| match is_admitted.then(|| results.next()).flatten() {
            Some(Ok((verdict, leaf))) => {
                if verdict == CommitVerdict::Superseded {
                    SUPERSEDED.inc();
                }
                RemoteVerdict::Committed(verdict, leaf)
            }
            Some(Err(Error::OutcomeUnknown)) => RemoteVerdict::Unknown,
            Some(Err(_)) | None => RemoteVerdict::Declined,
        };
        admitted.into_iter().map(verdict).collect()
    }

    /// Checks that this node can commit for followers, and that the credential belongs to the
    /// caller that the read set names.
    fn verify_caller(&self, group: &FollowerRecords) -> Option<VerifiedCaller> {
        let FollowerRecords { credential, source, read_set, .. } = group;
        let verify = |view: &View<'_>| {
            if view::serve_on(view).ok()? != ServeOn::Any {
                return None;
            }
            let now = self.requests.decision_time(view).ok()?;
            let principal = self.requests.identify(view, credential, *source, now)?;
            let namespace = read_set.namespace.as_ref().map(|name| view::namespace(view, name));
            let quotas = namespace.transpose().ok()?.flatten().map(|it| it.quotas);
            (principal == read_set.by).then_some((now, quotas.unwrap_or_default()))
        };
        if !self.local.knows_recent_operations() {
            return None;
        }
        let (term, verified) = self.local.replica().read_as_leader(verify)?;
        verified.map(|(now, quotas)| VerifiedCaller { term, now, quotas })
    }

    /// Checks one record, and charges it to its namespace's rate limit.
    fn admit(
        &self,
        VerifiedCaller { now, quotas, .. }: VerifiedCaller,
        from: NodeId,
        read_set: &ReadSet,
        entry: &AuditedOperation,
    ) -> bool {
        let limited = read_set.namespace.as_ref().zip(entry.attribution.action.right());
        is_acceptable(read_set, entry, from, now)
            && limited.is_none_or(|(namespace, right)| {
                self.requests.shared.rates.charge(namespace, quotas, right, now).is_ok()
            })
    }
}
