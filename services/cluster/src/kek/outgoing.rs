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
    /// How many of the remaining versions fail to unwrap. They stay under this KEK until they are
    /// destroyed.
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

/// A draining or retired KEK epoch, as recorded in the replicated state.
#[derive(Clone, Debug)]
pub(crate) struct OldEpoch {
    epoch: KekEpoch,
    under: VersionCounts,
    retired_at: Option<Revision>,
}

/// Counts the key versions wrapped under a KEK epoch, and how many of them are damaged.
pub(crate) fn under(
    records: &impl Records,
    epoch: Epoch,
    damaged: &BTreeSet<(KeyId, Version)>,
) -> Result<VersionCounts, StateReadError> {
    let mut stuck = 0;
    for (key, version) in damaged {
        let held = view::version(records, *key, *version)?;
        let wrapped = held.as_ref().and_then(|held| held.wrapped.as_ref());
        stuck += u64::from(wrapped.is_some_and(|blob| blob.epoch == epoch));
    }
    Ok(VersionCounts { all: view::count_under_epoch(records, epoch)?, damaged: stuck })
}

/// Returns the draining and retired KEK epochs.
pub(crate) fn departing(
    records: &impl Records,
    epochs: &[KekEpoch],
    damaged: &BTreeSet<(KeyId, Version)>,
) -> Result<Vec<OldEpoch>, StateReadError> {
    let mut found = Vec::new();
    let goes = |state| matches!(state, EpochState::Draining | EpochState::Retired);
    for epoch in epochs.iter().filter(|epoch| goes(epoch.state)) {
        found.push(OldEpoch {
            epoch: epoch.clone(),
            under: under(records, epoch.epoch, damaged)?,
            retired_at: view::retired_at(records, epoch.epoch)?,
        });
    }
    Ok(found)
}

/// Determines what still depends on each old KEK epoch, and omits the epochs that nothing depends
/// on.
pub(crate) fn outgoing(
    departing: Vec<OldEpoch>,
    members: &[Member],
    keeps: &BTreeMap<NodeId, u64>,
    last_backup: Option<u64>,
) -> Vec<OutgoingEpoch> {
    // Ignore removed nodes, which can no longer be asked to destroy a KEK.
    let is_member = |node: &NodeId| {
        members
            .iter()
            .any(|member| member.node == *node && member.standing != MembershipState::Removed)
    };
    let outgoing = departing.into_iter().map(|OldEpoch { epoch, under, retired_at }| {
        let holds = |index: u64| match (epoch.state, retired_at) {
            (EpochState::Retired, Some(Revision(retired_at))) => index < retired_at,
            // Older releases did not record when an epoch was retired, so its dependents are
            // unknown.
            (EpochState::Retired, None) => false,
            _ => true,
        };
        let held_by = epoch.acknowledged.difference(&epoch.forgotten).copied();
        let kept_by = keeps.iter().filter(|(_, from)| holds(**from)).map(|(node, _)| *node);
        OutgoingEpoch {
            epoch: epoch.epoch,
            state: epoch.state,
            versions: under.all,
            damaged: under.damaged,
            slots: u32::try_from(epoch.acknowledged.iter().filter(|node| is_member(node)).count())
                .unwrap_or(u32::MAX),
            held_by: held_by.filter(is_member).collect(),
            kept_by: kept_by.collect(),
            in_backup: last_backup.is_some_and(holds),
        }
    });
    let needed = |one: &OutgoingEpoch| {
        one.versions > 0 || !one.held_by.is_empty() || !one.kept_by.is_empty() || one.in_backup
    };
    outgoing.filter(needed).collect()
}

/// Updates the KEK metrics.
pub(crate) fn publish_metrics(facts: &ObservedState, exposed: u64) {
    KEK_EPOCH.set(facts.cluster.active_epoch.0);
    KEK_WRAPS.set(facts.wraps.all);
    let made_at = facts.epoch(facts.cluster.active_epoch).map_or(Time(0), |epoch| epoch.made_at);
    KEK_AGE_SECONDS.set(facts.now.0.saturating_sub(made_at.0) / 1000);
    let (left, damaged) = facts
        .version_counts
        .values()
        .fold((0, 0), |(left, damaged), under| (left + under.all, damaged + under.damaged));
    KEK_OUTGOING_VERSIONS.set(left);
    KEK_DAMAGED_VERSIONS.set(damaged);
    EXPOSED_VERSIONS.set(exposed);
}

#[cfg(test)]
mod tests {
    use model_types::KekId;

    use super::*;
    use crate::test_members::{member, statement};

    fn departing(state: EpochState, forgotten: &[u64], retired_at: Option<u64>) -> OldEpoch {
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
        OldEpoch { epoch, under: VersionCounts::default(), retired_at: retired_at.map(Revision) }
    }

    #[test]
    fn an_epoch_is_shown_while_something_needs_it() {
        let mut members: Vec<_> = (1..=3).map(|node| member(&statement(node), &[])).collect();
        let keeps = BTreeMap::from([(NodeId(1), 90), (NodeId(2), 110)]);
        let shown = |one: &OldEpoch, members: &[Member], at: u64| {
            outgoing(vec![one.clone()], members, &keeps, Some(at)).pop()
        };
        let under = VersionCounts { all: 4, damaged: 0 };
        let moving = OldEpoch { under, ..departing(EpochState::Draining, &[], None) };
        let seen = shown(&moving, &members, 200).expect("the KEK still wraps key versions");
        assert_eq!((seen.slots, seen.kept_by.len(), seen.in_backup), (3, 2, true));

        let retired = departing(EpochState::Retired, &[1, 2], Some(100));
        let seen = shown(&retired, &members, 99).expect("an HSM still holds the KEK");
        assert_eq!((seen.held_by, seen.kept_by), (vec![NodeId(3)], vec![NodeId(1)]));
        assert!(seen.in_backup);
        assert!(!shown(&retired, &members, 100).expect("an HSM still holds the KEK").in_backup);

        // Once node 3 is removed and node 1 has purged its log, nothing depends on the old KEK.
        members[2].standing = MembershipState::Removed;
        let purged = BTreeMap::from([(NodeId(1), 100)]);
        assert_eq!(outgoing(vec![retired], &members, &purged, None), []);
    }
}
