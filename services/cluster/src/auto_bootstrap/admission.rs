//! Admits the nodes listed in the configuration without manual approval. This relies on a join
//! token and an admission grant (the operators' signed advance approval), both stored in the
//! replicated state.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crypto::shared_secret::UNTIL_REVOKED_MS;
use model::{Member, MembershipState, Reject, RevokeJoinToken, view};
use model_types::{Lineage, Time, TokenId};
use pipeline::Error;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use transport::Peers;
use trust::{GrantStatement, MemberStatement, auto_join_token_id};

use super::config::AutoBootstrap;
use crate::handles::Handles;
use crate::membership::roster::Roster;

/// The timeout for connecting to a joining node at its configured address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Decides which nodes may join without an operator's approval.
#[derive(Clone, Debug)]
pub struct AutoAdmission {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
    config: Arc<OnceLock<Arc<AutoBootstrap>>>,
}

/// Whether an automatically bootstrapped cluster still admits nodes without manual approval, and
/// whether operators have taken control of it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct AutoBootstrapStatus {
    /// Whether the cluster still uses its initial operator key, which is derived from the nodes'
    /// shared bootstrap secret. False once operators have installed their own keys.
    pub operator_made: bool,
    /// The operators' advance approval under which nodes join automatically, or `None` if automatic
    /// admission has ended.
    pub grant: Option<GrantStatus>,
    /// Whether the bootstrap token is still unused.
    pub first_token_waits: bool,
}

/// The expiry and use count of an admission grant, the operators' advance approval for nodes to
/// join.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct GrantStatus {
    /// When the grant expires. `None` means that it is valid until revoked.
    pub expires_at: Option<Time>,
    pub uses: u32,
}

impl AutoAdmission {
    pub(crate) fn new(handles: Handles, peers: Peers, roster: Arc<Roster>) -> Self {
        Self { handles, peers, roster, config: Arc::default() }
    }

    /// Sets the auto-bootstrap configuration. Called once at startup, if the node has one.
    pub fn configure(&self, auto_bootstrap: Arc<AutoBootstrap>) {
        let _ = self.config.set(auto_bootstrap);
    }

    pub(crate) fn config(&self) -> Option<&AutoBootstrap> {
        self.config.get().map(|auto_bootstrap| &**auto_bootstrap)
    }

    /// Returns the ID of the join token that nodes use to join automatically. The ID is computed,
    /// so no such token need exist in the replicated state.
    pub(crate) fn token(&self) -> TokenId {
        auto_join_token_id(self.handles.local.lineage())
    }

    /// Returns the names of the expected members, or `None` if auto-bootstrap is not configured.
    pub(crate) fn expected_names(&self) -> Option<Vec<String>> {
        self.config().map(|auto_bootstrap| auto_bootstrap.expected().into_keys().collect())
    }

    pub(crate) fn lineage(&self) -> Lineage {
        self.handles.local.lineage()
    }

    /// Returns this node's public identity key from its member record.
    pub(crate) fn own_identity(&self) -> Option<Vec<u8>> {
        Some(self.roster.peer(self.handles.local.node_id())?.statement.identity)
    }

    /// Returns whether this identity key belongs only to removed members.
    pub(crate) fn was_removed(&self, identity: &[u8]) -> Result<bool, Error> {
        let members = self.handles.local.read(|view| view::members(view))?;
        let has_identity = |member: &&Member| {
            trust::decode::<MemberStatement>(&member.statement)
                .is_ok_and(|statement| statement.identity == identity)
        };
        // A node that rejoins with the same HSM reuses its identity key, so several member records
        // may match.
        let mut standings =
            members.iter().filter(has_identity).map(|member| member.standing).peekable();
        Ok(standings.peek().is_some()
            && standings.all(|standing| standing == MembershipState::Removed))
    }

    /// Returns the digest of the operator keys embedded in the auto-bootstrap join token, or `None`
    /// if automatic admission is off.
    pub(crate) fn active_operators_digest(&self) -> Result<Option<[u8; 32]>, Error> {
        let Some(auto_bootstrap) = self.config() else { return Ok(None) };
        let id = self.token();
        let pinned = self.roster.pinned();
        self.handles.local.read(|view| {
            let now = self.handles.local.now().max(view::now(view)?);
            let token = view::join_token(view, id)?.filter(|token| token.expires_at > now);
            let Some((token, grant)) = token.zip(view::grant(view, id)?) else { return Ok(None) };
            // Automatic admission needs a grant signed by the operators. Verification fails if the
            // operator keys were replaced and the new operators have not signed a new grant.
            if pinned.verify_grant(&grant).is_err() {
                return Ok(None);
            }
            let digest = pinned.operators.digest();
            let links = view::operators_links(view)?;
            let earlier_digests = links.iter().filter_map(|link| {
                let statement: Option<trust::OperatorsStatement> =
                    trust::decode(&link.statement).ok();
                statement.map(|statement| statement.before.digest())
            });
            let matches_token = |digest: &[u8; 32]| {
                let presented = auto_bootstrap.presented_token(pinned.lineage, digest);
                crypto::digest::equal(&crypto::sha256(presented.as_bytes()), &token.digest)
            };
            Ok(std::iter::once(digest).chain(earlier_digests).find(matches_token))
        })
    }

    /// Checks that the joining node is reachable at the address configured for `name`. `identity`
    /// is the key that it proved in the TLS handshake.
    pub(crate) async fn verify_expected_member(
        &self,
        name: &str,
        identity: &[u8],
    ) -> Result<(), Error> {
        let auto_bootstrap = self.config().ok_or_else(|| {
            Error::Internal("the leader has no [bootstrap] in its configuration".into())
        })?;
        let expected = auto_bootstrap.expected();
        let address = expected.get(name).ok_or_else(|| {
            Error::Internal(format!("{name} is not in the leader's `bootstrap.expect`"))
        })?;
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        match self.peers.connect_for_join(address, deadline).await {
            Ok(server) if server.server_spki == identity => Ok(()),
            Ok(_) => Err(Error::Internal(format!("a node other than {name} answers at {address}"))),
            Err(error) => Err(Error::Internal(format!("{name} does not answer: {error}"))),
        }
    }

    /// Returns the auto-bootstrap status, or `None` if the cluster has never admitted nodes
    /// automatically.
    pub(crate) fn status(&self) -> Result<Option<AutoBootstrapStatus>, Error> {
        let id = self.token();
        let pinned = self.roster.pinned();
        let is_derived = self.config().is_some_and(|auto_bootstrap| {
            auto_bootstrap.is_derived_operator(pinned.lineage, &pinned.operators)
        });
        let admits = self.active_operators_digest()?.is_some();
        self.handles.local.read(|view| {
            let bootstrap_record = view::bootstrap_record(view)?;
            let token = view::join_token(view, id)?.filter(|_| admits);
            if bootstrap_record.is_none() && token.is_none() {
                return Ok(None);
            }
            let signed = view::grant(view, id)?
                .and_then(|grant| trust::decode::<GrantStatement>(&grant.statement).ok());
            let grant = token.zip(signed).map(|(token, signed)| GrantStatus {
                expires_at: Some(signed.expires_at).filter(|at| at.0 < UNTIL_REVOKED_MS),
                uses: signed.uses.saturating_sub(token.uses_left),
            });
            Ok(Some(AutoBootstrapStatus {
                operator_made: is_derived,
                grant,
                first_token_waits: bootstrap_record
                    .is_some_and(|bootstrap_record| !bootstrap_record.used),
            }))
        })
    }

    /// Ends automatic admission by revoking the auto-bootstrap join token. Returns whether the
    /// token existed.
    pub(crate) async fn revoke_grant(&self, deadline: Instant) -> Result<bool, Error> {
        let id = self.token();
        if self.handles.local.read(|view| view::join_token(view, id))?.is_none() {
            return Ok(false);
        }
        match self.handles.system.propose(RevokeJoinToken { id }, deadline).await? {
            Ok(()) => Ok(true),
            Err(Reject::NotFound(_)) => Ok(false),
            Err(reject) => Err(reject.into()),
        }
    }
}
