//! Admits joining nodes, by operator signatures or by an admission grant that operators signed in
//! advance.

use model_types::{MemberRole, NodeId, TokenId};
use trust::{AdmissionGrant, GrantStatement, MemberStatement, Signature, decode};

use super::change::{CreateJoinToken, JoinChange};
use super::record_keys as at;
use super::request::check_no_arbiter;
use super::state::{Enrolment, Join, JoinStatus, JoinToken};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject};
use crate::members::{Member, MembershipState};

impl ApplyContext<'_> {
    pub(crate) fn change_joins(&mut self, change: &JoinChange) -> Result<Receipt, ApplyError> {
        match change {
            JoinChange::CreateJoinToken(new) => self.create_join_token(new),
            JoinChange::RequestJoin(request) => self.request_join(request),
            JoinChange::ApplyToJoin(request) => self.apply_to_join(&request.0),
            JoinChange::ApproveJoin(it) => {
                self.approve_join(it.node, &it.statement, &it.signatures)
            }
            JoinChange::GrantJoins(it) => self.grant_joins(it.token, &it.grant),
            JoinChange::AdmitGranted(it) => {
                self.admit_granted(it.node, &it.statement, &it.signatures)
            }
            JoinChange::RevokeJoinToken(it) => self.revoke_join_token(it.id),
        }
    }

    fn create_join_token(&mut self, new: &CreateJoinToken) -> Result<Receipt, ApplyError> {
        self.cluster()?;
        if self.draft.get(&at::join_token(new.id))?.is_some() {
            return Err(Reject::AlreadyExists(format!("the join token {}", new.id)).into());
        }
        let token = JoinToken {
            id: new.id,
            digest: new.digest,
            name: new.name.clone(),
            name_pattern: new.name_pattern.clone(),
            zone: new.zone.clone(),
            role: new.role,
            uses_left: new.uses,
            created_at: self.now,
            expires_at: self.now.plus(new.ttl),
        };
        self.draft.put(at::join_token(new.id), &token);
        Ok(Receipt::JoinToken(Box::new(token)))
    }

    /// Makes a joining node a member. The operators' signatures are not checked here: every node
    /// verifies them when it reads the member record.
    fn approve_join(
        &mut self,
        node: NodeId,
        statement: &[u8],
        signatures: &[Signature],
    ) -> Result<Receipt, ApplyError> {
        let record = at::join_request(node);
        let mut join = read::<Join>(&self.draft, &record)?
            .ok_or_else(|| Reject::NotFound(format!("the join of node {node}")))?;
        if join.status == JoinStatus::Approved {
            return Err(Reject::WrongState("the join is approved already".into()).into());
        }
        if decode::<MemberStatement>(statement).ok().as_ref() != Some(&join.statement) {
            return Err(Reject::Invalid("the statement is not about this node".into()).into());
        }
        // If the joining node replaces an existing member, remove that member in the same command,
        // so that the replacement is atomic.
        let enrolment_record = read::<Enrolment>(&self.draft, &at::enrolment(node))?;
        if let Some(replaced) =
            enrolment_record.and_then(|enrolment_record| enrolment_record.replaces)
            && self.member(replaced)?.standing != MembershipState::Removed
        {
            self.set_standing(replaced, MembershipState::Removed)?;
        }
        if join.role == MemberRole::Arbiter {
            check_no_arbiter(&crate::view::present_members(&self.draft)?)?;
        }
        join.status = JoinStatus::Approved;
        self.draft.put(record, &join);
        let member = Member {
            node,
            name: join.statement.name.clone(),
            statement: statement.to_vec(),
            signatures: signatures.to_vec(),
            api_address: join.api_address.clone(),
            peer_address: join.peer_address.clone(),
            zone: join.zone.clone(),
            role: join.role,
            standing: MembershipState::Admitted,
            joined_at: self.now,
        };
        self.put_member(&member)
    }

    /// Admits a node using an admission grant (an approval that operators signed in advance), if
    /// the grant has not expired and allows the node's name. The grant's other limits need no check
    /// here: the node's join token enforces them, and `grant_joins` compared the token with the
    /// grant.
    fn admit_granted(
        &mut self,
        node: NodeId,
        statement: &[u8],
        signatures: &[Signature],
    ) -> Result<Receipt, ApplyError> {
        let join = read::<Join>(&self.draft, &at::join_request(node))?
            .ok_or_else(|| Reject::NotFound(format!("the join of node {node}")))?;
        let grant = read::<AdmissionGrant>(&self.draft, &at::grant(join.token))?
            .and_then(|grant| decode::<GrantStatement>(&grant.statement).ok())
            .ok_or(Reject::JoinRefused)?;
        if grant.expires_at <= self.now || !grant.allows_name(&join.statement.name) {
            return Err(Reject::JoinRefused.into());
        }
        // A request can be older than the grant, because every bootstrap secret has the same token id.
        if self.has_format_8()? {
            let revoked = crate::view::revoked_bootstrap_keys(&self.draft)?;
            if signatures.iter().any(|signature| revoked.contains(&signature.by)) {
                return Err(Reject::JoinRefused.into());
            }
        }
        self.approve_join(node, statement, signatures)
    }

    fn grant_joins(
        &mut self,
        token: TokenId,
        grant: &AdmissionGrant,
    ) -> Result<Receipt, ApplyError> {
        let cluster = self.cluster()?;
        let join_token = read::<JoinToken>(&self.draft, &at::join_token(token))?
            .ok_or_else(|| Reject::NotFound(format!("the join token {token}")))?;
        let statement: GrantStatement = decode(&grant.statement)
            .map_err(|error| Reject::Invalid(format!("the grant's statement: {error}")))?;
        if statement.lineage != cluster.lineage || statement.token != token {
            return Err(Reject::Invalid("the grant is for another join token".into()).into());
        }
        let same = statement.name == join_token.name
            && statement.name_pattern == join_token.name_pattern
            && statement.zone == join_token.zone
            && statement.role == join_token.role
            && statement.uses >= join_token.uses_left;
        if !same {
            let message = "the grant must have the same limits as its join token";
            return Err(Reject::Invalid(message.into()).into());
        }
        if self.has_format_8()? && self.is_grant_revoked(grant)? {
            return Err(Reject::WrongState("the grant's secret was revoked".into()).into());
        }
        let record = at::grant(token);
        match read::<AdmissionGrant>(&self.draft, &record)? {
            Some(stored) if stored == *grant => {}
            Some(_) => {
                return Err(Reject::AlreadyExists(format!("a grant for {token}")).into());
            }
            None => self.draft.put(record, grant),
        }
        Ok(Receipt::Done)
    }

    fn revoke_join_token(&mut self, id: TokenId) -> Result<Receipt, ApplyError> {
        let record = at::join_token(id);
        if self.draft.get(&record)?.is_none() {
            return Err(Reject::NotFound(format!("the join token {id}")).into());
        }
        self.record_ended_grant(id)?;
        self.draft.remove(record);
        self.draft.remove(at::grant(id));
        Ok(Receipt::Done)
    }
}
