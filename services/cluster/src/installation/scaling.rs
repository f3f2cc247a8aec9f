//! Members that nobody expects any more: the configuration says who belongs to an installation, and whoever
//! was let in by its grant goes by it, too.
//!
//! One is removed only when it is silent or draining, when most configurations of the remaining members no
//! longer name it, and when the cluster survives it.
//! A member that a person let in is a person's to remove.

use std::time::Duration;

use futures_util::future::join_all;
use model::{Member, SetStanding, Standing, view};
use model_types::{NodeId, TokenId};
use pipeline::Error;
use tokio::time::Instant;
use trust::{GrantStatement, Signature, Voucher};

use super::unattended::Unattended;
use crate::handles::Handles;
use crate::members::{Loss, loses};
use crate::messenger::Messenger;
use crate::protocol::{Errand, Message, Phase, Reply, ScalingErrand};
use crate::surveyor::{FAN_OUT, Surveyor};

const LOOK: Duration = Duration::from_secs(3);
const PATIENCE: Duration = Duration::from_secs(5);
const ANSWERS: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(crate) struct Scaling {
    pub(crate) handles: Handles,
    pub(crate) messenger: Messenger,
    pub(crate) surveyor: Surveyor,
    pub(crate) unattended: Unattended,
}

/// Why a member can be removed. Silent members go first, because that restores fault tolerance.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Absence {
    Silent,
    Draining,
}

impl Scaling {
    /// On the leader.
    pub(crate) async fn keep(self) {
        loop {
            tokio::time::sleep(LOOK).await;
            if self.handles.local.is_leader()
                && let Err(error) = self.remove_unexpected().await
            {
                tracing::debug!(%error, "who is not expected any more is looked at again");
            }
        }
    }

    /// Whether the configuration decides who is a member.
    pub(crate) fn is_configured(&self) -> bool {
        self.unattended.installation().is_some()
    }

    /// Whether this leader is about to remove the node.
    pub(crate) async fn will_remove(&self, node: NodeId) -> Result<bool, Error> {
        Ok(self.removable().await?.iter().any(|(_, member)| member.node == node))
    }

    async fn remove_unexpected(&self) -> Result<(), Error> {
        for (absence, Member { node, name, .. }) in self.removable().await? {
            match loses(&self.surveyor.survey().await?.halves, node) {
                // The member stops in any case, so keeping its vote would preserve no margin.
                None | Some(Loss::Margin) => {}
                Some(why @ (Loss::LastVoter | Loss::Quorum)) => {
                    tracing::warn!(%node, %why, "a member that is not expected any more stays");
                    continue;
                }
            }
            // Removal disconnects the member, and changing the voters may need its acknowledgement.
            if absence == Absence::Draining {
                let removed = self.handles.replica.remove(node, Instant::now() + PATIENCE).await;
                removed.map_err(|error| Error::WrongState(error.to_string().into()))?;
            }
            let change = SetStanding { node, standing: Standing::Removed };
            self.handles.system.commit(change, Instant::now() + PATIENCE).await?;
            tracing::info!(%node, name, "it is not expected any more: removed");
            // The others are judged by what is left.
            break;
        }
        Ok(())
    }

    /// The members to remove, in order.
    async fn removable(&self) -> Result<Vec<(Absence, Member)>, Error> {
        let Some(expected) = self.unattended.expected_names() else { return Ok(Vec::new()) };
        let members = self.handles.local.read(|view| view::present_members(view))?;
        let (total, token) = (members.len(), self.unattended.token());
        let unexpected = members.into_iter().filter(|member| {
            member.node != self.handles.local.node_id()
                && !expected.contains(&member.name)
                && came_by(token, &member.signatures)
        });
        let checks = unexpected
            .map(|member| async move { Some((self.absence(member.node).await?, member)) });
        let mut leaving: Vec<_> = join_all(checks).await.into_iter().flatten().collect();
        if leaving.is_empty() {
            return Ok(leaving);
        }
        let ask = || Errand::Scaling(ScalingErrand::Expected);
        let mut files: Vec<(NodeId, Vec<String>)> =
            self.messenger.errand_to_others(ask, FAN_OUT).await;
        files.push((self.handles.local.node_id(), expected));
        // Kubernetes does not update the files of a terminating pod, so those do not count.
        files.retain(|(node, _)| leaving.iter().all(|(_, member)| member.node != *node));
        let remaining = total - leaving.len();
        leaving.retain(|(_, member)| {
            files.iter().filter(|(_, names)| !names.contains(&member.name)).count() > remaining / 2
        });
        leaving.sort_by_key(|(absence, _)| *absence);
        Ok(leaving)
    }

    async fn absence(&self, node: NodeId) -> Option<Absence> {
        match self.messenger.call(node, &Message::Status, ANSWERS).await {
            Ok(Reply::Status(status)) if status.phase == Phase::Draining => Some(Absence::Draining),
            Ok(_) => None,
            Err(_) => Some(Absence::Silent),
        }
    }
}

/// Whether a member was let in under the grant of this join token.
fn came_by(token: TokenId, signatures: &[Signature]) -> bool {
    signatures.iter().any(|signature| {
        trust::decode::<Voucher>(&signature.bytes)
            .ok()
            .and_then(|voucher| trust::decode::<GrantStatement>(&voucher.grant.statement).ok())
            .is_some_and(|statement| statement.token == token)
    })
}
