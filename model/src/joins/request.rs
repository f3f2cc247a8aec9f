//! Validates and records the join requests of new nodes.

use model_types::{MemberRole, NodeId};
use trust::{MemberStatement, decode};

use super::change::{JoinApplication, RequestJoin};
use super::state::{Enrolment, Join, JoinStatus, JoinToken};
use super::{record_keys as at, view};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Reject};
use crate::members::{self, Member, MembershipState};

impl ApplyContext<'_> {
    /// Handles a join request in the legacy form used before state format 3. Such a request does
    /// not prove that the node's HSM holds its private key, and cannot replace an existing member.
    pub(super) fn request_join(&mut self, request: &RequestJoin) -> Result<Receipt, ApplyError> {
        let request = JoinApplication {
            token: request.token,
            digest: request.digest,
            name: request.name.clone(),
            enrolment: request.enrolment.clone(),
            identity: request.identity.clone(),
            api_address: request.api_address.clone(),
            peer_address: request.peer_address.clone(),
            zone: request.zone.clone(),
            replaces: None,
            proved_to: NodeId::default(),
        };
        self.cluster()?;
        let mut joins = self.joins()?;
        // A node that retries after a lost response gets the same node id.
        let previous = joins.iter().position(|join| request.is_retry_of(join));
        let join_token = self.verify_join_token(&request)?;
        if let Some(position) = previous {
            return Ok(Receipt::Join(Box::new(joins.swap_remove(position))));
        }
        self.check_token_limits(&request, &join_token)?;
        let members = members::view::present_members(&self.draft)?;
        let taken = members.iter().any(|member| member.name == request.name)
            || joins.iter().any(|join| join.statement.name == request.name);
        if taken {
            return Err(Reject::already_exists(Noun::NAMED_NODE, &request.name).into());
        }
        if members.iter().any(|member| request.shares_a_key(member))
            || joins.iter().any(|join| request.has_a_key_of(&join.statement))
        {
            return Err(duplicate_keys_error());
        }
        self.put_join(request, join_token)
    }

    pub(super) fn apply_to_join(
        &mut self,
        request: &JoinApplication,
    ) -> Result<Receipt, ApplyError> {
        let join_token = self.verify_join_token(request)?;
        let mut pending = Vec::new();
        let mut previous = None;
        for join in self.joins()? {
            let enrolment_record = read::<Enrolment>(&self.draft, &at::enrolment(join.node))?;
            if request.is_retry_of(&join)
                && request.replaces
                    == enrolment_record.and_then(|enrolment_record| enrolment_record.replaces)
            {
                previous = Some(join);
            } else if join.status == JoinStatus::AwaitingApproval {
                pending.push(join);
            }
        }
        if let Some(join) = previous {
            return Ok(Receipt::Join(Box::new(join)));
        }
        self.check_token_limits(request, &join_token)?;
        let mut members = members::view::present_members(&self.draft)?;
        if join_token.role == MemberRole::Arbiter {
            request.check_arbiter(&members)?;
        }
        if let Some(replaced) = request.replaces {
            let position = members.iter().position(|member| member.node == replaced);
            let Some(position) = position else {
                return Err(Reject::not_found(Noun::NODE, replaced).into());
            };
            let member = members.swap_remove(position);
            if member.name != request.name {
                let Member { name, .. } = member;
                let message = format!("node {replaced} is {name}, not {}", request.name);
                return Err(Reject::WrongState(message).into());
            }
        }
        if members.iter().any(|member| member.name == request.name) {
            return Err(Reject::already_exists(Noun::NAMED_NODE, &request.name).into());
        }
        // Reject a node that has the same HSM key as an existing member. The two would count as
        // independent holders of the KEK, although one HSM failure would take out both.
        if members.iter().any(|member| request.shares_a_key(member)) {
            return Err(duplicate_keys_error());
        }
        // A new join request replaces a pending one with the same node name or public keys. This
        // lets a node start over, for example if it lost its HSM while waiting for approval.
        for join in pending {
            let shares_a_key = if join.role == MemberRole::Arbiter {
                // All arbiters have the same, empty enrolment key.
                join.statement.identity == request.identity
            } else {
                request.has_a_key_of(&join.statement)
            };
            if join.statement.name == request.name || shares_a_key {
                self.draft.remove(at::join_request(join.node));
                self.draft.remove(at::enrolment(join.node));
            }
        }
        let enrolment = Enrolment {
            replaces: request.replaces,
            proved_to: request.proved_to,
            proved_at: self.now,
        };
        let receipt = self.put_join(request.clone(), join_token)?;
        if let Receipt::Join(join) = &receipt {
            self.draft.put(at::enrolment(join.node), &enrolment);
        }
        Ok(receipt)
    }

    fn verify_join_token(&self, request: &JoinApplication) -> Result<JoinToken, ApplyError> {
        Ok(read::<JoinToken>(&self.draft, &at::join_token(request.token))?
            .filter(|join_token| join_token.digest == request.digest)
            .ok_or(Reject::JoinRefused)?)
    }

    fn check_token_limits(
        &self,
        request: &JoinApplication,
        join_token: &JoinToken,
    ) -> Result<(), ApplyError> {
        if join_token.allows_request(&request.name, request.zone.as_deref(), self.now) {
            Ok(())
        } else {
            Err(Reject::JoinRefused.into())
        }
    }

    /// Returns the join requests, except those of removed nodes. Node ids are never reused, so a
    /// removed node rejoins as a new node.
    fn joins(&self) -> Result<Vec<Join>, ApplyError> {
        let members = members::view::members(&self.draft)?;
        let mut joins = view::joins(&self.draft)?;
        let removed = |join: &Join| {
            let is_same_node = |member: &Member| member.node == join.node;
            members
                .iter()
                .any(|member| is_same_node(member) && member.standing == MembershipState::Removed)
        };
        joins.retain(|join| !removed(join));
        Ok(joins)
    }

    fn put_join(
        &mut self,
        request: JoinApplication,
        mut join_token: JoinToken,
    ) -> Result<Receipt, ApplyError> {
        let mut cluster = self.cluster()?;
        join_token.uses_left -= 1;
        self.draft.put(at::join_token(request.token), &join_token);
        let node = cluster.next_node;
        cluster.next_node = NodeId(node.0.saturating_add(1));
        self.draft.put(crate::at::cluster(), &cluster);
        let JoinApplication { token, name, enrolment, identity, .. } = request;
        let join = Join {
            node,
            token,
            statement: MemberStatement {
                lineage: cluster.lineage,
                node,
                name,
                enrolment,
                identity,
            },
            api_address: request.api_address,
            peer_address: request.peer_address,
            zone: request.zone,
            role: join_token.role,
            status: JoinStatus::AwaitingApproval,
            requested_at: self.now,
        };
        self.draft.put(at::join_request(node), &join);
        Ok(Receipt::Join(Box::new(join)))
    }
}

impl JoinApplication {
    /// Checks a request that was made with a join token for arbiters.
    fn check_arbiter(&self, members: &[Member]) -> Result<(), Reject> {
        if !self.enrolment.is_empty() || !self.api_address.is_empty() {
            return Err(Reject::JoinRefused);
        }
        let (replaced, others): (Vec<_>, Vec<_>) =
            members.iter().cloned().partition(|member| Some(member.node) == self.replaces);
        if !replaced.iter().all(Member::is_arbiter) {
            return Err(Reject::WrongState("an arbiter can only replace another arbiter".into()));
        }
        check_no_arbiter(&others)
    }

    /// Whether `join` is an earlier request from the same node with the same join token.
    fn is_retry_of(&self, join: &Join) -> bool {
        join.token == self.token
            && join.statement.identity == self.identity
            && join.statement.enrolment == self.enrolment
    }

    fn has_a_key_of(&self, other: &MemberStatement) -> bool {
        other.identity == self.identity || other.enrolment == self.enrolment
    }

    fn shares_a_key(&self, member: &Member) -> bool {
        decode(&member.statement).is_ok_and(|other| self.has_a_key_of(&other))
    }
}

/// Several arbiters could form a quorum in which no node holds the KEK.
pub(super) fn check_no_arbiter(members: &[Member]) -> Result<(), Reject> {
    let Some(Member { name, .. }) = members.iter().find(|member| member.is_arbiter()) else {
        return Ok(());
    };
    Err(Reject::WrongState(format!("a cluster must have at most one arbiter: remove {name} first")))
}

fn duplicate_keys_error() -> ApplyError {
    Reject::AlreadyExists("a node with these public keys".into()).into()
}
