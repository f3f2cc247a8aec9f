//! Handles admin socket requests once the node is a member: drain, HSM replacement, operator
//! takeover after an automatic bootstrap, and access recovery.

use cluster_service::{
    ClusterServices, ConnectionInfo, TakeoverSignatures, TakeoverStatements, TakeoverStatus,
};
use gateway::{Dispatcher, Services};
use hsm::Slot;
use raft_store::Replica;
use tokio::sync::{mpsc, oneshot};

use super::node::NodeContext;
use super::recovery;
use crate::admin::base64::{decode, encode, operators, signatures};
use crate::admin::{
    ALREADY_MEMBER, AdminError, AdminRequest, BootstrapResponse, ClaimRequest, ClaimResponse,
    DrainResponse, Takeover, ToSign,
};

/// Serves requests from the admin socket. Returns only when the server must restart to be
/// replaced: the user ran `join --replace`, and the HSM is unhealthy or the state has diverged.
pub(super) async fn handle_requests(
    mut requests: mpsc::Receiver<AdminRequest>,
    NodeContext { config, dir, slot, .. }: &NodeContext,
    replica: &Replica,
    cluster: &ClusterServices,
    dispatcher: &Dispatcher<Services>,
    signing_tokens: &signing_tokens::SigningTokens,
) {
    while let Some(request) = requests.recv().await {
        match request {
            AdminRequest::Join(join, reply) if join.replace && replica.is_diverged() => {
                let requested = dir.request_replacement().map_err(AdminError::from);
                let is_requested = requested.is_ok();
                let _ = reply.send(requested);
                if is_requested {
                    return;
                }
            }
            AdminRequest::Join(join, reply)
                if join.replace && !slot.health().borrow().is_healthy() =>
            {
                let _ = reply.send(Ok(()));
                return;
            }
            AdminRequest::RetryPin(reply) => {
                let slot = slot.clone();
                let signing_tokens = signing_tokens.clone();
                tokio::spawn(async move {
                    let own = slot.retry_pin().await;
                    let signing = signing_tokens.retry_pins().await;
                    let _ = reply.send(own.and(signing).map_err(AdminError::from));
                });
            }
            AdminRequest::Unfence(reply) => {
                let label = |node| dispatcher.node_label(node).to_string();
                let unfenced = replica.lift_fence().await.map(|by| by.map(label));
                let _ = reply.send(unfenced.map_err(AdminError::from));
            }
            AdminRequest::Drain(reply) => {
                let cluster = cluster.clone();
                tokio::spawn(async move {
                    let result = cluster.drain.request_drain().await;
                    let reason = result.err().map(|blockers| blockers.why.unwrap_or_default());
                    let _ = reply.send(Ok(DrainResponse { may_go: reason.is_none(), why: reason }));
                });
            }
            request @ (AdminRequest::Claim(..)
            | AdminRequest::NextRecovery(_)
            | AdminRequest::RecoverAccess(..))
                if config.is_arbiter() =>
            {
                request
                    .reject("an arbiter must not see API tokens: run this on a node with an HSM");
            }
            AdminRequest::Claim(claim, reply) => {
                let cluster = cluster.clone();
                tokio::spawn(async move {
                    let _ = reply.send(handle_claim(&cluster, claim).await);
                });
            }
            AdminRequest::NextRecovery(reply) => {
                let dispatcher = dispatcher.clone();
                tokio::spawn(async move {
                    let _ = reply.send(recovery::next(&dispatcher).await);
                });
            }
            AdminRequest::RecoverAccess(signed, reply) => {
                let dispatcher = dispatcher.clone();
                tokio::spawn(async move {
                    let _ = reply.send(recovery::recover(&dispatcher, signed).await);
                });
            }
            request @ AdminRequest::Join(..) if request.replaces() => {
                request.reject(
                    "this node is a member, and its slot works: there is nothing to replace",
                );
            }
            request @ (AdminRequest::Prepare(_)
            | AdminRequest::Bootstrap(..)
            | AdminRequest::Join(..)) => request.reject(ALREADY_MEMBER),
        }
    }
    std::future::pending::<()>().await;
}

/// Retries the HSM login with the previously rejected PIN, in the background.
pub(super) fn retry_pin(slot: &Slot, reply: oneshot::Sender<Result<(), AdminError>>) {
    let slot = slot.clone();
    tokio::spawn(async move {
        let _ = reply.send(slot.retry_pin().await.map_err(AdminError::from));
    });
}

async fn handle_claim(
    cluster: &ClusterServices,
    claim: ClaimRequest,
) -> Result<ClaimResponse, AdminError> {
    let takeover = &cluster.takeover;
    match claim {
        ClaimRequest::Look => match takeover.status().await? {
            Some(TakeoverStatus { has_derived_operator, admits, missing, .. }) => {
                Ok(ClaimResponse::Stewardship { made: has_derived_operator, admits, missing })
            }
            None => Err(AdminError::new(ALREADY_MEMBER)),
        },
        ClaimRequest::Prepare { operators: keys, threshold, renew_grant } => {
            let after = operators(&keys, threshold)?;
            let TakeoverStatements { operators, grant } =
                takeover.prepare(after, renew_grant).await?;
            let operators = operators.map(encode);
            let grant = grant.map(encode);
            Ok(ClaimResponse::ToSign(ToSign { operators, grant }))
        }
        ClaimRequest::TakeOver(Takeover { to_sign, operators, grant }) => {
            let bytes = |text: Option<String>| text.as_deref().map(decode).transpose();
            let unsigned = TakeoverStatements {
                operators: bytes(to_sign.operators)?,
                grant: bytes(to_sign.grant)?,
            };
            let signed = TakeoverSignatures {
                operators: signatures(&operators)?,
                grant: signatures(&grant)?,
            };
            takeover.take_over(unsigned, &signed).await?;
            Ok(ClaimResponse::Done)
        }
        ClaimRequest::FirstToken => {
            let token = takeover.first_token().await?;
            let ConnectionInfo { node, cluster, lineage, ca, addresses } =
                takeover.connection_info()?;
            Ok(ClaimResponse::Founding(BootstrapResponse {
                node_id: node.0,
                cluster_id: cluster.to_string(),
                lineage_id: lineage.to_string(),
                token: token.to_string(),
                ca,
                addresses,
            }))
        }
    }
}
