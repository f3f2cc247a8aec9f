//! Detects that this node is no longer a member, and whether it can rejoin automatically.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use model::{Standing, view};
use model_types::NodeId;
use pipeline::Error;
use tokio::time::Instant;
use transport::{Bytes, CallError, Lane, NotSent, Peers};
use wrapping::Unwrapper;

use super::admission::Unattended;
use super::failed_bootstrap::{is_lost, is_untouched};
use super::greeting::greet;
use crate::handles::Handles;
use crate::membership::roster::{Peer, Roster};
use crate::protocol::Stage;
use crate::status::condition::Condition;

const LOOK: Duration = Duration::from_secs(3);
const ANSWERS: Duration = Duration::from_secs(2);
/// The message that a removed node shows when auto-bootstrap is not configured.
const REMOVED: &str = "this node was removed from its cluster. To have it join again, stop it, empty its data \
                       directory, start it and run `strongroom join`";
const SHUT_OUT: &str = "this node was removed and cannot rejoin automatically: run `strongroom init --renew-grant` \
     on a member to let it in again";

/// Watches for this node's removal from the cluster.
#[derive(Clone, Debug)]
pub struct Outcasts {
    handles: Handles,
    unwrapper: Unwrapper,
    peers: Peers,
    roster: Arc<Roster>,
    condition: Condition,
    unattended: Unattended,
}

/// Why a node is no longer a cluster member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Outcast {
    /// The node was removed, according to its own state or a majority of its known peers.
    Removed,
    /// The cluster lost its quorum during bootstrap, before it was ever used.
    Stillborn,
}

impl Outcasts {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        peers: Peers,
        roster: Arc<Roster>,
        condition: Condition,
        unattended: Unattended,
    ) -> Self {
        Self { handles, unwrapper, peers, roster, condition, unattended }
    }

    /// Waits until this node has confirmed that it is no longer a member and may rejoin.
    pub async fn wait(&self) -> Outcast {
        loop {
            tokio::time::sleep(LOOK).await;
            if let Some(outcast) = self.look().await {
                return outcast;
            }
        }
    }

    async fn look(&self) -> Option<Outcast> {
        let own = self
            .handles
            .local
            .read(|view| view::member(view, self.handles.local.node_id()))
            .ok()
            .flatten();
        let knows = own.is_some_and(|own| own.standing == Standing::Removed);
        // A node that is in contact with a leader is still a member.
        if !knows
            && self.condition.can_serve()
            && self.handles.replica.barrier(Instant::now() + ANSWERS).await.is_ok()
        {
            self.condition.show_removed(None);
            return None;
        }
        let peers = self.roster.peers();
        let others: Vec<_> =
            peers.into_iter().filter(|(node, _)| *node != self.handles.local.node_id()).collect();
        let Some(installation) = self.unattended.installation() else {
            let disowned = knows || self.disowned_by(&others).await > others.len() / 2;
            self.condition.show_removed(disowned.then_some(REMOVED));
            return None;
        };
        let spki = self.own_spki().await?;
        let deadline = Instant::now() + ANSWERS;
        let greeted = others
            .iter()
            .map(|(_, peer)| greet(&self.peers, &spki, installation, &peer.peer_address, deadline));
        let (mut say_so, mut admits, mut empty) = (0, false, BTreeSet::new());
        for ((node, peer), heard) in others.iter().zip(join_all(greeted).await) {
            match heard {
                Ok(Stage::Member { removed_you: true, admits: by, .. }) => {
                    say_so += 1;
                    admits |= by.is_some();
                }
                Ok(Stage::Empty { name, .. }) if name == peer.statement.name => {
                    empty.insert(*node);
                }
                Ok(_) | Err(_) => {}
            }
        }
        if self.came_to_nothing(&empty).unwrap_or(false) {
            return Some(Outcast::Stillborn);
        }
        let sure = knows || say_so > others.len() / 2;
        self.condition.show_removed((sure && !admits).then_some(SHUT_OUT));
        (sure && admits).then_some(Outcast::Removed)
    }

    /// Counts the members that reject this node's identity key. Returns 0 while the HSM is
    /// unavailable, because peers may simply not know the delegate key used instead.
    async fn disowned_by(&self, others: &[(NodeId, Peer)]) -> usize {
        if !self.unwrapper.is_healthy() {
            return 0;
        }
        let until = Instant::now() + ANSWERS;
        let calls = others.iter().map(|(node, peer)| {
            self.peers.call(node.0, &peer.peer_address, Lane::Forward, Bytes::new(), until)
        });
        let answers = join_all(calls).await;
        let no = |answer: &&Result<_, _>| {
            matches!(answer, Err(CallError::NotSent(NotSent::NotAdmitted(_))))
        };
        answers.iter().filter(no).count()
    }

    async fn own_spki(&self) -> Option<Vec<u8>> {
        let name = &self.handles.local.node().name;
        Some(self.unwrapper.slot().node_keys(name).await.ok()?.identity_spki)
    }

    /// Returns whether the cluster lost its quorum during bootstrap and was never used. `empty`
    /// lists the members that now report an empty volume.
    fn came_to_nothing(&self, empty: &BTreeSet<NodeId>) -> Result<bool, Error> {
        let Some(expected) = self.unattended.expected_names() else { return Ok(false) };
        let replica = &self.handles.replica;
        let halves = replica.status().voters;
        Ok(replica.read(|view| is_untouched(view))? && is_lost(&halves, expected.len(), empty))
    }
}
