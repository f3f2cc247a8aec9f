//! A node as the edge stands on it, and what it does itself, whoever leads.

use std::time::Duration;

use cluster_service::{Backup, Health};
use model_types::{Action, Namespace, NodeId, Span, TokenId};
use pipeline::{About, Consent, Credential, Error, Invocation, Place, Seams};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::edge::Edge;
use crate::node::{Answering, Ask, CatchUp, Kind, Node, Record, Serving};
use crate::refusal::Refusal;
use crate::request::Request;
use crate::services::Services;
use crate::{asks, forwarded};

/// For what a node is asked on its admin socket.
const LOCAL: Duration = Duration::from_secs(10);

/// The signatures of the operators stand in the place of a credential. No door asks it.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecoverAccess {
    consent: Consent,
    ttl: Span,
}

impl Ask<Services> for RecoverAccess {
    const ACTION: Action = Action::RecoverAccess;
    const KIND: Kind = Kind::Once;
    type Answer = (TokenId, Zeroizing<String>);

    fn serve<'a>(
        &'a self,
        node: &'a Services,
        invocation: &'a Invocation,
    ) -> Serving<'a, Self::Answer> {
        Box::pin(node.access.recover(invocation, &self.consent, self.ttl))
    }
}

impl Node for Services {
    fn id(&self) -> NodeId {
        self.lane.node_id()
    }

    fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.lane.watch_leader()
    }

    fn api_address(&self, node: NodeId) -> Option<String> {
        self.lane.api_address(node)
    }

    fn seams(&self) -> &Seams {
        self.lane.seams()
    }

    fn knows(&self, credential: &Credential) -> bool {
        self.lane.knows(credential)
    }

    fn state_format(&self) -> Result<u16, Error> {
        self.lane.state_format()
    }

    fn is_audited(&self) -> bool {
        self.lane.is_audited()
    }

    fn record<'a>(&'a self, record: &'a Record, invocation: &'a Invocation) -> Serving<'a, u64> {
        let Record { action, about, ending } = record;
        let invocation = Invocation { action: *action, about: about.clone(), ..invocation.clone() };
        Box::pin(async move {
            let record =
                || self.lane.record(&invocation, asks::kind(*action).nature(*action), ending);
            match record().await {
                Err(Error::Unauthenticated) if self.look_for_key(&invocation).await => {
                    record().await
                }
                recorded => recorded,
            }
        })
    }

    fn knows_from(&self, credential: &Credential, source: Option<std::net::IpAddr>) -> bool {
        self.lane.knows_from(credential, source)
    }

    fn barrier(&self) -> Serving<'_, u64> {
        Box::pin(self.lane.barrier())
    }

    fn applied(&self, index: u64, until: Instant) -> Serving<'_, ()> {
        Box::pin(async move { Ok(self.lane.replica().applied(index, until).await.map(drop)?) })
    }

    fn count_stranger(&self, source: Option<std::net::IpAddr>) {
        self.lane.counts().stranger(source);
    }

    fn was_removed(&self) -> bool {
        self.cluster.condition.outside().is_some()
    }

    fn led_ago(&self) -> Option<Duration> {
        self.lane.replica().led_ago()
    }

    fn serve<'a>(&'a self, body: &'a [u8], invocation: Invocation) -> Answering<'a> {
        if invocation.action == Action::Record {
            Box::pin(forwarded::serve::<_, Record>(self, body, invocation))
        } else if invocation.action == Action::CatchUp {
            Box::pin(forwarded::serve::<_, CatchUp>(self, body, invocation))
        } else if invocation.action == Action::RecoverAccess {
            Box::pin(forwarded::serve::<_, RecoverAccess>(self, body, invocation))
        } else {
            asks::serve(self, body, invocation)
        }
    }
}

impl Edge<Services> {
    pub fn health(&self) -> Health {
        self.node().cluster.condition.health()
    }

    /// Whether requests should be sent here.
    pub fn is_ready(&self) -> bool {
        self.node().cluster.condition.is_ready()
    }

    /// Tells those who steer callers whether requests should be sent here.
    pub fn tell_ready(&self) -> bool {
        let ready = self.is_ready();
        self.node().cluster.condition.steering().tell(ready);
        ready
    }

    /// Tells those who replace nodes one after another whether they may go on past this one. They may
    /// steer callers by the same answer.
    pub fn tell_settled(&self) -> bool {
        let settled = self.node().cluster.condition.is_settled();
        self.node().cluster.condition.steering().tell(settled);
        settled
    }

    /// The public keys that are for everybody. A node that is cut off may not know of a revocation.
    pub fn published(
        &self,
        namespace: &Namespace,
    ) -> Result<Vec<key_service::PublicVersion>, Refusal> {
        if !self.may_answer_alone(Action::ShowJwks) {
            return Err(crate::search::NO_LEADER.into());
        }
        Ok(self.node().keys.published(namespace)?)
    }

    pub fn login_issuers(&self) -> Result<wire::LoginIssuers, Refusal> {
        Ok(self.node().access.login_issuers()?)
    }

    pub fn wants_certificates(&self) -> bool {
        self.node().access.wants_certificates()
    }

    pub async fn next_recovery(&self) -> Result<access_service::Recovery, Refusal> {
        self.catch_up(Instant::now(), Instant::now() + LOCAL).await?;
        Ok(self.node().access.next_recovery()?)
    }

    pub async fn recover_access(
        &self,
        consent: Consent,
        ttl: Span,
    ) -> Result<(TokenId, Zeroizing<String>), Refusal> {
        let operation = self.node().seams().operation().map_err(Error::from)?;
        self.ask(
            &Request::of_node(operation, Instant::now() + LOCAL),
            &RecoverAccess { consent, ttl },
        )
        .await
    }

    /// The audit log on this node, once the leader has noted the read and this node has caught up with it.
    pub async fn audit(
        &self,
        request: &Request,
        action: Action,
        place: Place,
    ) -> Result<audit_service::Reader, Refusal> {
        let about = About::from(place);
        let index = self.record_served(request, action, about.clone()).await?;
        self.node().lane.replica().applied(index, request.deadline).await.map_err(Error::from)?;
        Ok(self
            .node()
            .ledger
            .reader(Invocation { about, ..request.invocation(action, self.node().id()) })?)
    }

    /// The state of this node, once it has caught up with the leader, as a stream.
    pub async fn backup(
        &self,
        request: &Request,
        recipients: &[String],
    ) -> Result<Backup, Refusal> {
        if self.node().is_audited() {
            self.record_served(request, Action::MakeBackup, About::default()).await?;
        }
        let backups = &self.node().cluster.backups;
        backups
            .stream(&request.invocation(Action::MakeBackup, self.node().id()), recipients)
            .await
            .map_err(Refusal::Failed)
    }
}
