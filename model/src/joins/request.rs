//! Validates and records the join requests of new nodes.

use model_types::NodeId;
use trust::{Statement, decode};

use super::change::{Application, RequestJoin};
use super::state::{Enrolment, Join, JoinStatus, JoinToken};
use super::{record_keys as at, view};
use crate::machine::records::read;
use crate::machine::{Applying, Receipt, Records, Reject, Stop};
use crate::members::{self, Member, Standing};

impl<R: Records> Applying<'_, R> {
    /// Handles a legacy join request (before state format 3), which has no HSM challenge and cannot
    /// replace a member.
    pub(super) fn request_join(&mut self, asked: &RequestJoin) -> Result<Receipt, Stop> {
        let asked = Application {
            token: asked.token,
            digest: asked.digest,
            name: asked.name.clone(),
            enrolment: asked.enrolment.clone(),
            identity: asked.identity.clone(),
            api_address: asked.api_address.clone(),
            peer_address: asked.peer_address.clone(),
            zone: asked.zone.clone(),
            replaces: None,
            proved_to: NodeId::default(),
        };
        self.cluster()?;
        let mut joins = self.joins()?;
        // A node that retries after a lost response gets the same node id.
        let again = joins.iter().position(|join| asked.is_of(join));
        let allowed = self.allowed(&asked)?;
        if let Some(position) = again {
            return Ok(Receipt::Join(Box::new(joins.swap_remove(position))));
        }
        self.fits(&asked, &allowed)?;
        let members = members::view::present_members(&self.draft)?;
        let taken = members.iter().any(|member| member.name == asked.name)
            || joins.iter().any(|join| join.statement.name == asked.name);
        if taken {
            return Err(Reject::AlreadyExists(format!("the node {}", asked.name)).into());
        }
        if members.iter().any(|member| asked.shares_a_key(member))
            || joins.iter().any(|join| asked.has_a_key_of(&join.statement))
        {
            return Err(slot_is_taken());
        }
        self.put_join(asked, allowed)
    }

    pub(super) fn apply_to_join(&mut self, asked: &Application) -> Result<Receipt, Stop> {
        let allowed = self.allowed(asked)?;
        let (mut pending, mut again) = (Vec::new(), None);
        for join in self.joins()? {
            let known = read::<Enrolment>(&self.draft, &at::enrolment(join.node))?;
            if asked.is_of(&join) && asked.replaces == known.and_then(|known| known.replaces) {
                again = Some(join);
            } else if join.status == JoinStatus::AwaitingApproval {
                pending.push(join);
            }
        }
        if let Some(join) = again {
            return Ok(Receipt::Join(Box::new(join)));
        }
        self.fits(asked, &allowed)?;
        let mut members = members::view::present_members(&self.draft)?;
        if let Some(replaced) = asked.replaces {
            let position = members.iter().position(|member| member.node == replaced);
            let Some(position) = position else {
                return Err(Reject::NotFound(format!("node {replaced}")).into());
            };
            let member = members.swap_remove(position);
            if member.name != asked.name {
                let Member { name, .. } = member;
                let why = format!("node {replaced} is {name}, not {}", asked.name);
                return Err(Reject::WrongState(why).into());
            }
        }
        if members.iter().any(|member| member.name == asked.name) {
            return Err(Reject::AlreadyExists(format!("the node {}", asked.name)).into());
        }
        // Two members that share an HSM slot would count as two copies of the KEK, but would be
        // lost together.
        if members.iter().any(|member| asked.shares_a_key(member)) {
            return Err(slot_is_taken());
        }
        // A new request replaces a pending one with the same name or keys, because a node may lose
        // its HSM before it is admitted.
        for join in pending {
            if join.statement.name == asked.name || asked.has_a_key_of(&join.statement) {
                self.draft.remove(at::join_request(join.node));
                self.draft.remove(at::enrolment(join.node));
            }
        }
        let enrolment =
            Enrolment { replaces: asked.replaces, proved_to: asked.proved_to, proved_at: self.now };
        let receipt = self.put_join(asked.clone(), allowed)?;
        if let Receipt::Join(join) = &receipt {
            self.draft.put(at::enrolment(join.node), &enrolment);
        }
        Ok(receipt)
    }

    fn allowed(&self, asked: &Application) -> Result<JoinToken, Stop> {
        Ok(read::<JoinToken>(&self.draft, &at::join_token(asked.token))?
            .filter(|allowed| allowed.digest == asked.digest)
            .ok_or(Reject::JoinRefused)?)
    }

    fn fits(&self, asked: &Application, allowed: &JoinToken) -> Result<(), Stop> {
        if allowed.lets_ask(&asked.name, asked.zone.as_deref(), self.now) {
            Ok(())
        } else {
            Err(Reject::JoinRefused.into())
        }
    }

    /// Returns the join requests, except those of removed nodes. Node ids are never reused, so a
    /// removed node rejoins as a new node.
    fn joins(&self) -> Result<Vec<Join>, Stop> {
        let members = members::view::members(&self.draft)?;
        let mut joins = view::joins(&self.draft)?;
        let removed = |join: &Join| {
            let of = |member: &Member| member.node == join.node;
            members.iter().any(|member| of(member) && member.standing == Standing::Removed)
        };
        joins.retain(|join| !removed(join));
        Ok(joins)
    }

    fn put_join(&mut self, asked: Application, mut allowed: JoinToken) -> Result<Receipt, Stop> {
        let mut cluster = self.cluster()?;
        allowed.uses_left -= 1;
        self.draft.put(at::join_token(asked.token), &allowed);
        let node = cluster.next_node;
        cluster.next_node = NodeId(node.0.saturating_add(1));
        self.draft.put(crate::at::cluster(), &cluster);
        let Application { token, name, enrolment, identity, .. } = asked;
        let join = Join {
            node,
            token,
            statement: Statement { lineage: cluster.lineage, node, name, enrolment, identity },
            api_address: asked.api_address,
            peer_address: asked.peer_address,
            zone: asked.zone,
            role: allowed.role,
            status: JoinStatus::AwaitingApproval,
            requested_at: self.now,
        };
        self.draft.put(at::join_request(node), &join);
        Ok(Receipt::Join(Box::new(join)))
    }
}

impl Application {
    /// Whether `join` is an earlier request from the same node with the same join token.
    fn is_of(&self, join: &Join) -> bool {
        join.token == self.token
            && join.statement.identity == self.identity
            && join.statement.enrolment == self.enrolment
    }

    fn has_a_key_of(&self, other: &Statement) -> bool {
        other.identity == self.identity || other.enrolment == self.enrolment
    }

    fn shares_a_key(&self, member: &Member) -> bool {
        decode(&member.statement).is_ok_and(|other| self.has_a_key_of(&other))
    }
}

fn slot_is_taken() -> Stop {
    Reject::AlreadyExists("a node with these public keys".into()).into()
}
