//! Whom the cluster admits without a person: what its state says of the installation's join token and grant.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crypto::installation::UNTIL_REVOKED_MS;
use model::{Member, Reject, RevokeJoinToken, Standing, view};
use model_types::{Lineage, Time, TokenId};
use pipeline::Error;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use transport::Peers;
use trust::{GrantStatement, Statement};

use super::shared::{Installation, installation_token};
use crate::handles::Handles;
use crate::roster::Roster;

/// For one node to answer at the address that is configured for it.
const DIAL: Duration = Duration::from_secs(3);

#[derive(Clone, Debug)]
pub struct Unattended {
    handles: Handles,
    peers: Peers,
    roster: Arc<Roster>,
    installation: Arc<OnceLock<Arc<Installation>>>,
}

/// The installation's join token and grant, as the state has them.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct InstallationStatus {
    /// An operator's key that everybody can make who has the secret, until a person takes over.
    pub operator_made: bool,
    /// `None` where nobody is admitted any more without a person.
    pub grant: Option<Granted>,
    /// Nobody used the first token yet.
    pub first_token_waits: bool,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Granted {
    /// `None`: until it is revoked.
    pub expires_at: Option<Time>,
    pub uses: u32,
}

impl Unattended {
    pub(crate) fn new(handles: Handles, peers: Peers, roster: Arc<Roster>) -> Self {
        Self { handles, peers, roster, installation: Arc::default() }
    }

    /// Told once, at the start of a node that is configured for it.
    pub fn belongs_to(&self, installation: Arc<Installation>) {
        let _ = self.installation.set(installation);
    }

    pub(crate) fn installation(&self) -> Option<&Installation> {
        self.installation.get().map(|installation| &**installation)
    }

    /// The id of the installation's join token, whether there is one or not.
    pub(crate) fn token(&self) -> TokenId {
        installation_token(self.handles.local.lineage())
    }

    /// The names of the expected members, or none where no installation is configured.
    pub(crate) fn expected_names(&self) -> Option<Vec<String>> {
        self.installation().map(|installation| installation.expected().into_keys().collect())
    }

    pub(crate) fn lineage(&self) -> Lineage {
        self.handles.local.lineage()
    }

    /// The identity key that the other members know this node by.
    pub(crate) fn own_identity(&self) -> Option<Vec<u8>> {
        Some(self.roster.peer(self.handles.local.node_id())?.statement.identity)
    }

    /// Whether the node of this identity key was a member and is none any more.
    pub(crate) fn was_removed(&self, identity: &[u8]) -> Result<bool, Error> {
        let members = self.handles.local.read(|view| view::members(view))?;
        let of_it = |member: &&Member| {
            trust::decode::<Statement>(&member.statement)
                .is_ok_and(|statement| statement.identity == identity)
        };
        // One slot may have been several members, one after another.
        let mut standings = members.iter().filter(of_it).map(|member| member.standing).peekable();
        Ok(standings.peek().is_some() && standings.all(|standing| standing == Standing::Removed))
    }

    /// The digest of the operators that the installation's join token names, while it admits.
    pub(crate) fn admits(&self) -> Result<Option<[u8; 32]>, Error> {
        let Some(installation) = self.installation() else { return Ok(None) };
        let id = self.token();
        let pinned = self.roster.pinned();
        self.handles.local.read(|view| {
            let now = self.handles.local.now().max(view::now(view)?);
            let token = view::join_token(view, id)?.filter(|token| token.expires_at > now);
            let Some((token, grant)) = token.zip(view::grant(view, id)?) else { return Ok(None) };
            // Other operators took over, and signed nothing yet.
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

    /// Whoever joins under the installation's grant answers at the address that is configured for the
    /// name. The handshake of the request proved `identity`.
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
            Ok(_) => Err(Error::Internal(format!("another node than {name} answers at {address}"))),
            Err(error) => Err(Error::Internal(format!("{name} does not answer: {error}"))),
        }
    }

    /// What `status` shows; `None` where the cluster admits nobody by itself and never did.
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

    /// From here on nobody is admitted without a person.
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
