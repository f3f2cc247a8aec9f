//! Builds the set of trusted members from the replicated state and the signed member records
//! received outside the log.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use model::{Member, MembershipState, Records, StateReadError, view};
use model_types::{NodeId, Revision};
use trust::{MemberStatement, OperatorsLink, TrustRoot};

/// A member whose operator signatures have been verified.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Peer {
    pub statement: MemberStatement,
    pub peer_address: String,
    pub is_standby: bool,
}

/// The membership records from one read of the replicated state.
#[derive(Clone, Debug, Default)]
pub(super) struct StoredMembers {
    /// The revision of the cluster record, or `None` if the cluster is not initialized.
    pub(super) revision: Option<Revision>,
    /// The lowest node ID in this cluster. Lower IDs belong to a cluster that it was restored or
    /// recovered from.
    first: Option<NodeId>,
    members: Vec<Member>,
    links: Vec<OperatorsLink>,
}

/// The inputs from which the set of trusted members is computed.
#[derive(Clone, Debug)]
pub(super) struct RosterSources {
    pub(super) me: NodeId,
    /// The trusted operator keys. They change only through rotations signed by the previous
    /// operators.
    pub(super) pinned: Arc<TrustRoot>,
    pub(super) seeds: Vec<Member>,
    pub(super) introduced: BTreeMap<NodeId, Member>,
    pub(super) stored: StoredMembers,
}

#[derive(Debug)]
pub(super) struct RosterSnapshot {
    pub(super) sources: RosterSources,
    pub(super) peers: BTreeMap<NodeId, Peer>,
    pub(super) by_identity: HashMap<Vec<u8>, NodeId>,
}

impl StoredMembers {
    /// Reads the membership records, or returns `None` if the cluster record is still at revision
    /// `known`.
    pub(super) fn load_if_changed(
        known: Option<Revision>,
        records: &dyn Records,
    ) -> Result<Option<Self>, StateReadError> {
        let revision = view::cluster(records)?.map(|cluster| cluster.revision);
        if revision == known {
            return Ok(None);
        }
        let before = view::successions(records)?.pop();
        let first = revision.map(|_| before.map_or(NodeId(0), |before| before.node));
        let members = view::members(records)?;
        let links = view::operators_links(records)?;
        Ok(Some(Self { revision, first, members, links }))
    }

    pub(super) fn standing(&self, node: NodeId) -> Option<MembershipState> {
        self.members.iter().find(|member| member.node == node).map(|member| member.standing)
    }
}

impl RosterSources {
    /// Returns the lowest node ID in this cluster. Until the state is initialized, this is the
    /// lowest ID among the members received on joining.
    pub(super) fn first_node_id(&self) -> NodeId {
        let first_seed = || self.seeds.iter().map(|seed| seed.node).min();
        self.stored.first.or_else(first_seed).unwrap_or_default()
    }
}

impl From<RosterSources> for RosterSnapshot {
    fn from(mut sources: RosterSources) -> Self {
        let (pinned, stopped) = sources.pinned.follow_links(&sources.stored.links);
        if let Some(broken_link) = stopped {
            tracing::error!(number = broken_link.number, "{broken_link}");
        }
        let RosterSources { me, seeds, introduced, stored, .. } = &sources;
        let peers = trusted_peers(
            &pinned,
            *me,
            sources.first_node_id(),
            &stored.members,
            seeds,
            introduced,
        );
        let by_identity =
            peers.iter().map(|(node, peer)| (peer.statement.identity.clone(), *node)).collect();
        sources.pinned = Arc::new(pinned);
        Self { sources, peers, by_identity }
    }
}

/// Returns the members that this node may communicate with.
pub(super) fn trusted_peers(
    pinned: &TrustRoot,
    me: NodeId,
    first: NodeId,
    members: &[Member],
    seeds: &[Member],
    introduced: &BTreeMap<NodeId, Member>,
) -> BTreeMap<NodeId, Peer> {
    // The member list saved at join time or in an earlier run (the seeds) is needed only until the
    // replicated state has caught up far enough to list this node.
    let admitted = members.iter().any(|member| member.node == me);
    let seeds = seeds.iter().filter(|_| !admitted);
    let candidates: BTreeMap<NodeId, &Member> = seeds
        .chain(introduced.values().filter(|member| member.node >= first))
        .chain(members)
        .map(|member| (member.node, member))
        .collect();
    candidates.into_values()
        .filter(|member| member.standing != MembershipState::Removed)
        .filter_map(|member| match member.verified(pinned) {
            Ok(statement) => {
                let peer_address = member.peer_address.clone();
                Some((member.node, Peer { statement, peer_address, is_standby: member.is_standby() }))
            }
            Err(refused) => {
                tracing::error!(node = member.node.0, name = member.name, %refused, "ignoring a member that lacks valid operator signatures");
                None
            }
        })
        .collect()
}
