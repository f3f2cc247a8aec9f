//! Requests that manage cluster membership and leadership.

use access_service::ListPage;
use cluster_service::{ClusterStatus, ExposedVersion, NewJoinToken};
use model::{Enrolment, Join, JoinToken, Member, SetRole};
use model_types::{Action, MemberRole, NodeId, TokenId};
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestContext, RequestTarget};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::declare::requests;
use super::execute::ServiceRequest;
use crate::services::Services;

/// Reads the status of the cluster and its nodes.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowCluster {}

impl ServiceRequest for ShowCluster {
    const ACTION: Action = Action::ShowCluster;
    type Response = ReadResponse<ClusterStatus>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let ReadResponse { mut value, index } = services.cluster.overview.show(context).await?;
        for warning in services.access.key_policy_warnings().await? {
            value.warnings.entry(services.local.node_id()).or_default().push(warning);
        }
        Ok(ReadResponse { value: ClusterStatus { audit: services.audit.copies(), ..value }, index })
    }
}

requests! {
    |request, services, context|

    /// Creates a token with which new nodes can ask to join the cluster.
    CreateJoinToken { new: NewJoinToken } -> ChangeResponse<(JoinToken, Zeroizing<String>)>,
        on RequestTarget::Cluster,
        services.cluster.join_tokens.create(context, request.new.clone());

    /// Lists the tokens with which nodes can join the cluster. Each is paired with a `bool` that is
    /// true if its nodes need no individual operator approval.
    ListJoinTokens {} -> ReadResponse<Vec<(JoinToken, bool)>>,
        on RequestTarget::Cluster, services.cluster.join_tokens.list(context);

    /// Revokes a join token.
    RevokeJoinToken { id: TokenId } -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.cluster.join_tokens.revoke(context, request.id);

    /// Lists the requests of nodes to join the cluster.
    ListJoins {} -> ReadResponse<Vec<(Join, Option<Enrolment>)>>,
        on RequestTarget::Cluster, services.cluster.approvals.list(context);

    /// Lists the key versions that a node's lost HSM can unwrap.
    ListExposedVersions { node: NodeId, page: Page } -> ListPage<ExposedVersion>,
        on RequestTarget::Cluster,
        services.cluster.exposures.versions(context, request.node, request.page.clone());

    /// Cordons a node so that it does not become leader.
    CordonNode { node: NodeId } -> ChangeResponse<Member>,
        on RequestTarget::Cluster, services.cluster.members.cordon(context, request.node);

    /// Allows a cordoned node to become leader again.
    UncordonNode { node: NodeId } -> ChangeResponse<Member>,
        on RequestTarget::Cluster, services.cluster.members.uncordon(context, request.node);

    /// Makes a standby a voter. `force` accepts a lower fault tolerance.
    PromoteNode { node: NodeId, force: bool } -> ChangeResponse<Member>,
        on RequestTarget::Cluster,
        services.cluster.members.set_role(
            context, SetRole { node: request.node, role: MemberRole::Voter }, request.force);

    /// Makes a voter a standby. `force` accepts a lower fault tolerance.
    DemoteNode { node: NodeId, force: bool } -> ChangeResponse<Member>,
        on RequestTarget::Cluster,
        services.cluster.members.set_role(
            context, SetRole { node: request.node, role: MemberRole::Learner }, request.force);

    /// Transfers leadership to `to`, or to the most suitable voter.
    TransferLeader { to: Option<NodeId> } -> ReadResponse<NodeId>,
        on RequestTarget::Cluster, services.cluster.leadership.transfer(context, request.to);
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
