//! Commands that change cluster members and the set of operators.

use std::collections::BTreeMap;

use model_types::{MemberRole, Name, NodeId, Revision, Time};
use serde::{Deserialize, Serialize};
use trust::OperatorsLink;

use super::state::{Member, MembershipState};
use crate::machine::changes;

changes! {
    /// A change to a cluster member or to the set of operators.
    MemberChange(change) {
        SetStanding -> Member, since 1, reserve true, text false, sensitive [];
        MoveMember -> Member, since 1, reserve true, text true, sensitive [];
        RotateOperators -> (), since 3, reserve true, text true, sensitive [];
        NameOperators -> (), since 5, reserve false, text true, sensitive [];
        SetRole -> Member, since 6, reserve true, text false, sensitive [];
        RecordStandbyProgress -> (), since 6, reserve true, text false, sensitive [];
        PurgeCopies -> (), since 6, reserve true, text false, sensitive [];
        RecordPurge -> (), since 6, reserve true, text true, sensitive [];
    }
}

/// Cordons, uncordons or removes a member.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetStanding {
    pub node: NodeId,
    pub standing: MembershipState,
}

/// Promotes a standby to voter, or demotes a voter to standby.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetRole {
    pub node: NodeId,
    pub role: MemberRole,
}

/// Stores, for each standby, a time up to which it has every acknowledged change. A later leader
/// needs this for the standbys that it cannot reach.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecordStandbyProgress(pub BTreeMap<NodeId, Time>);

/// Updates a member's addresses and zone.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct MoveMember {
    pub node: NodeId,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
}

/// Replaces the set of operators whose signatures admit members.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateOperators {
    pub link: OperatorsLink,
}

/// Gives names to some of the operators' public keys. The others keep theirs.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct NameOperators {
    pub names: BTreeMap<[u8; 32], Name>,
}

/// Asks every member to purge its copies of the key material destroyed so far, without delay.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct PurgeCopies;

/// Records that a member has purged its files. A command that reports nothing new is rejected.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RecordPurge {
    pub node: NodeId,
    /// The member's replica holds no key material that was deleted up to this revision.
    pub through: Revision,
    /// Whether the data directory also has a replica from before the member joined. Only an operator
    /// deletes that.
    pub has_old_data: bool,
}
