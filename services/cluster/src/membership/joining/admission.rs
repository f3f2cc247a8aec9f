//! The leader's side of a join: checks the join token, challenges the node's HSM, and decides which
//! member it replaces.
//!
//! A node that proves an existing member's identity key has kept its HSM but lost its volume, and
//! may replace that member. A node with a different HSM must use `strongroom join --replace`.

use std::sync::Arc;
use std::time::Duration;

use model::{
    AdmitGranted, ApplyToJoin, Join, JoinApplication, JoinStatus, KekEpoch, Member,
    MembershipState, Reject, view,
};
use model_types::{MemberRole, NodeId, NodeName};
use pipeline::{Error, SystemChange};
use tokio::time::Instant;
use trust::{AdmissionGrant, MemberStatement, Signature, Voucher};

use super::challenge::{JoinerIdentity, UnwrapChallenges};
use super::parsed_token::ParsedJoinToken;
use super::replacement::ReplacementChecker;
use crate::auto_bootstrap::AutoAdmission;
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::protocol::{
    Admission, ApplyRequest, Challenge, ChallengeResponse, GrantSignature, JoinDetails,
    JoinRequest, JoinResponse,
};

const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct AdmissionHandler {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) auto_admission: AutoAdmission,
    pub(crate) challenges: UnwrapChallenges,
    pub(crate) replacements: ReplacementChecker,
}

enum AdmissionRequest {
    New(ApplyRequest),
    Proved(ChallengeResponse),
    Vouched(GrantSignature),
}

impl AdmissionRequest {
    fn details(&self) -> &JoinDetails {
        match self {
            Self::New(apply) => &apply.ask,
            Self::Proved(proof) => &proof.apply.ask,
            Self::Vouched(vouched) => &vouched.apply.ask,
        }
    }

    fn replaces(&self) -> bool {
        match self {
            Self::New(apply) => apply.replace,
            Self::Proved(proof) => proof.apply.replace,
            Self::Vouched(vouched) => vouched.apply.replace,
        }
    }
}

/// The parts of the replicated state that are relevant to a join request.
struct AdmissionState {
    /// The most recent join request with the same node keys and join token.
    join: Option<Join>,
    /// Whether the join token exists and its secret matches.
    is_token_authentic: bool,
    /// Whether the join token is authentic, unexpired, not used up, and valid for this name and
    /// zone.
    is_token_usable: bool,
    is_token_for_arbiters: bool,
    /// The existing member with the same name as the joining node.
    same_name_member: Option<Member>,
    grant: Option<AdmissionGrant>,
}

impl AdmissionHandler {
    pub(crate) async fn handle(&self, spki: &[u8], request: JoinRequest) -> JoinResponse {
        let attempt = match request {
            JoinRequest::Apply(apply) => AdmissionRequest::New(*apply),
            JoinRequest::Prove(proof) => AdmissionRequest::Proved(*proof),
            JoinRequest::Vouch(vouched) => AdmissionRequest::Vouched(*vouched),
            JoinRequest::Identify
            | JoinRequest::Ask(_)
            | JoinRequest::Introduce(_)
            | JoinRequest::Format
            | JoinRequest::Operators
            | JoinRequest::OperatorChanges(_)
            | JoinRequest::Greet(_)
            | JoinRequest::Delegate(_)
            | JoinRequest::Process => {
                return JoinResponse::Refused("only join requests can be relayed".into());
            }
        };
        // The TLS handshake proved possession of `spki` only, so reject a request for any other
        // identity key.
        if attempt.details().identity != spki {
            let reason = "the identity key must match the key of the connection";
            return JoinResponse::Refused(reason.into());
        }
        match self.process(&attempt).await {
            Ok(response) => response,
            Err(
                error @ (Error::Forbidden
                | Error::AlreadyExists(_)
                | Error::Invalid(_)
                | Error::WrongState(_)
                | Error::Cryptographic
                | Error::NotFound(_)),
            ) => JoinResponse::Refused(if error == Error::Forbidden {
                Reject::JoinRefused.to_string()
            } else {
                error.to_string()
            }),
            Err(error) => JoinResponse::Unavailable(error.to_string()),
        }
    }

    async fn process(&self, attempt: &AdmissionRequest) -> Result<JoinResponse, Error> {
        let details = attempt.details();
        let parsed_token = ParsedJoinToken::parse(&details.token).ok_or(Error::Forbidden)?;
        let digest = crypto::sha256(details.token.as_bytes());
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        self.handles.replica.barrier(deadline).await?;
        let state = self.load_state(&parsed_token, &digest, details)?;
        // With the auto-bootstrap token, the node must be reachable at the address configured for
        // its name.
        let auto_admission = parsed_token.id == self.auto_admission.token();
        if auto_admission && state.is_token_authentic {
            self.auto_admission.verify_expected_member(&details.name, &details.identity).await?;
        }
        let mut lost = None;
        if let Some(join) = &state.join {
            match join.status {
                JoinStatus::AwaitingApproval => {
                    let result = self.handle_pending(&state, join.clone(), attempt, deadline).await;
                    // An operator, or an earlier attempt that timed out, can approve the join while
                    // this attempt runs. The attempt then fails, although the node is a member.
                    if result.is_err()
                        && self.is_approved(join.node)?
                        && !self.has_run(join.node)?
                    {
                        return self.admission(join.node);
                    }
                    return result;
                }
                JoinStatus::Approved if self.has_run(join.node)? => lost = Some(join.node),
                JoinStatus::Approved => return self.admission(join.node),
            }
        }
        // A caller without a valid join token must not cause any write to the Raft log.
        if !state.is_token_authentic {
            return Err(Error::Forbidden);
        }
        check_name("name", &details.name)?;
        if let Some(zone) = &details.zone {
            check_name("zone", zone)?;
        }
        let is_arbiter = details.enrolment.is_empty();
        if is_arbiter != state.is_token_for_arbiters {
            let reason = if is_arbiter {
                "an arbiter must have a join token that was created with `--role arbiter`"
            } else {
                "this join token admits only arbiters, which have `arbiter = true` in [node]"
            };
            return Err(Error::Invalid(reason.into()));
        }
        if !state.is_token_usable {
            return Err(Error::Forbidden);
        }
        let replaces = Self::member_to_replace(&state, attempt, lost)?;
        if let Some(replaced) = replaces {
            self.replacements.check_replaceable(replaced).await?;
        }
        if !is_arbiter && let Some(challenge) = self.check_hsm(attempt).await? {
            return Ok(JoinResponse::Challenge(Box::new(challenge)));
        }
        let change = ApplyToJoin(JoinApplication {
            token: parsed_token.id,
            digest,
            name: details.name.clone(),
            enrolment: details.enrolment.clone(),
            identity: details.identity.clone(),
            api_address: details.api_address.clone(),
            peer_address: details.peer_address.clone(),
            zone: details.zone.clone(),
            replaces,
            proved_to: self.handles.local.node_id(),
        });
        self.record_request(change, state.grant, deadline).await
    }

    /// Verifies the joining node's response to a challenge, or returns a new challenge if the request
    /// has no response yet.
    async fn check_hsm(&self, attempt: &AdmissionRequest) -> Result<Option<Challenge>, Error> {
        let details = attempt.details();
        let joiner = JoinerIdentity {
            lineage: self.handles.local.lineage(),
            name: &details.name,
            enrolment: &details.enrolment,
            identity: &details.identity,
        };
        let AdmissionRequest::Proved(ChallengeResponse { challenge, sealed, .. }) = attempt else {
            return Ok(Some(self.challenges.issue(&joiner).await?));
        };
        if !self.challenges.verify(*challenge, &joiner, sealed.clone()).await? {
            tracing::warn!(name = %details.name, "a joiner's slot did not answer the challenge");
            let reason = "its slot does not unwrap what is wrapped to its enrolment key: the challenge \
                       was not answered";
            return Err(Error::Invalid(reason.into()));
        }
        Ok(None)
    }

    fn load_state(
        &self,
        parsed_token: &ParsedJoinToken,
        digest: &[u8; 32],
        details: &JoinDetails,
    ) -> Result<AdmissionState, Error> {
        self.handles.local.read(|view| {
            let removed: Vec<NodeId> = view::members(view)?
                .into_iter()
                .filter(|member| member.standing == MembershipState::Removed)
                .map(|member| member.node)
                .collect();
            // Look for an earlier join request with the same join token and node keys. Skip those
            // of members that were since removed, so that a node with the same HSM can join again
            // as a new member.
            let is_same_request = |join: &Join| {
                join.token == parsed_token.id
                    && !removed.contains(&join.node)
                    && join.statement.identity == details.identity
                    && join.statement.enrolment == details.enrolment
            };
            let token = view::join_token(view, parsed_token.id)?
                .filter(|token| crypto::digest::equal(&token.digest, digest));
            let now = view::now(view)?;
            let members = view::present_members(view)?;
            Ok(AdmissionState {
                join: view::joins(view)?.into_iter().rfind(is_same_request),
                is_token_usable: token.as_ref().is_some_and(|token| {
                    token.allows_request(&details.name, details.zone.as_deref(), now)
                }),
                is_token_for_arbiters: token
                    .as_ref()
                    .is_some_and(|token| token.role == MemberRole::Arbiter),
                is_token_authentic: token.is_some(),
                same_name_member: members.into_iter().find(|member| member.name == details.name),
                grant: view::grant(view, parsed_token.id)?,
            })
        })
    }

    /// Commits the join request and returns its resulting status.
    async fn record_request<C>(
        &self,
        change: C,
        grant: Option<AdmissionGrant>,
        deadline: Instant,
    ) -> Result<JoinResponse, Error>
    where
        C: SystemChange<Receipt = Join>,
    {
        let join = self.handles.system.commit(change, deadline).await?;
        match join.status {
            JoinStatus::AwaitingApproval => Ok(pending_response(join, grant)),
            JoinStatus::Approved => self.admission(join.node),
        }
    }

    /// Returns the member that the joining node replaces, if any.
    fn member_to_replace(
        state: &AdmissionState,
        attempt: &AdmissionRequest,
        lost: Option<NodeId>,
    ) -> Result<Option<NodeId>, Error> {
        if lost.is_some() {
            return Ok(lost);
        }
        let Some(existing) = &state.same_name_member else { return Ok(None) };
        let statement: Option<MemberStatement> = trust::decode(&existing.statement).ok();
        let details = attempt.details();
        // The identity key in the request can be trusted, because the TLS handshake proved it.
        let same_slot = statement.is_some_and(|statement| statement.identity == details.identity);
        if same_slot || attempt.replaces() {
            return Ok(Some(existing.node));
        }
        Err(Error::AlreadyExists(
            format!(
                "use `--replace` to replace a member that has another slot: the node {}",
                model_types::NodeLabel::named(existing.node.0, &details.name)
            )
            .into(),
        ))
    }

    async fn handle_pending(
        &self,
        state: &AdmissionState,
        join: Join,
        attempt: &AdmissionRequest,
        deadline: Instant,
    ) -> Result<JoinResponse, Error> {
        let (AdmissionRequest::Vouched(GrantSignature { signature, .. }), Some(grant)) =
            (attempt, &state.grant)
        else {
            return Ok(pending_response(join, state.grant.clone()));
        };
        let node = join.node;
        if let Some(replaced) = self.replacements.replaced_by(node)? {
            self.replacements.check_replaceable(replaced).await?;
        }
        let statement = join.statement.to_bytes();
        let by = self
            .roster
            .pinned()
            .verify_grant(grant)
            .map_err(|error| Error::Invalid(format!("the grant: {error}").into()))?
            .key;
        let voucher = Voucher { grant: grant.clone(), signature: signature.clone() };
        let signatures = vec![Signature { by, bytes: trust::encode(&voucher) }];
        self.roster
            .pinned()
            .verify_member(node, &statement, &signatures)
            .map_err(|error| Error::Invalid(error.to_string().into()))?;
        self.handles.system.commit(AdmitGranted { node, statement, signatures }, deadline).await?;
        self.admission(node)
    }

    fn is_approved(&self, node: NodeId) -> Result<bool, Error> {
        let join = self.handles.local.read(|view| view::join(view, node))?;
        Ok(join.is_some_and(|join| join.status == JoinStatus::Approved))
    }

    /// Returns whether `node` is a current member that has already taken part in Raft. Being a
    /// voter or having imported a KEK is taken as evidence of that. Such a node must not rejoin
    /// under the same ID with an empty disk, because it would have forgotten its votes and the
    /// entries that it acknowledged.
    fn has_run(&self, node: NodeId) -> Result<bool, Error> {
        let votes = self.handles.replica.status().voters.iter().any(|half| half.contains(&node));
        let has_imported = |epoch: &KekEpoch| epoch.acknowledged.contains(&node);
        let present = |member: &Member| member.standing != MembershipState::Removed;
        self.handles.local.read(|view| {
            let present = view::member(view, node)?.as_ref().is_some_and(present);
            Ok(present && (votes || view::epochs(view)?.iter().any(has_imported)))
        })
    }

    fn admission(&self, node: NodeId) -> Result<JoinResponse, Error> {
        self.handles.local.read(|view| {
            let cluster = view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?;
            let members = view::present_members(view)?;
            if !members.iter().any(|member| member.node == node) {
                let node = view::node_label(view, node);
                return Ok(JoinResponse::Refused(format!("{node} was removed")));
            }
            Ok(JoinResponse::Admitted(Box::new(Admission {
                cluster: cluster.id,
                node,
                members,
                authority_pem: view::trusted_cluster_cas(view)?.concat(),
            })))
        })
    }
}

fn pending_response(join: Join, grant: Option<AdmissionGrant>) -> JoinResponse {
    let statement = join.statement;
    match grant {
        Some(grant) => JoinResponse::Grantable { statement, grant },
        None => JoinResponse::Pending { statement },
    }
}

/// Validates a node name or zone, which operators read when they approve a join. The node
/// configuration enforces the same rule.
fn check_name(field: &str, name: &str) -> Result<(), Error> {
    NodeName::new(name)
        .map(drop)
        .map_err(|reason| Error::Invalid(format!("a node's {field} {reason}").into()))
}
