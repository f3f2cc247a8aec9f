//! Requests that manage cluster membership and leadership.

use access_service::ListPage;
use cluster_service::{ClusterStatus, ExposedVersion, NewJoinToken};
use model::{Enrolment, Join, JoinToken, Member};
use model_types::{Action, NodeId, TokenId};
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestContext};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Reads the status of the cluster and its nodes.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowCluster {}

impl ServiceRequest for ShowCluster {
    const ACTION: Action = Action::ShowCluster;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<ClusterStatus>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let ReadResponse { value, index } = services.cluster.overview.show(context).await?;
        Ok(ReadResponse { value: ClusterStatus { audit: services.audit.copies(), ..value }, index })
    }
}

/// Creates a token with which new nodes can ask to join the cluster.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateJoinToken {
    pub new: NewJoinToken,
}

impl ServiceRequest for CreateJoinToken {
    const ACTION: Action = Action::CreateJoinToken;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<(JoinToken, Zeroizing<String>)>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.join_tokens.create(context, self.new.clone()).await
    }
}

/// Lists the tokens with which nodes can join the cluster. Each is paired with a `bool` that is
/// true if its nodes need no individual operator approval.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListJoinTokens {}

impl ServiceRequest for ListJoinTokens {
    const ACTION: Action = Action::ListJoinTokens;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<Vec<(JoinToken, bool)>>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.join_tokens.list(context).await
    }
}

/// Revokes a join token.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RevokeJoinToken {
    pub id: TokenId,
}

impl ServiceRequest for RevokeJoinToken {
    const ACTION: Action = Action::RevokeJoinToken;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.join_tokens.revoke(context, self.id).await
    }
}

/// Stores the operators' advance approval of the nodes that join with a token.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct GrantJoins {
    pub token: TokenId,
    pub statement: Vec<u8>,
    /// The operators' signatures over `statement`, 64 bytes each, concatenated.
    pub signatures: Vec<u8>,
}

impl ServiceRequest for GrantJoins {
    const ACTION: Action = Action::GrantJoins;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<()>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let tokens = &services.cluster.join_tokens;
        tokens.grant(context, self.token, self.statement.clone(), &self.signatures).await
    }
}

/// Lists the requests of nodes to join the cluster.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListJoins {}

impl ServiceRequest for ListJoins {
    const ACTION: Action = Action::ListJoins;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<Vec<(Join, Option<Enrolment>)>>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.approvals.list(context).await
    }
}

/// Approves a node's join request with a statement that the operators signed.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ApproveJoin {
    pub node: NodeId,
    pub statement: Vec<u8>,
    /// The operators' signatures over `statement`, 64 bytes each, concatenated.
    pub signatures: Vec<u8>,
}

impl ServiceRequest for ApproveJoin {
    const ACTION: Action = Action::ApproveJoin;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<Member>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let approvals = &services.cluster.approvals;
        approvals.approve(context, self.node, self.statement.clone(), &self.signatures).await
    }
}

/// Removes a node. `lost` means that an attacker may have the node's HSM.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveNode {
    pub node: NodeId,
    pub force: bool,
    pub lost: bool,
}

impl ServiceRequest for RemoveNode {
    const ACTION: Action = Action::RemoveNode;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<Member>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let members = &services.cluster.members;
        if !self.force {
            services.audit.check_removable(context, self.node).await?;
        }
        if self.lost {
            members.evict_lost(context, self.node, self.force).await
        } else {
            members.remove(context, self.node, self.force).await
        }
    }
}

/// Lists the key versions that a node's lost HSM can unwrap.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListExposedVersions {
    pub node: NodeId,
    pub page: Page,
}

impl ServiceRequest for ListExposedVersions {
    const ACTION: Action = Action::ListExposedVersions;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<ExposedVersion>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.exposures.versions(context, self.node, self.page.clone()).await
    }
}

/// Cordons a node so that it does not become leader.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CordonNode {
    pub node: NodeId,
}

impl ServiceRequest for CordonNode {
    const ACTION: Action = Action::CordonNode;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<Member>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.members.cordon(context, self.node).await
    }
}

/// Allows a cordoned node to become leader again.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UncordonNode {
    pub node: NodeId,
}

impl ServiceRequest for UncordonNode {
    const ACTION: Action = Action::UncordonNode;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<Member>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.members.uncordon(context, self.node).await
    }
}

/// Transfers leadership to `to`, or to the most suitable voter.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TransferLeader {
    pub to: Option<NodeId>,
}

impl ServiceRequest for TransferLeader {
    const ACTION: Action = Action::TransferLeader;
    const KIND: RequestKind = RequestKind::NonIdempotent;
    type Response = ReadResponse<NodeId>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.cluster.leadership.transfer(context, self.to).await
    }
}
