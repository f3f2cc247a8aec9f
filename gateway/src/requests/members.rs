//! Requests that manage cluster membership and leadership.

use access_service::ListPage;
use cluster_service::{ClusterStatus, ExposedVersion, NewJoinToken};
use model::{Enrolment, Join, JoinToken, Member, SetRole};
use model_types::{MemberRole, NodeId, TokenId};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};
use zeroize::Zeroizing;

use super::declare::requests;

requests! {
    |request, services, context|

    /// Reads the status of the cluster and its nodes.
    ShowCluster {} -> ReadResponse<ClusterStatus>,
        on RequestTarget::Cluster,
        async {
            let mut status = services.cluster.overview.show(context).await?;
            for warning in services.access.key_policy_warnings().await? {
                status.value.warnings.entry(services.local.node_id()).or_default().push(warning);
            }
            status.value.audit = services.audit.copies();
            Ok(status)
        };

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

    /// Stores the operators' advance approval of the nodes that join with a token.
    GrantJoins {
        token: TokenId,
        statement: Vec<u8>,
        /// The operators' signatures over `statement`, 64 bytes each, concatenated.
        signatures: Vec<u8>,
    } -> ChangeResponse<()>,
        on RequestTarget::Cluster,
        services.cluster.join_tokens.grant(context, request.token, request.statement.clone(),
            &request.signatures);

    /// Approves a node's join request with a statement that the operators signed.
    ApproveJoin {
        node: NodeId,
        statement: Vec<u8>,
        /// The operators' signatures over `statement`, 64 bytes each, concatenated.
        signatures: Vec<u8>,
    } -> ChangeResponse<Member>,
        on RequestTarget::Cluster,
        services.cluster.approvals.approve(context, request.node, request.statement.clone(),
            &request.signatures);

    /// Removes a node. `lost` means that an attacker may have the node's HSM.
    RemoveNode { node: NodeId, force: bool, lost: bool } -> ChangeResponse<Member>,
        on RequestTarget::Cluster,
        async {
            if !request.force {
                services.audit.check_removable(context, request.node).await?;
            }
            if request.lost {
                services.cluster.members.evict_lost(context, request.node, request.force).await
            } else {
                services.cluster.members.remove(context, request.node, request.force).await
            }
        };
}
