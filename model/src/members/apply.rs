//! Applies address changes, role changes, cordoning and removal of cluster members.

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
            MemberChange::SetRole(change) => self.set_role(change.node, change.role),
            MemberChange::PurgeCopies(_) => self.request_purge(),
            MemberChange::RecordPurge(change) => self.record_purge(change),
            MemberChange::RecordStandbyProgress(progress) => {
                self.draft.put(at::standby_progress(), &progress.0);
                Ok(Receipt::Done)
            }
        }
    }

    pub(crate) fn set_standing(
        &mut self,
        node: NodeId,
        to: MembershipState,
    ) -> Result<Receipt, ApplyError> {
        let mut member = self.present_member(node)?;
        if to == MembershipState::Removed {
            self.check_not_last_voter(node)?;
        }
        member.standing = to;
        self.put_member(&member)
    }

    fn set_role(&mut self, node: NodeId, role: MemberRole) -> Result<Receipt, ApplyError> {
        let mut member = self.present_member(node)?;
        if member.is_arbiter() || role == MemberRole::Arbiter {
            let message = "a node cannot become an arbiter or stop being one: remove it, and let it \
                           join again with the other role";
            return Err(Reject::WrongState(message.into()).into());
        }
        if role == MemberRole::Learner {
            self.check_not_last_voter(node)?;
        }
        member.role = role;
        self.put_member(&member)
    }

    /// An arbiter does not count here, because it cannot serve.
    fn check_not_last_voter(&self, node: NodeId) -> Result<(), ApplyError> {
        let members = view::present_members(&self.draft)?;
        let voters = members.iter().filter(|member| member.role == MemberRole::Voter);
        if voters.map(|member| member.node).eq([node]) {
            let message = format!("node {node} is the last voter: let another one join first");
            return Err(Reject::WrongState(message).into());
        }
        Ok(())
    }

    pub(super) fn present_member(&self, node: NodeId) -> Result<Member, ApplyError> {
        let member = self.member(node)?;
        if member.standing == MembershipState::Removed {
            return Err(Reject::WrongState(format!("node {node} was removed")).into());
        }
        Ok(member)
    }

    fn move_member(
        &mut self,
        node: NodeId,
        api_address: &str,
        peer_address: &str,
        zone: Option<&String>,
    ) -> Result<Receipt, ApplyError> {
        let mut member = self.member(node)?;
        if !member.is_arbiter() {
            member.api_address = api_address.into();
        }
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
        self.record_removal_time(member)?;
        Ok(Receipt::Member(Box::new(member.clone())))
    }

    /// Returns the current members whose configured role is voter or arbiter.
    pub(crate) fn voters(&self) -> Result<BTreeSet<NodeId>, ApplyError> {
        Ok(view::members(&self.draft)?
            .into_iter()
            .filter(Member::has_vote)
            .map(|member| member.node)
            .collect())
    }
}
