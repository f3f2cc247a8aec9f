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
use crate::protocol::{Here, Located, ProcessId};

#[derive(Debug, Default)]
pub(crate) struct Locations {
    others: Mutex<BTreeMap<NodeId, Seen>>,
    /// Whether any other member has reached this node at its advertised address.
    own_confirmed: AtomicBool,
}

#[derive(Clone, Debug)]
struct Seen {
    here: Here,
    /// The member's address in the replicated state at discovery time. If that changes later, it
    /// overrides the discovered address.
    written: String,
}

/// The result of probing an address for a process that holds a member's key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Found {
    Nobody,
    Process(ProcessId),
    /// The member responded, but its release is too old to report a process ID.
    Unnamed,
}

/// Classifies an address announcement, given the announcing process's ID and probes of the member's
/// old and new addresses.
pub(crate) fn judge(told: Option<ProcessId>, at_known: Found, at_told: Found) -> Located {
    let is_another = match (at_known, told) {
        (Found::Nobody, _) | (_, None) => false,
        (Found::Unnamed, Some(_)) => true,
        (Found::Process(known), Some(told)) => known != told,
    };
    match at_told {
        _ if is_another => Located::Copy,
        Found::Process(found) if told.is_some_and(|told| told != found) => Located::NotReached,
        Found::Nobody => Located::NotReached,
        Found::Process(_) | Found::Unnamed => Located::Reached,
    }
}

impl Locations {
    /// Returns the member's discovered address, unless its address in the replicated state has
    /// changed since the discovery.
    pub(crate) fn address(&self, node: NodeId, written: &str) -> Option<String> {
        let others = lock(&self.others);
        let seen = others.get(&node).filter(|seen| seen.written == written)?;
        Some(seen.here.peer_address.clone())
    }

    /// Returns whether this process and address have already been verified.
    pub(crate) fn knows(&self, node: NodeId, here: &Here) -> bool {
        lock(&self.others).get(&node).is_some_and(|seen| seen.here == *here)
    }

    pub(crate) fn note(&self, node: NodeId, here: Here, written: String) {
        lock(&self.others).insert(node, Seen { here, written });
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
    use super::Found::{Nobody, Process, Unnamed};
    use super::*;

    #[test]
    fn a_copy_is_told_from_a_member_that_moved() {
        let (it, another) = ([1; 16], [2; 16]);
        for (story, told, at_known, at_told, located) in [
            ("it moved", Some(it), Nobody, Process(it), Located::Reached),
            ("it started again", Some(it), Process(it), Process(it), Located::Reached),
            ("it is at both", Some(it), Process(it), Process(it), Located::Reached),
            ("a slip of the pen", Some(it), Process(it), Nobody, Located::NotReached),
            ("a copy elsewhere", Some(it), Process(another), Process(it), Located::Copy),
            ("a copy out of reach", Some(it), Process(another), Nobody, Located::Copy),
            ("a copy of an older one", Some(it), Unnamed, Process(it), Located::Copy),
            ("somebody else is there", Some(it), Nobody, Process(another), Located::NotReached),
            ("an older one moved", None, Nobody, Unnamed, Located::Reached),
            ("an older one is nowhere", None, Unnamed, Nobody, Located::NotReached),
        ] {
            assert_eq!(judge(told, at_known, at_told), located, "{story}");
        }
    }

    #[test]
    fn what_a_leader_wrote_down_later_counts_more() {
        let locations = Locations::default();
        let here = Here { node: NodeId(2), process: [1; 16], peer_address: "b:1".into() };
        locations.note(NodeId(2), here.clone(), "a:1".into());
        assert!(locations.knows(NodeId(2), &here));
        assert_eq!(locations.address(NodeId(2), "a:1").as_deref(), Some("b:1"));
        assert_eq!(locations.address(NodeId(2), "c:1"), None);
        assert_eq!(locations.address(NodeId(3), "a:1"), None);
    }
}
