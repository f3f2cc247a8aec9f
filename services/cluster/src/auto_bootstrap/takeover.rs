//! Hands an auto-bootstrapped cluster over to its operators: issues the first API token, and
//! replaces the operator key derived from the shared secret with their own keys.

use std::sync::Arc;
use std::time::Duration;

use crypto::sign::{GRANT, OPERATORS};
use model::{ClaimFirstToken, ReplaceFirstToken, RotateOperators, view};
use model_types::{Action, ClusterId, Lineage, NodeId};
use pipeline::{Error, MintedToken, mint};
use tokio::time::Instant;
use trust::{
    AdmissionGrant, KitStatement, MemberStatement, Operators, OperatorsLink, OperatorsStatement,
    Signature, TrustRoot,
};
use zeroize::Zeroizing;

use super::admission::AutoAdmission;
use super::config::AutoBootstrap;
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::peer::client::{LeaderLocation, PeerClient};
use crate::protocol::{ConditionRpc, PeerRpc, TakeoverRpc};
use crate::status::poller::BROADCAST_TIMEOUT;

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_LIMIT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Lets operators take control of an auto-bootstrapped cluster.
#[derive(Clone, Debug)]
pub struct OperatorTakeover {
    handles: Handles,
    roster: Arc<Roster>,
    peer_client: PeerClient,
    auto_admission: AutoAdmission,
}

/// The operator and admission status of an auto-bootstrapped cluster.
#[derive(Clone, Debug)]
pub struct TakeoverStatus {
    /// Whether the cluster still uses its initial operator key, which is derived from the nodes'
    /// shared bootstrap secret.
    pub has_derived_operator: bool,
    pub operators: Operators,
    /// Whether expected members are admitted automatically.
    pub admits: bool,
    /// The other expected members that are not yet serving as voters.
    pub missing: Vec<String>,
}

/// The details that a client needs to connect to the cluster.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    pub node: NodeId,
    pub cluster: ClusterId,
    pub lineage: Lineage,
    /// The certificates to trust, in PEM.
    pub ca: String,
    /// The API addresses of the members, with this node first.
    pub addresses: Vec<String>,
}

/// The documents that operators sign to take control of an automatically bootstrapped cluster: one
/// installs their keys, and one lets nodes keep joining automatically. A field is `None` if that
/// document is not needed.
#[derive(Clone, Debug)]
pub struct TakeoverStatements {
    pub operators: Option<Vec<u8>>,
    pub grant: Option<Vec<u8>>,
}

/// The operators' concatenated 64-byte signatures over each statement in [`TakeoverStatements`].
#[derive(Clone, Debug, Default)]
pub struct TakeoverSignatures {
    pub operators: Vec<u8>,
    pub grant: Vec<u8>,
}

impl OperatorTakeover {
    pub(crate) fn new(
        handles: Handles,
        roster: Arc<Roster>,
        peer_client: PeerClient,
        auto_admission: AutoAdmission,
    ) -> Self {
        Self { handles, roster, peer_client, auto_admission }
    }

    /// Returns the takeover status, or `None` if the cluster was bootstrapped manually.
    pub async fn status(&self) -> Result<Option<TakeoverStatus>, Error> {
        self.peer_client.catch_up(Instant::now() + RETRY_LIMIT).await?;
        if self.handles.local.read(|view| view::bootstrap_record(view))?.is_none() {
            return Ok(None);
        }
        let operators = self.roster.pinned().operators.clone();
        let is_derived = |auto_bootstrap: &AutoBootstrap| {
            auto_bootstrap.is_derived_operator(self.handles.local.lineage(), &operators)
        };
        let members = self.handles.local.read(|view| view::present_members(view))?;
        let mut missing = self.auto_admission.expected_names().unwrap_or_default();
        let request = || PeerRpc::Condition(ConditionRpc::Settled);
        let settled = self.peer_client.broadcast_rpc(request, BROADCAST_TIMEOUT).await;
        let serves = |node| node == self.handles.local.node_id() || settled.contains(&(node, true));
        missing.retain(|name| {
            !members.iter().any(|member| member.name == *name && serves(member.node))
        });
        Ok(Some(TakeoverStatus {
            missing,
            has_derived_operator: self.auto_admission.config().is_some_and(is_derived),
            admits: self.auto_admission.active_operators_digest()?.is_some(),
            operators,
        }))
    }

    /// Issues a new bootstrap token with every role and invalidates the previous one. Fails once
    /// the bootstrap token has been used.
    pub async fn first_token(&self) -> Result<Zeroizing<String>, Error> {
        retry_without_leader(|| async {
            let MintedToken { id, text, digest } =
                mint(self.handles.local.environment(), "sr", "")?;
            self.send_to_leader(TakeoverRpc::FirstToken { id, digest }).await?;
            Ok(text)
        })
        .await
    }

    /// Returns the cluster's IDs, CA certificates and API addresses from the local state.
    pub fn connection_info(&self) -> Result<ConnectionInfo, Error> {
        self.handles.local.read(|view| {
            let cluster = view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?;
            let mut members = view::present_members(view)?;
            members.retain(|member| member.role.serves_clients());
            members.sort_by_key(|member| member.node != self.handles.local.node_id());
            Ok(ConnectionInfo {
                node: self.handles.local.node_id(),
                cluster: cluster.id,
                lineage: cluster.lineage,
                ca: view::trusted_cluster_cas(view)?.concat(),
                addresses: members.into_iter().map(|member| member.api_address).collect(),
            })
        })
    }

    /// Returns the documents that must be signed to make the keys in `after` the cluster's operator
    /// keys. With `renew`, they also re-enable the automatic admission of nodes.
    pub async fn prepare(
        &self,
        after: Operators,
        renew: bool,
    ) -> Result<TakeoverStatements, Error> {
        after.check().map_err(|error| Error::Invalid(error.to_string().into()))?;
        let manual_bootstrap_error =
            || Error::WrongState("this cluster was bootstrapped manually".into());
        let TakeoverStatus { has_derived_operator: derived_operator, operators, admits, .. } =
            self.status().await?.ok_or_else(manual_bootstrap_error)?;
        let auto_bootstrap = self.auto_admission.config().ok_or_else(manual_bootstrap_error)?;
        let changes = derived_operator && operators != after;
        if !changes && !after.keys.iter().all(|key| operators.keys.contains(key)) {
            let reason = "that operator key does not belong to any of this cluster's operators";
            return Err(Error::Invalid(reason.into()));
        }
        let statement = self.handles.local.read(|view| {
            let members = view::present_members(view)?.into_iter();
            let members = members.map(|member| {
                OperatorsStatement::endorsement_digest(
                    MemberStatement::ENDORSEMENT_LABEL,
                    &member.statement,
                )
            });
            let kits = view::kits(view)?.into_iter().map(|kit| {
                OperatorsStatement::endorsement_digest(
                    KitStatement::ENDORSEMENT_LABEL,
                    &kit.statement,
                )
            });
            let number = u32::try_from(view::operators_links(view)?.len()).unwrap_or(u32::MAX);
            Ok::<_, Error>(OperatorsStatement {
                lineage: self.handles.local.lineage(),
                number: number.saturating_add(1),
                before: operators,
                after,
                vouched: members.chain(kits).collect(),
            })
        })?;
        let signs_grant = renew || (changes && admits);
        if signs_grant {
            self.check_not_revoked(auto_bootstrap)?;
        }
        Ok(TakeoverStatements {
            operators: changes.then(|| statement.to_bytes()),
            grant: signs_grant
                .then(|| auto_bootstrap.statement(self.handles.local.lineage()).to_bytes()),
        })
    }

    /// Hands the cluster to its new operators by committing the documents from
    /// [`OperatorTakeover::prepare`] with their signatures.
    pub async fn take_over(
        &self,
        unsigned: TakeoverStatements,
        signed: &TakeoverSignatures,
    ) -> Result<(), Error> {
        let manual_bootstrap_error =
            || Error::WrongState("this cluster was bootstrapped manually".into());
        let auto_bootstrap = self.auto_admission.config().ok_or_else(manual_bootstrap_error)?;
        let mut operators = self.roster.pinned().operators.clone();
        let link = match unsigned.operators {
            None => None,
            Some(statement) => {
                let decoded: OperatorsStatement = trust::decode(&statement)
                    .map_err(|error| Error::Invalid(format!("the statement: {error}").into()))?;
                let derived_operator = auto_bootstrap.operator(self.handles.local.lineage());
                let derived_signature = Signature {
                    by: derived_operator.public().0,
                    bytes: derived_operator.sign(OPERATORS, &statement).to_vec(),
                };
                operators = decoded.after;
                let keys = &operators.keys;
                let mut signatures =
                    trust::identify_signers(keys, OPERATORS, &statement, &signed.operators);
                signatures.push(derived_signature);
                Some(OperatorsLink { statement, signatures })
            }
        };
        let grant = unsigned.grant.map(|statement| AdmissionGrant {
            signatures: trust::identify_signers(&operators.keys, GRANT, &statement, &signed.grant),
            statement,
        });
        let request = || TakeoverRpc::TakeOver { link: link.clone(), grant: grant.clone() };
        retry_without_leader(|| self.send_to_leader(request())).await
    }

    async fn send_to_leader(&self, rpc: TakeoverRpc) -> Result<(), Error> {
        match self.peer_client.leader()? {
            LeaderLocation::Local => self.handle(rpc).await,
            LeaderLocation::Remote(leader) => {
                self.peer_client.rpc(leader, &PeerRpc::TakeOver(rpc)).await
            }
        }
    }

    /// On the leader, handles a request that a member sends when operators take control of an
    /// automatically bootstrapped cluster.
    pub(crate) async fn handle(&self, rpc: TakeoverRpc) -> Result<(), Error> {
        match self.execute(rpc).await {
            // The commit's outcome is unknown, but these requests are safe to repeat. Report
            // `NotLeader`, the only error that makes the sender retry.
            Err(Error::OutcomeUnknown) => Err(Error::NotLeader { leader: None }),
            outcome => outcome,
        }
    }

    async fn execute(&self, rpc: TakeoverRpc) -> Result<(), Error> {
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        match rpc {
            TakeoverRpc::FirstToken { id, digest } => {
                self.handles.system.commit(ReplaceFirstToken { id, digest }, deadline).await?;
            }
            TakeoverRpc::TakeOver { link, grant } => {
                self.handles.replica.barrier(deadline).await?;
                let mut pinned = self.roster.pinned().as_ref().clone();
                let applied = self.handles.local.read(|view| view::operators_links(view))?;
                if let Some(link) = link.filter(|link| applied.last() != Some(link)) {
                    let TrustRoot { lineage, number, operators, .. } = &pinned;
                    trust::verify_link(*lineage, *number, operators, &link)
                        .map_err(|error| Error::Invalid(error.to_string().into()))?;
                    (pinned, _) = pinned.follow_links(std::slice::from_ref(&link));
                    let signers = trust::signer_keys(&link.signatures);
                    self.handles
                        .system
                        .commit_signed(
                            RotateOperators { link },
                            Action::RotateOperators,
                            (&signers, None),
                            deadline,
                        )
                        .await?;
                    tracing::info!(
                        "operators took over from the key derived from the shared secret"
                    );
                }
                if let Some(grant) = grant {
                    self.renew_grant(&pinned, &grant, deadline).await?;
                }
            }
        }
        Ok(())
    }

    async fn renew_grant(
        &self,
        pinned: &TrustRoot,
        grant: &AdmissionGrant,
        deadline: Instant,
    ) -> Result<(), Error> {
        let auto_bootstrap = self.auto_admission.config().ok_or_else(|| {
            Error::Internal("the leader has no [bootstrap] in its configuration".into())
        })?;
        let statement = pinned
            .verify_grant(grant)
            .map_err(|error| Error::Invalid(format!("the grant: {error}").into()))?;
        if statement != auto_bootstrap.statement(pinned.lineage) {
            return Err(Error::Invalid(
                "the grant does not match the [bootstrap] configuration".into(),
            ));
        }
        self.check_not_revoked(auto_bootstrap)?;
        self.auto_admission.revoke_grant(deadline).await?;
        let (token, grant) = auto_bootstrap.grant_changes(pinned, grant, &statement);
        self.handles.system.commit(token, deadline).await?;
        let signers = trust::signer_keys(&grant.grant.signatures);
        self.handles
            .system
            .commit_signed(grant, Action::GrantJoins, (&signers, None), deadline)
            .await?;
        Ok(())
    }

    fn check_not_revoked(&self, auto_bootstrap: &AutoBootstrap) -> Result<(), Error> {
        let key = auto_bootstrap.statement(self.handles.local.lineage()).key;
        if !self.handles.local.read(|view| view::revoked_bootstrap_keys(view))?.contains(&key) {
            return Ok(());
        }
        Err(Error::WrongState(
            "this bootstrap secret was revoked, or a lost host had it, so it never admits a node \
             again. Make a new secret with `openssl rand -hex 32`, put it in `bootstrap.secret_file` \
             on every node, and restart the nodes one at a time"
                .into(),
        ))
    }

    /// Background task that records the first use of the bootstrap token, after which it cannot be
    /// reissued.
    pub(crate) async fn claim_first_token(self) {
        loop {
            self.handles.system.first_token_used().await;
            let deadline = Instant::now() + COMMIT_TIMEOUT;
            // If marking the bootstrap token as used fails, the next request with that token
            // triggers another attempt.
            if let Err(error) = self.handles.system.commit(ClaimFirstToken, deadline).await {
                tracing::debug!(%error, "the first token is not marked as used yet");
            }
        }
    }
}

/// Retries a request while there is no leader. Elections are likely just after bootstrap, when
/// hosts are busy.
async fn retry_without_leader<T, F: Future<Output = Result<T, Error>>>(
    request: impl Fn() -> F,
) -> Result<T, Error> {
    let deadline = Instant::now() + RETRY_LIMIT;
    loop {
        match request().await {
            Err(Error::NotLeader { .. }) if Instant::now() < deadline => {}
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_outlasts_an_election_but_not_an_outage_or_a_rejection() {
        let no_leader = Error::NotLeader { leader: None };
        for (error, seconds, succeeds) in
            [(&no_leader, 5, true), (&no_leader, 60, false), (&Error::Forbidden, 5, false)]
        {
            let end = Instant::now() + Duration::from_secs(seconds);
            let request =
                || async { if Instant::now() < end { Err(error.clone()) } else { Ok(()) } };
            assert_eq!(
                retry_without_leader(request).await.is_ok(),
                succeeds,
                "{error} for {seconds} s"
            );
        }
    }
}
