//! One roster, made in one place from the state and from what this node was told besides.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use model::{Broken, Member, Records, Standing, view};
use model_types::{NodeId, Revision};
use trust::{OperatorsLink, Pinned, Statement};

/// A member that is believed.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Peer {
    pub statement: Statement,
    pub peer_address: String,
}

/// What one view of the state says about the members.
#[derive(Clone, Debug, Default)]
pub(super) struct Written {
    /// Of the cluster; `None` while the state has none.
    pub(super) revision: Option<Revision>,
    /// The first node that can be of this cluster, and not of one before it.
    first: Option<NodeId>,
    members: Vec<Member>,
    links: Vec<OperatorsLink>,
}

/// All that a roster is made from.
#[derive(Clone, Debug)]
pub(super) struct Sources {
    pub(super) me: NodeId,
    /// They move along the changes that the operators before signed.
    pub(super) pinned: Arc<Pinned>,
    pub(super) seeds: Vec<Member>,
    pub(super) introduced: BTreeMap<NodeId, Member>,
    pub(super) written: Written,
}

#[derive(Debug)]
pub(super) struct Known {
    pub(super) sources: Sources,
    pub(super) peers: BTreeMap<NodeId, Peer>,
    pub(super) by_identity: HashMap<Vec<u8>, NodeId>,
}

impl Written {
    /// `None` while the cluster has the revision `known`.
    pub(super) fn since(
        known: Option<Revision>,
        records: &impl Records,
    ) -> Result<Option<Self>, Broken> {
        let revision = view::cluster(records)?.map(|cluster| cluster.revision);
        if revision == known {
            return Ok(None);
        }
        let before = view::successions(records)?.pop();
        let first = revision.map(|_| before.map_or(NodeId(0), |before| before.node));
        let (members, links) = (view::members(records)?, view::operators_links(records)?);
        Ok(Some(Self { revision, first, members, links }))
    }

    pub(super) fn standing(&self, node: NodeId) -> Option<Standing> {
        self.members.iter().find(|member| member.node == node).map(|member| member.standing)
    }
}

impl Sources {
    /// While the state has no cluster: whoever admitted this node was of its cluster.
    pub(super) fn first(&self) -> NodeId {
        let first_seed = || self.seeds.iter().map(|seed| seed.node).min();
        self.written.first.or_else(first_seed).unwrap_or_default()
    }
}

impl From<Sources> for Known {
    fn from(mut sources: Sources) -> Self {
        let (pinned, stopped) = sources.pinned.after(&sources.written.links);
        if let Some(unfollowed) = stopped {
            tracing::error!(number = unfollowed.number, "{unfollowed}");
        }
        let Sources { me, seeds, introduced, written, .. } = &sources;
        let peers = believed(&pinned, *me, sources.first(), &written.members, seeds, introduced);
        let by_identity =
            peers.iter().map(|(node, peer)| (peer.statement.identity.clone(), *node)).collect();
        sources.pinned = Arc::new(pinned);
        Self { sources, peers, by_identity }
    }
}

/// The members that may be talked to, as of one state.
pub(super) fn believed(
    pinned: &Pinned,
    me: NodeId,
    first: NodeId,
    members: &[Member],
    seeds: &[Member],
    introduced: &BTreeMap<NodeId, Member>,
) -> BTreeMap<NodeId, Peer> {
    // Once the state has this node it is past its admission, and knows all that the seeds said.
    let admitted = members.iter().any(|member| member.node == me);
    let seeds = seeds.iter().filter(|_| !admitted);
    let told: BTreeMap<NodeId, &Member> = seeds
        .chain(introduced.values().filter(|member| member.node >= first))
        .chain(members)
        .map(|member| (member.node, member))
        .collect();
    told.into_values()
        .filter(|member| member.standing != Standing::Removed)
        .filter_map(|member| match member.verified(pinned) {
            Ok(statement) => {
                let peer_address = member.peer_address.clone();
                Some((member.node, Peer { statement, peer_address }))
            }
            Err(refused) => {
                tracing::error!(node = member.node.0, %refused, "a member is not believed");
                None
            }
        })
        .collect()
}
