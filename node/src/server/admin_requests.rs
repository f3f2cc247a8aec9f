//! Handles admin socket requests once the node is a member: drain, HSM replacement, operator
//! takeover after an automatic bootstrap, and access recovery.

use cluster_service::{ClusterServices, Introduction, Signed, Stewardship, Unsigned};
use gateway::{Dispatcher, Services};
use hsm::Slot;
use raft_store::Replica;
use tokio::sync::{mpsc, oneshot};

use super::recovery;
use crate::admin::base64::{decoded, encoded, operators, signatures};
use crate::admin::{Ask, BELONGS, Claim, Claimed, Founding, Leave, Refused, Takeover, ToSign};

/// Serves admin requests. Returns only when `join --replace` is requested and the HSM is indeed
/// unhealthy.
pub(super) async fn answer(
    mut asked: mpsc::Receiver<Ask>,
    slot: &Slot,
    replica: &Replica,
    cluster: &ClusterServices,
    dispatcher: &Dispatcher<Services>,
) {
    while let Some(ask) = asked.recv().await {
        match ask {
            Ask::Join(join, answer) if join.replace && !slot.health().borrow().is_healthy() => {
                let _ = answer.send(Ok(()));
                return;
            }
            Ask::RetryPin(answer) => retry_pin(slot, answer),
            Ask::EndDoubt(answer) => {
                let ended = replica.end_doubt().await.map(|by| by.map(|by| by.0));
                let _ = answer.send(ended.map_err(Refused::from));
            }
            Ask::Leave(answer) => {
                let cluster = cluster.clone();
                tokio::spawn(async move {
                    let told = cluster.leaving.leave().await;
                    let why = told.err().map(|waits| waits.why.unwrap_or_default());
                    let _ = answer.send(Ok(Leave { may_go: why.is_none(), why }));
                });
            }
            Ask::Claim(claim, answer) => {
                let cluster = cluster.clone();
                tokio::spawn(async move {
                    let _ = answer.send(claimed(&cluster, claim).await);
                });
            }
            Ask::NextRecovery(answer) => {
                let dispatcher = dispatcher.clone();
                tokio::spawn(async move {
                    let _ = answer.send(recovery::next(&dispatcher).await);
                });
            }
            Ask::RecoverAccess(signed, answer) => {
                let dispatcher = dispatcher.clone();
                tokio::spawn(async move {
                    let _ = answer.send(recovery::recover(&dispatcher, signed).await);
                });
            }
            ask @ Ask::Join(..) if ask.replaces() => {
                ask.refuse(
                    "this node is a member, and its slot works: there is nothing to replace",
                );
            }
            ask @ (Ask::Prepare(_) | Ask::Found(..) | Ask::Join(..)) => ask.refuse(BELONGS),
        }
    }
    std::future::pending::<()>().await;
}

/// Retries the HSM login with the previously rejected PIN, in the background.
pub(super) fn retry_pin(slot: &Slot, answer: oneshot::Sender<Result<(), Refused>>) {
    let slot = slot.clone();
    tokio::spawn(async move {
        let _ = answer.send(slot.retry_pin().await.map_err(Refused::from));
    });
}

async fn claimed(cluster: &ClusterServices, claim: Claim) -> Result<Claimed, Refused> {
    let takeover = &cluster.takeover;
    match claim {
        Claim::Look => match takeover.stewardship().await? {
            Some(Stewardship { made, admits, missing, .. }) => {
                Ok(Claimed::Stewardship { made, admits, missing })
            }
            None => Err(Refused::new(BELONGS)),
        },
        Claim::Prepare { operators: keys, threshold, renew_grant } => {
            let after = operators(&keys, threshold)?;
            let Unsigned { operators, grant } = takeover.prepare(after, renew_grant).await?;
            let (operators, grant) = (operators.map(encoded), grant.map(encoded));
            Ok(Claimed::ToSign(ToSign { operators, grant }))
        }
        Claim::TakeOver(Takeover { to_sign, operators, grant }) => {
            let bytes = |text: Option<String>| text.as_deref().map(decoded).transpose();
            let unsigned =
                Unsigned { operators: bytes(to_sign.operators)?, grant: bytes(to_sign.grant)? };
            let signed = Signed { operators: signatures(&operators)?, grant: signatures(&grant)? };
            takeover.take_over(unsigned, &signed).await?;
            Ok(Claimed::Done)
        }
        Claim::FirstToken => {
            let token = takeover.first_token().await?;
            let Introduction { node, cluster, lineage, ca, addresses } = takeover.introduction()?;
            Ok(Claimed::Founding(Founding {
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
