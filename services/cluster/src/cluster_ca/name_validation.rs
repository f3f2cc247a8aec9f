//! The leader's validation of the host names in a member's certificate request. Clients that trust
//! the CA accept the certificate holder as the owner of those names.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use model::{BeginCertificateNames, CertificateNames, Member, view};
use model_types::NodeId;
use model_types::host::canonical;
use pipeline::Error;
use tokio::time::{Instant, timeout};
use transport::BoxFuture;

use super::names::{self, is_allowed, is_host_of, requested_names};
use crate::auto_bootstrap::AutoAdmission;
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::peer::client::LEADER_RPC_TIMEOUT;
use crate::peer::discovery::AddressDiscovery;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Connects to a node's public API as an ordinary client.
pub trait ApiProbe: Debug + Send + Sync {
    /// Returns the node ID that the API at `host:port` reports. The ID is not authenticated.
    fn node_at<'a>(&'a self, host: &'a str, port: u16) -> BoxFuture<'a, Option<NodeId>>;
}

/// Node-local inputs for choosing and validating certificate names.
#[derive(Clone, Debug)]
pub struct CertificateNaming {
    /// Additional names that clients use to reach this node, such as those of load balancers.
    pub configured: Vec<String>,
    pub probe: Arc<dyn ApiProbe>,
}

#[derive(Clone, Debug)]
pub(crate) struct NameValidator {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) auto_admission: AutoAdmission,
    pub(crate) discovery: AddressDiscovery,
    pub(crate) naming: CertificateNaming,
}

impl NameValidator {
    pub(super) async fn names_for(
        &self,
        node: NodeId,
        requested: &[String],
    ) -> Result<Vec<String>, Error> {
        let members = self.handles.local.read(|view| view::present_members(view))?;
        let member = members.iter().find(|member| member.node == node);
        let member = member.ok_or_else(|| Error::NotFound(format!("node {node}").into()))?;
        let names = requested_names(&member.name, &member.api_address, requested);
        let allowed = self.load_or_init_allowlist().await?;
        let mut granted = Vec::new();
        for name in names {
            if is_allowed(&name, member, &allowed) || self.is_reached_at(&name, member).await? {
                granted.push(name);
            }
        }
        Ok(granted)
    }

    /// Checks that the member is reachable at `host`. Members report their own addresses, so the
    /// claim needs verifying.
    async fn is_reached_at(&self, host: &str, member: &Member) -> Result<bool, Error> {
        let Member { node, api_address, peer_address, .. } = member;
        if !is_host_of(host, api_address) {
            return Ok(false);
        }
        // Skip the check for the leader's own certificate. The leader has access to the CA key and
        // could sign any name anyway.
        if *node == self.handles.local.node_id() {
            return Ok(true);
        }
        if is_host_of(host, peer_address) {
            // If the member is unreachable at this host name, fail so that it retries, since its
            // DNS record may be new. Issuing the certificate without the name would be worse: the
            // member would report ready, but clients would reject its certificate.
            let not_yet = || {
                let node = self.handles.local.node_label(*node);
                Error::WrongState(format!("{node} is not reached at {peer_address}").into())
            };
            return self
                .discovery
                .reaches(*node, peer_address)
                .await
                .then_some(true)
                .ok_or_else(not_yet);
        }
        let probed_node =
            timeout(CHECK_INTERVAL, self.naming.probe.node_at(host, names::port(api_address)))
                .await;
        Ok(probed_node == Ok(Some(*node)))
    }

    /// Waits until the replicated state contains the allowlist of certificate names.
    pub(crate) async fn wait_for_allowlist(self) {
        while self.load_or_init_allowlist().await.is_err() {
            pipeline::next_poll(CHECK_INTERVAL).await;
        }
    }

    /// Returns the list of host names that members' TLS certificates may contain. The leader
    /// creates the list if it is missing.
    pub(crate) async fn load_or_init_allowlist(&self) -> Result<CertificateNames, Error> {
        let replica = &self.handles.replica;
        if let Some(stored) = replica.read(|view| view::certificate_names(view))? {
            return Ok(stored);
        }
        let signed = self.auto_admission.config().map(|it| it.signed_names(&self.roster.pinned()));
        let granted = match signed {
            Some(Ok(Some(signed))) => signed,
            // There is no list of certificate host names with valid operator signatures, so use the
            // names from this node's configuration.
            Some(Ok(None) | Err(_)) | None => {
                self.naming.configured.iter().filter_map(|name| canonical(name).ok()).collect()
            }
        };
        let first =
            names::initial_names(&granted, &replica.read(|view| view::present_members(view))?);
        self.handles
            .system
            .commit(BeginCertificateNames(first), Instant::now() + LEADER_RPC_TIMEOUT)
            .await?;
        let stored = replica.read(|view| view::certificate_names(view))?;
        stored.ok_or_else(|| Error::Internal("the allowed certificate names are missing".into()))
    }
}
