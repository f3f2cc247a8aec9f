//! Applies address changes, cordoning and removal of cluster members.

use std::collections::BTreeSet;

use model_types::{MemberRole, NodeId};

use super::change::MemberChange;
use super::state::{Member, MembershipState};
use super::{record_keys as at, view};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Reject};

impl ApplyContext<'_> {
    pub(crate) fn change_members(&mut self, change: &MemberChange) -> Result<Receipt, ApplyError> {
        match change {
            MemberChange::SetStanding(it) => self.set_standing(it.node, it.standing),
            MemberChange::MoveMember(it) => {
                self.move_member(it.node, &it.api_address, &it.peer_address, it.zone.as_ref())
            }
            MemberChange::RotateOperators(it) => self.rotate_operators(&it.link),
            MemberChange::NameOperators(it) => self.name_operators(&it.names),
        }
    }

    pub(crate) fn set_standing(
        &mut self,
        node: NodeId,
        to: MembershipState,
    ) -> Result<Receipt, ApplyError> {
        let mut member = self.member(node)?;
        if member.standing == MembershipState::Removed {
            return Err(Reject::WrongState(format!("node {node} was removed")).into());
        }
        if to == MembershipState::Removed && self.voters()? == BTreeSet::from([node]) {
            return Err(Reject::WrongState(format!(
                "node {node} is the last voter: let another one join first"
            ))
            .into());
        }
        member.standing = to;
        self.put_member(&member)
    }

    fn move_member(
        &mut self,
        node: NodeId,
        api_address: &str,
        peer_address: &str,
        zone: Option<&String>,
    ) -> Result<Receipt, ApplyError> {
        let mut member = self.member(node)?;
        member.api_address = api_address.into();
        member.peer_address = peer_address.into();
        member.zone = zone.cloned();
        self.put_member(&member)
    }

    pub(crate) fn member(&self, node: NodeId) -> Result<Member, ApplyError> {
        Ok(read(&self.draft, &at::member(node))?
            .ok_or_else(|| Reject::not_found(Noun::NODE, node))?)
    }

    pub(crate) fn put_member(&mut self, member: &Member) -> Result<Receipt, ApplyError> {
        let mut cluster = self.cluster()?;
        cluster.revision = self.revision;
        self.draft.put(crate::at::cluster(), &cluster);
        self.draft.put(at::member(member.node), member);
        Ok(Receipt::Member(Box::new(member.clone())))
    }

    /// Returns the current members whose configured role is voter.
    pub(crate) fn voters(&self) -> Result<BTreeSet<NodeId>, ApplyError> {
        Ok(view::members(&self.draft)?
            .into_iter()
            .filter(|Member { role, standing, .. }| {
                *role == MemberRole::Voter && *standing != MembershipState::Removed
            })
            .map(|member| member.node)
            .collect())
    }
}
