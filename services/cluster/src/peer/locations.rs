//! Member addresses that this node has discovered and verified itself.
//!
//! Updating an address in the Raft log needs a leader. A member that moves therefore also announces
//! its address to every peer, and each peer verifies it, so members can reconnect without a leader.
//! An announcement from a clone of a member's disk is rejected while the original still responds at
//! its old address.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use model_types::NodeId;

use crate::lock::lock;
use crate::protocol::{AddressAnnouncement, AddressCheck, ProcessId};

#[derive(Debug, Default)]
pub(crate) struct DiscoveredAddresses {
    others: Mutex<BTreeMap<NodeId, VerifiedAddress>>,
    /// Whether any other member has reached this node at its advertised address.
    own_confirmed: AtomicBool,
}

#[derive(Clone, Debug)]
struct VerifiedAddress {
    announcement: AddressAnnouncement,
    /// The address that the replicated state had for the member when this node discovered a newer
    /// one. If the replicated address changes later, the discovered one is ignored.
    recorded_address: String,
}

/// The result of probing an address for a process that holds a member's key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ProbeResult {
    Unreachable,
    Process(ProcessId),
}

/// Decides whether a member that announces a new address has really moved, is unreachable there, or
/// is a clone of a process that still runs at the old address. Uses the results of probing both
/// addresses.
pub(crate) fn classify_announcement(
    announced: Option<ProcessId>,
    at_known: ProbeResult,
    at_announced: ProbeResult,
) -> AddressCheck {
    let is_another = match (at_known, announced) {
        (ProbeResult::Unreachable, _) | (_, None) => false,
        (ProbeResult::Process(known), Some(announced)) => known != announced,
    };
    match at_announced {
        _ if is_another => AddressCheck::Duplicate,
        ProbeResult::Process(probed) if announced.is_some_and(|announced| announced != probed) => {
            AddressCheck::NotReached
        }
        ProbeResult::Unreachable => AddressCheck::NotReached,
        ProbeResult::Process(_) => AddressCheck::Reached,
    }
}

impl DiscoveredAddresses {
    /// Returns the member's discovered address, unless its address in the replicated state has
    /// changed since the discovery.
    pub(crate) fn address(&self, node: NodeId, recorded_address: &str) -> Option<String> {
        let others = lock(&self.others);
        let verified =
            others.get(&node).filter(|verified| verified.recorded_address == recorded_address)?;
        Some(verified.announcement.peer_address.clone())
    }

    /// Returns the member's announcement, if it names a newer address than the replicated state.
    pub(crate) fn uncommitted(
        &self,
        node: NodeId,
        recorded_address: &str,
    ) -> Option<AddressAnnouncement> {
        self.address(node, recorded_address).filter(|address| address != recorded_address)?;
        lock(&self.others).get(&node).map(|verified| verified.announcement.clone())
    }

    /// Returns whether this process and address have already been verified.
    pub(crate) fn knows(&self, node: NodeId, announcement: &AddressAnnouncement) -> bool {
        lock(&self.others).get(&node).is_some_and(|verified| verified.announcement == *announcement)
    }

    pub(crate) fn record(
        &self,
        node: NodeId,
        announcement: AddressAnnouncement,
        recorded_address: String,
    ) {
        lock(&self.others).insert(node, VerifiedAddress { announcement, recorded_address });
    }

    pub(crate) fn confirm_own(&self) {
        self.own_confirmed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_own_confirmed(&self) -> bool {
        self.own_confirmed.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::ProbeResult::{Process, Unreachable};
    use super::*;

    #[test]
    fn duplicate_is_distinguished_from_a_moved_member() {
        let it = [1; 16];
        let another = [2; 16];
        for (case, announced, at_known, at_announced, located) in [
            ("moved", Some(it), Unreachable, Process(it), AddressCheck::Reached),
            ("restarted", Some(it), Process(it), Process(it), AddressCheck::Reached),
            ("reachable at both", Some(it), Process(it), Process(it), AddressCheck::Reached),
            ("mistyped address", Some(it), Process(it), Unreachable, AddressCheck::NotReached),
            ("reachable clone", Some(it), Process(another), Process(it), AddressCheck::Duplicate),
            ("unreachable clone", Some(it), Process(another), Unreachable, AddressCheck::Duplicate),
            (
                "another process at the new address",
                Some(it),
                Unreachable,
                Process(another),
                AddressCheck::NotReached,
            ),
            ("checked by the leader", None, Unreachable, Process(it), AddressCheck::Reached),
            ("not found by the leader", None, Process(it), Unreachable, AddressCheck::NotReached),
        ] {
            assert_eq!(classify_announcement(announced, at_known, at_announced), located, "{case}");
        }
    }

    #[test]
    fn later_committed_address_takes_precedence() {
        let locations = DiscoveredAddresses::default();
        let announcement =
            AddressAnnouncement { node: NodeId(2), process: [1; 16], peer_address: "b:1".into() };
        locations.record(NodeId(2), announcement.clone(), "a:1".into());
        assert!(locations.knows(NodeId(2), &announcement));
        assert_eq!(locations.address(NodeId(2), "a:1").as_deref(), Some("b:1"));
        assert_eq!(locations.address(NodeId(2), "c:1"), None);
        assert_eq!(locations.address(NodeId(3), "a:1"), None);
    }
}
