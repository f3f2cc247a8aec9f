//! The leader's side of a join: checks the join token, challenges the node's HSM, and decides which
//! member it replaces.
//!
//! A node that proves an existing member's identity key has kept its HSM but lost its volume, and
//! may replace that member. A node with a different HSM must use `strongroom join --replace`.

use std::sync::Arc;
use std::time::Duration;

use model::{
    AdmitGranted, Application, ApplyToJoin, ENROLMENT_FORMAT, Join, JoinStatus, KekEpoch, Member,
    Reject, RequestJoin, Standing, view,
};
use model_types::{NodeId, NodeName};
use pipeline::{Error, SystemChange};
use tokio::time::Instant;
use trust::{AdmissionGrant, Signature, Statement, Voucher};

use super::challenge::{Asker, Challenges};
use super::parsed_token::Ticket;
use super::replacement::Places;
use crate::auto_bootstrap::Unattended;
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::protocol::{Admission, Apply, Ask, JoinAnswer, JoinRequest, Proof, Vouched};

const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct Admissions {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) unattended: Unattended,
    pub(crate) challenges: Challenges,
    pub(crate) places: Places,
}

enum Asked {
    /// The join request used before state format 3, which has no HSM challenge.
    Plainly(Ask),
    New(Apply),
    Proved(Proof),
    Vouched(Vouched),
}

impl Asked {
    fn ask(&self) -> &Ask {
        match self {
            Self::Plainly(ask) => ask,
            Self::New(apply) => &apply.ask,
            Self::Proved(proof) => &proof.apply.ask,
            Self::Vouched(vouched) => &vouched.apply.ask,
        }
    }

    fn replaces(&self) -> bool {
        match self {
            Self::Plainly(_) => false,
            Self::New(apply) => apply.replace,
            Self::Proved(proof) => proof.apply.replace,
            Self::Vouched(vouched) => vouched.apply.replace,
        }
    }
}

/// The parts of the replicated state that are relevant to a join request.
struct Known {
    format: u16,
    /// The most recent join request with the same node keys and join token.
    join: Option<Join>,
    /// Whether the join token exists and its secret matches.
    allowed: bool,
    /// Whether the join token is authentic, unexpired, not used up, and valid for this name and
    /// zone.
    usable: bool,
    /// The existing member with the same name as the joining node.
    namesake: Option<Member>,
    grant: Option<AdmissionGrant>,
}

impl Admissions {
    pub(crate) async fn answer(&self, spki: &[u8], request: JoinRequest) -> JoinAnswer {
        let asked = match request {
            JoinRequest::Ask(ask) => Asked::Plainly(*ask),
            JoinRequest::Apply(apply) => Asked::New(*apply),
            JoinRequest::Prove(proof) => Asked::Proved(*proof),
            JoinRequest::Vouch(vouched) => Asked::Vouched(*vouched),
            JoinRequest::Who
            | JoinRequest::Introduce(_)
            | JoinRequest::Format
            | JoinRequest::Operators
            | JoinRequest::Follow(_)
            | JoinRequest::Greet(_)
            | JoinRequest::Delegate(_)
            | JoinRequest::Process => {
                return JoinAnswer::Refused("only join requests can be relayed".into());
            }
        };
        // The TLS handshake proved possession of `spki` only, so reject a request for any other
        // identity key.
        if asked.ask().identity != spki {
            let why = "the identity key must match the key of the connection";
            return JoinAnswer::Refused(why.into());
        }
        match self.consider(&asked).await {
            Ok(answer) => answer,
            Err(
                error @ (Error::Forbidden
                | Error::AlreadyExists(_)
                | Error::Invalid(_)
                | Error::WrongState(_)
                | Error::Cryptographic
                | Error::NotFound(_)),
            ) => JoinAnswer::Refused(if error == Error::Forbidden {
                Reject::JoinRefused.to_string()
            } else {
                error.to_string()
            }),
            Err(error) => JoinAnswer::Unavailable(error.to_string()),
        }
    }

    async fn consider(&self, asked: &Asked) -> Result<JoinAnswer, Error> {
        let ask = asked.ask();
        let ticket = Ticket::parse(&ask.token).ok_or(Error::Forbidden)?;
        let digest = crypto::sha256(ask.token.as_bytes());
        let until = Instant::now() + PATIENCE;
        self.handles.replica.barrier(until).await?;
        let known = self.known(&ticket, &digest, ask)?;
        // With the auto-bootstrap token, the node must be reachable at the address configured for
        // its name.
        let unattended = ticket.id == self.unattended.token();
        if unattended && known.allowed {
            self.unattended.expects(&ask.name, &ask.identity).await?;
        }
        let mut lost = None;
        if let Some(join) = &known.join {
            match join.status {
                JoinStatus::AwaitingApproval => {
                    return self.awaiting(&known, join.clone(), asked, until).await;
                }
                JoinStatus::Approved if self.has_run(join.node)? => lost = Some(join.node),
                JoinStatus::Approved => return self.admission(join.node),
            }
        }
        // A caller without a valid join token must not cause any write to the Raft log.
        if !known.allowed {
            return Err(Error::Forbidden);
        }
        check_name("name", &ask.name)?;
        if let Some(zone) = &ask.zone {
            check_name("zone", zone)?;
        }
        if known.format < ENROLMENT_FORMAT {
            return self.ask_plainly(&ticket, digest, ask, lost, until).await;
        }
        if !known.usable {
            return Err(Error::Forbidden);
        }
        let replaces = Self::place(&known, asked, lost)?;
        if let Some(replaced) = replaces {
            self.places.may_go(replaced).await?;
        }
        let asker = Asker {
            lineage: self.handles.local.lineage(),
            name: &ask.name,
            enrolment: &ask.enrolment,
            identity: &ask.identity,
        };
        let Asked::Proved(Proof { challenge, sealed, .. }) = asked else {
            if matches!(asked, Asked::Plainly(_)) {
                let why =
                    "the node must answer the HSM challenge that format 3 requires: upgrade it";
                return Err(Error::Invalid(why.into()));
            }
            return Ok(JoinAnswer::Challenge(Box::new(self.challenges.make(&asker).await?)));
        };
        if !self.challenges.is_answered(*challenge, &asker, sealed.clone()).await? {
            tracing::warn!(name = %ask.name, "a joiner's slot did not answer the challenge");
            let why = "its slot does not unwrap what is wrapped to its enrolment key: the challenge \
                       was not answered";
            return Err(Error::Invalid(why.into()));
        }
        let change = ApplyToJoin(Application {
            token: ticket.id,
            digest,
            name: ask.name.clone(),
            enrolment: ask.enrolment.clone(),
            identity: ask.identity.clone(),
            api_address: ask.api_address.clone(),
            peer_address: ask.peer_address.clone(),
            zone: ask.zone.clone(),
            replaces,
            proved_to: self.handles.local.node_id(),
        });
        self.asked(change, known.grant, until).await
    }

    fn known(&self, ticket: &Ticket, digest: &[u8; 32], ask: &Ask) -> Result<Known, Error> {
        self.handles.local.read(|view| {
            let cluster = view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?;
            let removed: Vec<NodeId> = view::members(view)?
                .into_iter()
                .filter(|member| member.standing == Standing::Removed)
                .map(|member| member.node)
                .collect();
            // One token may admit the same slot again, after its member was removed.
            let is_of = |join: &Join| {
                join.token == ticket.id
                    && !removed.contains(&join.node)
                    && join.statement.identity == ask.identity
                    && join.statement.enrolment == ask.enrolment
            };
            let token = view::join_token(view, ticket.id)?
                .filter(|token| crypto::digest::equal(&token.digest, digest));
            let now = view::now(view)?;
            let members = view::present_members(view)?;
            Ok(Known {
                format: cluster.format,
                join: view::joins(view)?.into_iter().rfind(is_of),
                usable: token
                    .as_ref()
                    .is_some_and(|token| token.lets_ask(&ask.name, ask.zone.as_deref(), now)),
                allowed: token.is_some(),
                namesake: members.into_iter().find(|member| member.name == ask.name),
                grant: view::grant(view, ticket.id)?,
            })
        })
    }

    /// Handles a join request as releases before state format 3 did, without an HSM challenge.
    async fn ask_plainly(
        &self,
        ticket: &Ticket,
        digest: [u8; 32],
        ask: &Ask,
        lost: Option<NodeId>,
        until: Instant,
    ) -> Result<JoinAnswer, Error> {
        if let Some(node) = lost {
            return Ok(JoinAnswer::Refused(format!(
                "node {node} ran before and lost its data directory: remove it, and join anew \
                 with another join token"
            )));
        }
        let change = RequestJoin {
            token: ticket.id,
            digest,
            name: ask.name.clone(),
            enrolment: ask.enrolment.clone(),
            identity: ask.identity.clone(),
            api_address: ask.api_address.clone(),
            peer_address: ask.peer_address.clone(),
            zone: ask.zone.clone(),
        };
        self.asked(change, None, until).await
    }

    /// Commits the join request and returns its resulting status.
    async fn asked<C>(
        &self,
        change: C,
        grant: Option<AdmissionGrant>,
        until: Instant,
    ) -> Result<JoinAnswer, Error>
    where
        C: SystemChange<Receipt = Join>,
    {
        let join = self.handles.system.commit(change, until).await?;
        match join.status {
            JoinStatus::AwaitingApproval => Ok(awaits(join, grant)),
            JoinStatus::Approved => self.admission(join.node),
        }
    }

    /// Returns the member that the joining node replaces, if any.
    fn place(known: &Known, asked: &Asked, lost: Option<NodeId>) -> Result<Option<NodeId>, Error> {
        if lost.is_some() {
            return Ok(lost);
        }
        let Some(namesake) = &known.namesake else { return Ok(None) };
        let statement: Option<Statement> = trust::decode(&namesake.statement).ok();
        let ask = asked.ask();
        // The identity key in the request can be trusted, because the TLS handshake proved it.
        let same_slot = statement.is_some_and(|statement| statement.identity == ask.identity);
        if same_slot || asked.replaces() {
            return Ok(Some(namesake.node));
        }
        Err(Error::AlreadyExists(
            format!(
                "use `--replace` to replace a member that has another slot: the node {} (member \
                 {})",
                ask.name, namesake.node
            )
            .into(),
        ))
    }

    async fn awaiting(
        &self,
        known: &Known,
        join: Join,
        asked: &Asked,
        until: Instant,
    ) -> Result<JoinAnswer, Error> {
        let (Asked::Vouched(Vouched { signature, .. }), Some(grant)) = (asked, &known.grant) else {
            return Ok(awaits(join, known.grant.clone()));
        };
        let node = join.node;
        if let Some(replaced) = self.places.replaced_by(node)? {
            self.places.may_go(replaced).await?;
        }
        let statement = join.statement.to_bytes();
        let by = self
            .roster
            .pinned()
            .verify_grant(grant)
            .map_err(|refused| Error::Invalid(format!("the grant: {refused}").into()))?
            .key;
        let voucher = Voucher { grant: grant.clone(), signature: signature.clone() };
        let signatures = vec![Signature { by, bytes: trust::encode(&voucher) }];
        self.roster
            .pinned()
            .verify_member(node, &statement, &signatures)
            .map_err(|refused| Error::Invalid(refused.to_string().into()))?;
        self.handles.system.commit(AdmitGranted { node, statement, signatures }, until).await?;
        self.admission(node)
    }

    /// Returns whether the member has run before, as a voter or by importing a KEK. It may then
    /// have voted or acknowledged entries, so it must not return under the same ID with an empty
    /// log.
    fn has_run(&self, node: NodeId) -> Result<bool, Error> {
        let votes = self.handles.replica.status().voters.iter().any(|half| half.contains(&node));
        let took = |epoch: &KekEpoch| epoch.acknowledged.contains(&node);
        let present = |member: &Member| member.standing != Standing::Removed;
        self.handles.local.read(|view| {
            let present = view::member(view, node)?.as_ref().is_some_and(present);
            Ok(present && (votes || view::epochs(view)?.iter().any(took)))
        })
    }

    fn admission(&self, node: NodeId) -> Result<JoinAnswer, Error> {
        self.handles.local.read(|view| {
            let cluster = view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?;
            let members = view::present_members(view)?;
            if !members.iter().any(|member| member.node == node) {
                return Ok(JoinAnswer::Refused(format!("node {node} was removed")));
            }
            Ok(JoinAnswer::Admitted(Box::new(Admission {
                cluster: cluster.id,
                node,
                members,
                authority_pem: view::trusted_authorities(view)?.concat(),
            })))
        })
    }
}

fn awaits(join: Join, grant: Option<AdmissionGrant>) -> JoinAnswer {
    let statement = join.statement;
    match grant {
        Some(grant) => JoinAnswer::Grantable { statement, grant },
        None => JoinAnswer::Pending { statement },
    }
}

/// Validates a node name or zone, which operators read when they approve a join. The node
/// configuration enforces the same rule.
fn check_name(what: &str, name: &str) -> Result<(), Error> {
    NodeName::new(name)
        .map(drop)
        .map_err(|why| Error::Invalid(format!("a node's {what} {why}").into()))
}
