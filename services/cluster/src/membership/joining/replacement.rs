//! Checks whether a joining node may replace the member with the same name.
//!
//! The old member must be unreachable, and removing it must not reduce fault tolerance. One log
//! entry removes the old member and adds the new one.

use std::time::Duration;

use model::{Standing, view};
use model_types::NodeId;
use pipeline::Error;

use crate::handles::Handles;
use crate::membership::members::loses;
use crate::peer::client::Messenger;
use crate::protocol::Message;
use crate::status::poller::Surveyor;

/// A member that does not respond within this time is considered stopped.
const ANSWERS: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct Places {
    pub(crate) handles: Handles,
    pub(crate) messenger: Messenger,
    pub(crate) surveyor: Surveyor,
}

impl Places {
    /// Checks that the member is unreachable and that removing it does not reduce fault tolerance.
    pub(crate) async fn may_go(&self, node: NodeId) -> Result<(), Error> {
        let answers = node == self.handles.local.node_id()
            || self.messenger.call(node, &Message::Clock, ANSWERS).await.is_ok();
        if answers {
            return Err(Error::WrongState(
                format!("node {node} is still running: stop it first, then replace it").into(),
            ));
        }
        let survey = self.surveyor.survey().await?;
        match loses(&survey.halves, node) {
            Some(why) => Err(Error::WrongState(format!("node {node} is needed: {why}").into())),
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
                .filter(|member| member.standing != Standing::Removed)
                .map(|member| member.node))
        })
    }
}
