//! Where members are, as this node found out by itself.
//!
//! The log says where a member was when a leader wrote it down. A member that moved tells every other one,
//! and each looks for itself, so that they find one another again without a leader. What a copy of a
//! member's disk tells is not believed while the member itself answers where it was.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use model_types::NodeId;

use crate::lock::lock;
use crate::protocol::{Here, Located, ProcessId};

#[derive(Debug, Default)]
pub(crate) struct Locations {
    others: Mutex<BTreeMap<NodeId, Seen>>,
    /// Some other member reached this node where it says that it is.
    own_confirmed: AtomicBool,
}

#[derive(Clone, Debug)]
struct Seen {
    here: Here,
    /// What the state said at that time: a later move that a leader wrote down counts more.
    written: String,
}

/// Who answers at an address with the key of a member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Found {
    Nobody,
    Process(ProcessId),
    /// Its program does not know the question.
    Unnamed,
}

/// `told` is the process that says where it is.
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
    /// Where a member is, if this node knows better than what is `written`.
    pub(crate) fn address(&self, node: NodeId, written: &str) -> Option<String> {
        let others = lock(&self.others);
        let seen = others.get(&node).filter(|seen| seen.written == written)?;
        Some(seen.here.peer_address.clone())
    }

    /// Whether this process was reached there before.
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
