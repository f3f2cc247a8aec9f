//! Requests that manage approval rules, and decide about the requests that wait for approval.

mod recent_use;

use approval_service::{ApprovalDetails, Decision};
use model_types::{ApprovalId, ApprovalState, Name};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};
use values::ApprovalRule;

use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates or replaces an approval rule. The response says whether it is new.
    PutApprovalRule {
        place: RequestTarget,
        id: Name,
        new: values::PutApprovalRule,
    } -> ChangeResponse<(ApprovalRule, bool)>,
        on &request.place, services.approvals.put_rule(context, &request.id, &request.new);

    /// Lists the approval rules of the cluster or of a namespace.
    ListApprovalRules { place: RequestTarget } -> ReadResponse<Vec<ApprovalRule>>,
        on &request.place, services.approvals.rules(context);

    /// Reads one approval rule.
    ShowApprovalRule { place: RequestTarget, id: Name } -> ReadResponse<ApprovalRule>,
        on &request.place, services.approvals.rule(context, &request.id);

    /// Deletes an approval rule.
    DeleteApprovalRule { place: RequestTarget, id: Name } -> ChangeResponse<()>,
        on &request.place, services.approvals.delete_rule(context, &request.id);

    /// Lists the requests for approval that the caller may see.
    ListApprovals {
        state: Option<ApprovalState>,
        page: Page,
    } -> ReadResponse<(Vec<ApprovalDetails>, Option<String>)>,
        on RequestTarget::Cluster, services.approvals.list(context, request.state, &request.page);

    /// Reads one request for approval.
    ShowApproval { id: ApprovalId } -> ReadResponse<ApprovalDetails>,
        on RequestTarget::Cluster, recent_use::show(services, context, request.id);

    /// Adds the caller's approval to a request.
    ApproveRequest { decision: Decision } -> ChangeResponse<ApprovalDetails>,
        on RequestTarget::Cluster, services.approvals.approve(context, &request.decision);

    /// Ends a request as one of its approvers.
    RejectRequest { decision: Decision } -> ChangeResponse<ApprovalDetails>,
        on RequestTarget::Cluster, services.approvals.reject(context, &request.decision);

    /// Withdraws a request.
    CancelApproval { id: ApprovalId } -> ChangeResponse<ApprovalDetails>,
        on RequestTarget::Cluster, services.approvals.cancel(context, request.id);

    /// Reads a request for its requester, so that the protocol can send it again.
    ExecuteApproval { id: ApprovalId } -> ReadResponse<ApprovalDetails>,
        on RequestTarget::Cluster, services.approvals.for_execution(context, request.id);
}
