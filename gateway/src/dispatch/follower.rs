//! Computes a cryptographic operation on the follower that received it, if the `serve_on` setting
//! is `any`. Only the audit record goes to the leader.

use std::pin::pin;

use model_types::NodeId;
use pipeline::{Error, RequestContext, RequestProgress};
use tokio::sync::watch;
use tokio::time::timeout_at;

use super::retry::AttemptError;
use super::{AttemptOutcome, Dispatcher, unless_leader_changes};
use crate::erased::DynRequest;
use crate::forwarding::envelope;
use crate::metadata::RequestMetadata;
use crate::metrics::{FOLLOWER_OPERATIONS, FollowerOutcome};
use crate::node::Node;

impl<N: Node> Dispatcher<N> {
    /// Makes one attempt on this node. Returns `None` if the request must go to the leader, because
    /// this node would reject it, could not compute it, or decided on outdated state.
    pub(super) async fn compute_as_follower(
        &self,
        leader: NodeId,
        request: &RequestMetadata,
        context: &mut RequestContext,
        body: &dyn DynRequest<N>,
        watch: &watch::Receiver<Option<(u64, NodeId)>>,
    ) -> Option<AttemptOutcome> {
        let kind = body.kind();
        let committer = self.records.committer(leader, request);
        let on_follower = RequestProgress::on_follower(committer);
        let before = std::mem::replace(&mut context.progress, on_follower);
        let result = {
            let attempt = pin!(timeout_at(
                request.deadline,
                envelope::execute_locally(self.node(), body, context)
            ));
            unless_leader_changes(attempt, watch, leader, kind).await
        };
        let leaf = std::mem::replace(&mut context.progress, before).leaf;
        let (label, outcome) = match result {
            None | Some(Err(_) | Ok(Err(Error::OutcomeUnknown))) => {
                (FollowerOutcome::Unknown, Some(AttemptOutcome::Retry(AttemptError::Unknown)))
            }
            Some(Ok(Err(_))) if leaf.is_none() => (FollowerOutcome::Forwarded, None),
            Some(Ok(result)) => {
                context.progress.leaf = leaf;
                let result = result.map_err(Into::into);
                (FollowerOutcome::Served, Some(AttemptOutcome::Completed(result)))
            }
        };
        FOLLOWER_OPERATIONS[label].inc();
        outcome
    }
}
