//! Scales down by removing automatically admitted members that the configuration no longer lists.
//!
//! A member is removed only if it is unreachable or draining, a majority of the remaining members'
//! configurations omit it, and the cluster keeps its quorum. Manually admitted members must be
//! removed manually.

use std::time::Duration;

use futures_util::future::join_all;
use model::{Member, MembershipState, SetStanding, view};
use model_types::{NodeId, TokenId};
use pipeline::Error;
use tokio::time::Instant;
use trust::{GrantStatement, Signature, Voucher};

use super::admission::AutoAdmission;
use crate::handles::Handles;
use crate::membership::members::{RemovalRisk, surveyed_removal_risk};
use crate::peer::client::PeerClient;
use crate::protocol::{MemberRequest, MemberResponse, PeerRpc, Phase, ScalingRpc};
use crate::status::poller::{BROADCAST_TIMEOUT, StatusPoller};

const POLL_INTERVAL: Duration = Duration::from_secs(3);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const RPC_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(crate) struct ScaleDown {
    pub(crate) handles: Handles,
    pub(crate) peer_client: PeerClient,
    pub(crate) status_poller: StatusPoller,
    pub(crate) auto_admission: AutoAdmission,
}

/// Why a member can be removed. Unreachable members go first, because removing them restores fault
/// tolerance.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Absence {
    Unreachable,
    Draining,
}

impl ScaleDown {
    /// Background task that removes members missing from the configuration while this node is the
    /// leader.
    pub(crate) async fn run(self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if self.handles.local.is_leader()
                && let Err(error) = self.remove_unexpected().await
            {
                tracing::debug!(%error, "the scale-down check failed; will retry");
            }
        }
    }

    /// Returns whether auto-bootstrap is configured, so that the configuration determines the
    /// membership.
    pub(crate) fn is_configured(&self) -> bool {
        self.auto_admission.config().is_some()
    }

    /// Returns whether the leader is about to remove `node` because the configuration no longer
    /// lists it.
    pub(crate) async fn will_remove(&self, node: NodeId) -> Result<bool, Error> {
        Ok(self.removable().await?.iter().any(|(_, member)| member.node == node))
    }

    async fn remove_unexpected(&self) -> Result<(), Error> {
        for (absence, Member { node, name, .. }) in self.removable().await? {
            match surveyed_removal_risk(&self.status_poller.survey().await?, node) {
                // Remove the member even if that appears to reduce fault tolerance. It is already
                // stopping or unreachable, so keeping it as a voter would not help.
                None | Some(RemovalRisk::FaultTolerance) => {}
                Some(why @ (RemovalRisk::LastVoter | RemovalRisk::Quorum)) => {
                    tracing::warn!(%node, name, %why, "cannot remove a member that is no longer in the configuration");
                    continue;
                }
            }
            // Remove the node from the Raft configuration before marking it as removed. The mark
            // disconnects the node, and the configuration change may need its acknowledgement to
            // commit.
            if absence == Absence::Draining {
                let removed =
                    self.handles.replica.remove(node, Instant::now() + COMMIT_TIMEOUT).await;
                removed.map_err(|error| Error::WrongState(error.to_string().into()))?;
            }
            let change = SetStanding { node, standing: MembershipState::Removed };
            self.handles.system.commit(change, Instant::now() + COMMIT_TIMEOUT).await?;
            tracing::info!(%node, name, "removed a member that is no longer in the configuration");
            // Remove one member per round, so that the next is checked against the new membership.
            break;
        }
        Ok(())
    }

    /// Returns the members that a scale-down should remove, unreachable ones first.
    async fn removable(&self) -> Result<Vec<(Absence, Member)>, Error> {
        let Some(expected) = self.auto_admission.expected_names() else { return Ok(Vec::new()) };
        let members = self.handles.local.read(|view| view::present_members(view))?;
        let token = self.auto_admission.token();
        // Members that joined with another token, such as those of other sites, have no list of
        // expected members, so they cannot be part of the majority that agrees on it.
        let is_listed = |member: &&Member| {
            expected.contains(&member.name) || was_admitted_by(token, &member.signatures)
        };
        let listed: Vec<NodeId> =
            members.iter().filter(is_listed).map(|member| member.node).collect();
        let unexpected = members.into_iter().filter(|member| {
            member.node != self.handles.local.node_id()
                && !expected.contains(&member.name)
                && was_admitted_by(token, &member.signatures)
        });
        let checks = unexpected
            .map(|member| async move { Some((self.absence(member.node).await?, member)) });
        let mut leaving: Vec<_> = join_all(checks).await.into_iter().flatten().collect();
        if leaving.is_empty() {
            return Ok(leaving);
        }
        let request = || PeerRpc::Scaling(ScalingRpc::Expected);
        let mut configurations: Vec<(NodeId, Vec<String>)> =
            self.peer_client.broadcast_rpc(request, BROADCAST_TIMEOUT).await;
        configurations.push((self.handles.local.node_id(), expected));
        // Ignore the configuration of departing members: Kubernetes does not update the files of a
        // terminating pod.
        configurations.retain(|(node, _)| leaving.iter().all(|(_, member)| member.node != *node));
        configurations.retain(|(node, _)| listed.contains(node));
        let remaining = listed.len() - leaving.len();
        leaving.retain(|(_, member)| {
            configurations.iter().filter(|(_, names)| !names.contains(&member.name)).count()
                > remaining / 2
        });
        leaving.sort_by_key(|(absence, _)| *absence);
        Ok(leaving)
    }

    async fn absence(&self, node: NodeId) -> Option<Absence> {
        match self.peer_client.call(node, &MemberRequest::Status, RPC_TIMEOUT).await {
            Ok(MemberResponse::Status(status)) if status.phase == Phase::Draining => {
                Some(Absence::Draining)
            }
            Ok(_) => None,
            Err(_) => Some(Absence::Unreachable),
        }
    }
}

/// Returns whether the signatures on a member's admission show that it joined automatically with
/// this join token, without manual approval.
fn was_admitted_by(token: TokenId, signatures: &[Signature]) -> bool {
    signatures.iter().any(|signature| {
        trust::decode::<Voucher>(&signature.bytes)
            .ok()
            .and_then(|voucher| trust::decode::<GrantStatement>(&voucher.grant.statement).ok())
            .is_some_and(|statement| statement.token == token)
    })
}
