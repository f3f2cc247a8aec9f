//! Automatic admission of members, based on the auto-bootstrap join token and grant in the
//! replicated state.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crypto::shared_secret::UNTIL_REVOKED_MS;
use model::{Member, Reject, RevokeJoinToken, Standing, view};
use model_types::{Lineage, Time, TokenId};
use pipeline::Error;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use transport::Peers;
use trust::{GrantStatement, Statement};

use super::config::{Installation, installation_token};
use crate::handles::Handles;
use crate::membership::roster::Roster;

/// The timeout for connecting to a joining node at its configured address.
const DIAL: Duration = Duration::from_secs(3);

/// Decides which nodes may join without an operator's approval.
#[derive(Clone, Debug)]
pub struct Unattended {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
    installation: Arc<OnceLock<Arc<Installation>>>,
}

/// The status of the auto-bootstrap join token and admission grant.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct InstallationStatus {
    /// Whether the operator key can still be derived from the shared secret, because no operator
    /// has taken over yet.
    pub operator_made: bool,
    /// The active admission grant, or `None` if automatic admission has ended.
    pub grant: Option<Granted>,
    /// Whether the bootstrap token is still unused.
    pub first_token_waits: bool,
}

/// The expiry and use count of an admission grant.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Granted {
    /// When the grant expires. `None` means that it is valid until revoked.
    pub expires_at: Option<Time>,
    pub uses: u32,
}

impl Unattended {
    pub(crate) fn new(handles: Handles, peers: Peers, roster: Arc<Roster>) -> Self {
        Self { handles, peers, roster, installation: Arc::default() }
    }

    /// Sets the auto-bootstrap configuration. Called once at startup, if the node has one.
    pub fn belongs_to(&self, installation: Arc<Installation>) {
        let _ = self.installation.set(installation);
    }

    pub(crate) fn installation(&self) -> Option<&Installation> {
        self.installation.get().map(|installation| &**installation)
    }

    /// Returns the ID of the auto-bootstrap join token, which may not exist.
    pub(crate) fn token(&self) -> TokenId {
        installation_token(self.handles.local.lineage())
    }

    /// Returns the names of the expected members, or `None` if auto-bootstrap is not configured.
    pub(crate) fn expected_names(&self) -> Option<Vec<String>> {
        self.installation().map(|installation| installation.expected().into_keys().collect())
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
        let of_it = |member: &&Member| {
            trust::decode::<Statement>(&member.statement)
                .is_ok_and(|statement| statement.identity == identity)
        };
        // A node that rejoins with the same HSM reuses its identity key, so several member records
        // may match.
        let mut standings = members.iter().filter(of_it).map(|member| member.standing).peekable();
        Ok(standings.peek().is_some() && standings.all(|standing| standing == Standing::Removed))
    }

    /// Returns the digest of the operator keys embedded in the auto-bootstrap join token, or `None`
    /// if automatic admission is off.
    pub(crate) fn admits(&self) -> Result<Option<[u8; 32]>, Error> {
        let Some(installation) = self.installation() else { return Ok(None) };
        let id = self.token();
        let pinned = self.roster.pinned();
        self.handles.local.read(|view| {
            let now = self.handles.local.now().max(view::now(view)?);
            let token = view::join_token(view, id)?.filter(|token| token.expires_at > now);
            let Some((token, grant)) = token.zip(view::grant(view, id)?) else { return Ok(None) };
            // The grant no longer verifies if the operators changed and have not signed a new one.
            if pinned.verify_grant(&grant).is_err() {
                return Ok(None);
            }
            let digest = pinned.operators.digest();
            let links = view::operators_links(view)?;
            let before = links.iter().filter_map(|link| {
                let statement: Option<trust::OperatorsStatement> =
                    trust::decode(&link.statement).ok();
                statement.map(|statement| statement.before.digest())
            });
            let named = |digest: &[u8; 32]| {
                let shown = installation.shown(pinned.lineage, digest);
                crypto::digest::equal(&crypto::sha256(shown.as_bytes()), &token.digest)
            };
            Ok(std::iter::once(digest).chain(before).find(named))
        })
    }

    /// Checks that the joining node is reachable at the address configured for `name`. `identity`
    /// is the key that it proved in the TLS handshake.
    pub(crate) async fn expects(&self, name: &str, identity: &[u8]) -> Result<(), Error> {
        let installation = self.installation().ok_or_else(|| {
            Error::Internal("the leader has no [bootstrap] in its configuration".into())
        })?;
        let expected = installation.expected();
        let address = expected.get(name).ok_or_else(|| {
            Error::Internal(format!("{name} is not among those that the leader expects"))
        })?;
        let deadline = Instant::now() + DIAL;
        match self.peers.introduce(address, deadline).await {
            Ok(server) if server.server_spki == identity => Ok(()),
            Ok(_) => Err(Error::Internal(format!("a node other than {name} answers at {address}"))),
            Err(error) => Err(Error::Internal(format!("{name} does not answer: {error}"))),
        }
    }

    /// Returns the auto-bootstrap status, or `None` if the cluster has never admitted nodes
    /// automatically.
    pub(crate) fn status(&self) -> Result<Option<InstallationStatus>, Error> {
        let id = self.token();
        let pinned = self.roster.pinned();
        let made = self
            .installation()
            .is_some_and(|installation| installation.made(pinned.lineage, &pinned.operators));
        let admits = self.admits()?.is_some();
        self.handles.local.read(|view| {
            let founding = view::founding(view)?;
            let token = view::join_token(view, id)?.filter(|_| admits);
            if founding.is_none() && token.is_none() {
                return Ok(None);
            }
            let signed = view::grant(view, id)?
                .and_then(|grant| trust::decode::<GrantStatement>(&grant.statement).ok());
            let grant = token.zip(signed).map(|(token, signed)| Granted {
                expires_at: Some(signed.expires_at).filter(|at| at.0 < UNTIL_REVOKED_MS),
                uses: signed.uses.saturating_sub(token.uses_left),
            });
            Ok(Some(InstallationStatus {
                operator_made: made,
                grant,
                first_token_waits: founding.is_some_and(|founding| !founding.used),
            }))
        })
    }

    /// Ends automatic admission by revoking the auto-bootstrap join token. Returns whether the
    /// token existed.
    pub(crate) async fn end_grant(&self, until: Instant) -> Result<bool, Error> {
        let id = self.token();
        if self.handles.local.read(|view| view::join_token(view, id))?.is_none() {
            return Ok(false);
        }
        match self.handles.system.propose(RevokeJoinToken { id }, until).await? {
            Ok(()) => Ok(true),
            Err(Reject::NotFound(_)) => Ok(false),
            Err(reject) => Err(reject.into()),
        }
    }
}
