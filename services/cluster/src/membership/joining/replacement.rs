//! Checks whether a joining node may replace the member with the same name.
//!
//! The old member must be unreachable, and removing it must not reduce fault tolerance. One log
//! entry removes the old member and adds the new one.

use std::time::Duration;

use model::{MembershipState, view};
use model_types::NodeId;
use pipeline::Error;

use crate::handles::Handles;
use crate::membership::members::removal_risk;
use crate::peer::client::PeerClient;
use crate::protocol::MemberRequest;
use crate::status::poller::StatusPoller;

/// A member that does not respond within this time is considered stopped.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct ReplacementChecker {
    pub(crate) handles: Handles,
    pub(crate) peer_client: PeerClient,
    pub(crate) status_poller: StatusPoller,
}

impl ReplacementChecker {
    /// Checks that the member is unreachable and that removing it does not reduce fault tolerance.
    pub(crate) async fn check_replaceable(&self, node: NodeId) -> Result<(), Error> {
        let is_running = node == self.handles.local.node_id()
            || self.peer_client.call(node, &MemberRequest::Clock, LIVENESS_TIMEOUT).await.is_ok();
        let label = self.handles.local.node_label(node);
        if is_running {
            return Err(Error::WrongState(
                format!("{label} is still running: stop it first, then replace it").into(),
            ));
        }
        let survey = self.status_poller.survey().await?;
        match removal_risk(&survey.voter_sets, node) {
            Some(reason) => Err(Error::WrongState(format!("{label} is needed: {reason}").into())),
            None => Ok(()),
        }
    }

    /// Returns the member that the joining `node` replaces, unless it has already been removed.
    pub(crate) fn replaced_by(&self, node: NodeId) -> Result<Option<NodeId>, Error> {
        self.handles.local.read(|view| {
            let enrolment = view::enrolment(view, node)?;
            let Some(replaced) = enrolment.and_then(|enrolment| enrolment.replaces) else {
                return Ok(None);
            };
            let member = view::member(view, replaced)?;
            Ok(member
                .filter(|member| member.standing != MembershipState::Removed)
                .map(|member| member.node))
        })
    }
}
