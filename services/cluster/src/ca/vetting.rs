//! On the leader: which of the names that a member asks for it gets. Callers who trust the CA take
//! whoever has a name for the owner of it.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use model::{BeginCertificateNames, CertificateNames, Member, SAFEGUARDS_FORMAT, view};
use model_types::NodeId;
use model_types::host::canonical;
use pipeline::Error;
use tokio::time::{Instant, sleep, timeout};
use transport::BoxFuture;

use super::names::{self, is_allowed, is_host_of, wanted};
use crate::handles::Handles;
use crate::installation::Unattended;
use crate::messenger::PATIENCE;
use crate::roster::Roster;
use crate::whereabouts::Whereabouts;

const LOOK: Duration = Duration::from_secs(1);

/// Asks as a caller would.
pub trait ApiProbe: Debug + Send + Sync {
    /// The node that answers callers there, by its own word.
    fn node_at<'a>(&'a self, host: &'a str, port: u16) -> BoxFuture<'a, Option<NodeId>>;
}

/// What a node knows about names, apart from the state.
#[derive(Clone, Debug)]
pub struct Naming {
    /// Further names that callers use for this node: those of load balancers and services.
    pub configured: Vec<String>,
    pub probe: Arc<dyn ApiProbe>,
}

#[derive(Clone, Debug)]
pub(crate) struct Vetting {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) unattended: Unattended,
    pub(crate) whereabouts: Whereabouts,
    pub(crate) naming: Naming,
}

impl Vetting {
    pub(super) async fn names_for(
        &self,
        node: NodeId,
        asked: &[String],
    ) -> Result<Vec<String>, Error> {
        let members = self.handles.local.read(|view| view::present_members(view))?;
        let member = members.iter().find(|member| member.node == node);
        let member = member.ok_or_else(|| Error::NotFound(format!("node {node}").into()))?;
        let mut names = wanted(&member.name, &member.api_address, asked);
        let Some(allowed) = self.begun().await? else {
            let has = |other: &Member, name: &str| {
                other.node != node && other.name.eq_ignore_ascii_case(name)
            };
            names.retain(|name| !members.iter().any(|other| has(other, name)));
            return Ok(names);
        };
        let mut given = Vec::new();
        for name in names {
            if is_allowed(&name, member, &allowed) || self.is_reached_at(&name, member).await? {
                given.push(name);
            }
        }
        Ok(given)
    }

    /// A member says itself where it is, so its host counts once it was found there.
    async fn is_reached_at(&self, host: &str, member: &Member) -> Result<bool, Error> {
        let Member { node, api_address, peer_address, .. } = member;
        if !is_host_of(host, api_address) {
            return Ok(false);
        }
        // The leader has the key of the CA in any case.
        if *node == self.handles.local.node_id() {
            return Ok(true);
        }
        if is_host_of(host, peer_address) {
            // Its name may be new to the DNS. Without its host it would be ready, and refused by callers.
            let not_yet = || {
                Error::WrongState(format!("node {node} is not reached at {peer_address}").into())
            };
            return self
                .whereabouts
                .reaches(*node, peer_address)
                .await
                .then_some(true)
                .ok_or_else(not_yet);
        }
        let found = timeout(LOOK, self.naming.probe.node_at(host, names::port(api_address))).await;
        Ok(found == Ok(Some(*node)))
    }

    /// Returns when the state has names.
    pub(crate) async fn begin(self) {
        while !matches!(self.begun().await, Ok(Some(_))) {
            sleep(LOOK).await;
        }
    }

    /// The names in the state, which a leader writes down if they are missing. `None` before format 4.
    pub(crate) async fn begun(&self) -> Result<Option<CertificateNames>, Error> {
        let replica = &self.handles.replica;
        let format = self.handles.local.state_format()?;
        let written = replica.read(|view| view::certificate_names(view))?;
        if written.is_some() || format < SAFEGUARDS_FORMAT {
            return Ok(written);
        }
        let signed =
            self.unattended.installation().map(|it| it.signed_names(&self.roster.pinned()));
        let given = match signed {
            Some(Ok(Some(signed))) => signed,
            // Files of other operators found nothing, and say nothing about a cluster that exists.
            Some(Ok(None) | Err(_)) | None => {
                self.naming.configured.iter().filter_map(|name| canonical(name).ok()).collect()
            }
        };
        let first = names::first(&given, &replica.read(|view| view::present_members(view))?);
        self.handles.system.commit(BeginCertificateNames(first), Instant::now() + PATIENCE).await?;
        Ok(replica.read(|view| view::certificate_names(view))?)
    }
}
