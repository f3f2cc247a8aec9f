//! A node as the edge stands on it, and what it does itself, whoever leads.

use std::time::Duration;

use cluster::{Backup, Health};
use decision::{Credential, Error, Invocation, Seams};
use terms::{Action, NodeId};
use tokio::sync::watch;

use crate::asks;
use crate::edge::Edge;
use crate::node::{Answering, Node, Record, Serving};
use crate::refusal::Refusal;
use crate::request::Request;
use crate::services::Services;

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

    fn is_audited(&self) -> bool {
        self.lane.is_audited()
    }

    fn record<'a>(&'a self, record: &'a Record, invocation: &'a Invocation) -> Serving<'a, u64> {
        let (action, key) = (record.action, record.key.as_ref());
        let invocation = Invocation { action, ..invocation.clone() };
        Box::pin(async move {
            self.lane
                .record(&invocation, asks::kind(action).nature(action), key, &record.ending)
                .await
        })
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

    fn serve<'a>(
        &'a self,
        action: Action,
        body: &'a [u8],
        invocation: &'a Invocation,
    ) -> Answering<'a> {
        if action == Action::Record {
            return Box::pin(crate::forwarded::serve::<_, Record>(self, body, invocation));
        }
        asks::serve(self, action, body, invocation)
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
    pub fn published(&self) -> Result<Vec<custody::PublicVersion>, Refusal> {
        if !self.may_answer_alone(Action::ShowJwks) {
            return Err(crate::search::NO_LEADER.into());
        }
        Ok(self.node().keys.published()?)
    }

    /// The audit log on this node, once the leader has noted the read and this node has caught up with it.
    pub async fn audit(
        &self,
        request: &Request,
        action: Action,
    ) -> Result<ledger::Reader, Refusal> {
        let index = self.record_served(request, action).await?;
        self.node().lane.replica().applied(index, request.deadline).await.map_err(Error::from)?;
        Ok(self.node().ledger.reader(request.invocation(action, self.node().id()))?)
    }

    /// The state of this node, once it has caught up with the leader, as a stream.
    pub async fn backup(
        &self,
        request: &Request,
        recipients: &[String],
    ) -> Result<Backup, Refusal> {
        if self.node().is_audited() {
            self.record_served(request, Action::MakeBackup).await?;
        }
        let backups = &self.node().cluster.backups;
        backups
            .stream(&request.invocation(Action::MakeBackup, self.node().id()), recipients)
            .await
            .map_err(Refusal::Failed)
    }
}
