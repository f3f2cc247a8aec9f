//! Audit records that a follower sends to the leader for operations that it computed itself
//! (docs/internals/adr/0040-serving-on-every-node.md).

use std::fmt::Debug;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use model::{AuditedOperation, CommitVerdict, IntendedOutcome, ReadSet, ReadSetEntry, VersionUse};
use model_types::{Action, NodeId, Right, RightGroup, Span, Time};
use serde::{Deserialize, Serialize};

use super::batch::{AuditRecord, entry_bytes, read_set_bytes};

/// How long a follower waits for the leader's verdict. The leader itself gives up sooner.
pub const REMOTE_COMMIT_TIMEOUT: Duration = Duration::from_secs(3);
/// The largest record that the leader accepts from a follower. Only a batch request over hundreds
/// of key versions has a larger one, and is then forwarded.
const RECORD_BYTES_MAX: usize = 48 << 10;
/// How far a follower's clock may be ahead of the leader's. A faster clock would let keys and
/// policies take effect before their start time.
const CLOCK_LEAD_MAX: Span = Span(250);

/// The leader's response to one audit record from a follower.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum RemoteVerdict {
    /// The record is in the audit log at this index.
    Committed(CommitVerdict, u64),
    /// The record was not committed. The follower discards its result and forwards the request.
    Declined,
    /// The record may have been committed. The follower discards its result and begins a new
    /// attempt.
    Unknown,
}

/// Sends one request's audit record to the leader, with the caller's credential.
pub trait RemoteCommitter: Debug + Send + Sync {
    fn commit(&self, record: AuditRecord) -> Pin<Box<dyn Future<Output = RemoteVerdict> + Send>>;
}

/// Whether the leader may commit this record for the follower `from`, at its own time `now`.
///
/// The leader trusts a member's access decision, but a faulty member must not be able to stop
/// replicas, bypass the read-set check or write records in another node's name.
pub(crate) fn is_acceptable(
    read_set: &ReadSet,
    entry: &AuditedOperation,
    from: NodeId,
    now: Time,
) -> bool {
    let AuditedOperation { attribution, decided_at, intent, versions, again, .. } = entry;
    let was_read = |used: &VersionUse| {
        read_set.anchors.iter().any(|entry| {
            matches!(entry, ReadSetEntry::Version { key, version, .. }
                if (*key, *version) == (used.key, used.version))
        })
    };
    let uses_keys = |right: Right| right.is_in(&[RightGroup::UseKeys, RightGroup::ExportKeys]);
    let action = attribution.action;
    read_set_bytes(read_set) + entry_bytes(entry) <= RECORD_BYTES_MAX
        && (action == Action::IssueCertificate || action.right().is_some_and(uses_keys))
        && *intent == IntendedOutcome::Release
        && attribution.edge == from
        && attribution.basis.is_none()
        && again.is_none()
        && decided_at.is_some_and(|at| at <= now.plus(CLOCK_LEAD_MAX))
        && read_set.anchors.iter().all(ReadSetEntry::is_valid_for_operation)
        && versions.iter().all(was_read)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model_types::{KeyId, Revision, Version};

    use super::*;
    use crate::audit::batch::tests::record;

    const NOW: Time = Time(10_000);

    fn accepts(change: impl FnOnce(&mut ReadSet, &mut AuditedOperation)) -> bool {
        let key = KeyId([1; 16]);
        let version = Version(1);
        let AuditRecord { read_set, mut entry } =
            record(vec![ReadSetEntry::Version { key, version, revision: Revision(1) }]);
        let items = 1;
        let failed = 0;
        let protected = 1;
        let bytes = 0;
        let protected_bytes = 0;
        entry.versions =
            vec![VersionUse { key, version, items, failed, protected, bytes, protected_bytes }];
        entry.decided_at = Some(NOW.plus(CLOCK_LEAD_MAX));
        let mut read_set = Arc::unwrap_or_clone(read_set);
        change(&mut read_set, &mut entry);
        is_acceptable(&read_set, &entry, NodeId(1), NOW)
    }

    #[test]
    fn only_a_bounded_and_checkable_record_of_the_senders_own_success_is_accepted() {
        type Change = fn(&mut ReadSet, &mut AuditedOperation);
        assert!(accepts(|_, _| {}));
        let changes: [(&str, Change); 11] = [
            ("another node", |_, entry| entry.attribution.edge = NodeId(2)),
            ("not an operation", |_, entry| entry.attribution.action = Action::DisableKey),
            ("not a success", |_, entry| entry.intent = IntendedOutcome::Confirm),
            ("skips the read-set check", |_, entry| entry.decided_at = None),
            ("fast clock", |_, entry| entry.decided_at = Some(NOW.plus(Span(251)))),
            ("marks another leaf as lost", |_, entry| entry.again = Some(5)),
            ("a second read set", |read, entry| {
                entry.attribution.basis = Some(read.clone().into());
            }),
            ("counts another version", |_, entry| entry.versions[0].version = Version(2)),
            ("a record without a revision", |read, _| {
                read.anchors
                    .push(ReadSetEntry::Revised { record: vec![37], revision: Revision(1) });
            }),
            ("long details", |_, entry| {
                entry.attribution.details = vec![Default::default(); RECORD_BYTES_MAX];
            }),
            ("many policies", |read, _| read.policies = vec![String::new(); RECORD_BYTES_MAX]),
        ];
        for (name, change) in changes {
            assert!(!accepts(change), "{name}");
        }
    }
}
