//! Reports the progress of retiring old KEK epochs, and what still depends on them.

use std::collections::{BTreeMap, BTreeSet};

use model::{EpochState, KekEpoch, Member, MembershipState, Records, StateReadError, view};
use model_types::{Epoch, KeyId, NodeId, Revision, Time, Version};
use serde::{Deserialize, Serialize};

use super::observed_state::{ObservedState, VersionCounts};
use crate::metrics::{
    EXPOSED_VERSIONS, KEK_AGE_SECONDS, KEK_DAMAGED_VERSIONS, KEK_EPOCH, KEK_OUTGOING_VERSIONS,
    KEK_WRAPS,
};

/// An old KEK epoch that is being retired, or is retired but still needed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct OutgoingEpoch {
    pub epoch: Epoch,
    pub state: EpochState,
    /// The number of key versions still wrapped under this KEK.
    pub versions: u64,
    /// How many of the key versions still under this old KEK fail to unwrap. They cannot be
    /// rewrapped, and stay under this KEK until they are destroyed.
    pub damaged: u64,
    /// The number of members that imported this KEK. `held_by` lists those that have not destroyed
    /// it yet.
    pub slots: u32,
    pub held_by: Vec<NodeId>,
    /// The responding nodes whose Raft log or snapshots contain keys wrapped under this KEK.
    /// Restoring from that data needs the KEK.
    pub kept_by: Vec<NodeId>,
    /// Whether the last backup contains keys wrapped under this KEK.
    pub in_backup: bool,
}

/// A KEK that has been replaced. It is either draining (keys are still being rewrapped under its
/// successor) or retired.
#[derive(Clone, Debug)]
pub(crate) struct OldEpoch {
    epoch: KekEpoch,
    counts: VersionCounts,
    retired_at: Option<Revision>,
}

/// Counts the key versions wrapped under a KEK epoch, and how many of them are damaged.
pub(crate) fn count_versions(
    records: &dyn Records,
    epoch: Epoch,
    damaged: &BTreeSet<(Epoch, KeyId, Version)>,
) -> Result<VersionCounts, StateReadError> {
    let mut damaged_count = 0;
    for (_, key, version) in damaged.iter().filter(|(under, ..)| *under == epoch) {
        let record = view::version(records, *key, *version)?;
        let wrapped = record.as_ref().and_then(|record| record.wrapped.as_ref());
        damaged_count += u64::from(wrapped.is_some_and(|blob| blob.epoch == epoch));
    }
    Ok(VersionCounts { all: view::count_under_epoch(records, epoch)?, damaged: damaged_count })
}

/// Returns the KEKs that have been replaced, whether or not all their keys have been rewrapped yet.
pub(crate) fn old_epochs(
    records: &dyn Records,
    epochs: &[KekEpoch],
    damaged: &BTreeSet<(Epoch, KeyId, Version)>,
) -> Result<Vec<OldEpoch>, StateReadError> {
    let mut old = Vec::new();
    let is_old = |state| matches!(state, EpochState::Draining | EpochState::Retired);
    for epoch in epochs.iter().filter(|epoch| is_old(epoch.state)) {
        old.push(OldEpoch {
            epoch: epoch.clone(),
            counts: count_versions(records, epoch.epoch, damaged)?,
            retired_at: view::retired_at(records, epoch.epoch)?,
        });
    }
    Ok(old)
}

/// Determines what still depends on each old KEK epoch, and omits the epochs that nothing depends
/// on.
pub(crate) fn outgoing(
    old: Vec<OldEpoch>,
    members: &[Member],
    log_starts: &BTreeMap<NodeId, u64>,
    last_backup: Option<u64>,
) -> Vec<OutgoingEpoch> {
    // Ignore removed nodes, which can no longer be asked to destroy a KEK.
    let is_member = |node: &NodeId| {
        members
            .iter()
            .any(|member| member.node == *node && member.standing != MembershipState::Removed)
    };
    let outgoing = old.into_iter().map(|OldEpoch { epoch, counts, retired_at }| {
        let holds = |index: u64| match (epoch.state, retired_at) {
            (EpochState::Retired, Some(Revision(retired_at))) => index < retired_at,
            // Older releases did not record when a KEK was retired, so there is no way to tell
            // which Raft logs and backups still contain keys wrapped under it.
            (EpochState::Retired, None) => false,
            _ => true,
        };
        let held_by = epoch.acknowledged.difference(&epoch.forgotten).copied();
        let kept_by = log_starts.iter().filter(|(_, from)| holds(**from)).map(|(node, _)| *node);
        OutgoingEpoch {
            epoch: epoch.epoch,
            state: epoch.state,
            versions: counts.all,
            damaged: counts.damaged,
            slots: u32::try_from(epoch.acknowledged.iter().filter(|node| is_member(node)).count())
                .unwrap_or(u32::MAX),
            held_by: held_by.filter(is_member).collect(),
            kept_by: kept_by.collect(),
            in_backup: last_backup.is_some_and(holds),
        }
    });
    let needed = |entry: &OutgoingEpoch| {
        entry.versions > 0
            || !entry.held_by.is_empty()
            || !entry.kept_by.is_empty()
            || entry.in_backup
    };
    outgoing.filter(needed).collect()
}

/// Updates the KEK metrics.
pub(crate) fn publish_metrics(observed: &ObservedState, exposed: u64) {
    KEK_EPOCH.set(observed.cluster.active_epoch.0);
    KEK_WRAPS.set(observed.wraps.all);
    let made_at =
        observed.epoch(observed.cluster.active_epoch).map_or(Time(0), |epoch| epoch.made_at);
    KEK_AGE_SECONDS.set(observed.now.0.saturating_sub(made_at.0) / 1000);
    let (left, damaged) = observed
        .version_counts
        .values()
        .fold((0, 0), |(left, damaged), counts| (left + counts.all, damaged + counts.damaged));
    KEK_OUTGOING_VERSIONS.set(left);
    KEK_DAMAGED_VERSIONS.set(damaged);
    EXPOSED_VERSIONS.set(exposed);
}

#[cfg(test)]
mod tests {
    use model_types::KekId;

    use super::*;
    use crate::test_members::{member, statement};

    fn old_epochs(state: EpochState, forgotten: &[u64], retired_at: Option<u64>) -> OldEpoch {
        let nodes = |list: &[u64]| list.iter().copied().map(NodeId).collect();
        let epoch = KekEpoch {
            epoch: Epoch(1),
            kek: KekId([1; 16]),
            state,
            shares: BTreeMap::new(),
            canary: Vec::new(),
            acknowledged: nodes(&[1, 2, 3]),
            forgotten: nodes(forgotten),
            made_by: NodeId(1),
            made_at: Time(0),
        };
        OldEpoch { epoch, counts: VersionCounts::default(), retired_at: retired_at.map(Revision) }
    }

    #[test]
    fn an_epoch_is_shown_while_something_needs_it() {
        let mut members: Vec<_> = (1..=3).map(|node| member(&statement(node), &[])).collect();
        let log_starts = BTreeMap::from([(NodeId(1), 90), (NodeId(2), 110)]);
        let report = |entry: &OldEpoch, members: &[Member], at: u64| {
            outgoing(vec![entry.clone()], members, &log_starts, Some(at)).pop()
        };
        let counts = VersionCounts { all: 4, damaged: 0 };
        let moving = OldEpoch { counts, ..old_epochs(EpochState::Draining, &[], None) };
        let reported = report(&moving, &members, 200).expect("the KEK still wraps key versions");
        assert_eq!((reported.slots, reported.kept_by.len(), reported.in_backup), (3, 2, true));

        let retired = old_epochs(EpochState::Retired, &[1, 2], Some(100));
        let reported = report(&retired, &members, 99).expect("an HSM still holds the KEK");
        assert_eq!((reported.held_by, reported.kept_by), (vec![NodeId(3)], vec![NodeId(1)]));
        assert!(reported.in_backup);
        assert!(!report(&retired, &members, 100).expect("an HSM still holds the KEK").in_backup);

        // Once node 3 is removed and node 1 has purged its log, nothing depends on the old KEK.
        members[2].standing = MembershipState::Removed;
        let purged = BTreeMap::from([(NodeId(1), 100)]);
        assert_eq!(outgoing(vec![retired], &members, &purged, None), []);
    }
}
