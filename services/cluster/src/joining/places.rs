//! Whose place a new node takes.
//!
//! A place is taken by a node of the same name. The member must not answer any more, and the removal must
//! not hurt what `survives`. The old one goes in the same command in which the new one comes.

use std::time::Duration;

use model::{Standing, view};
use model_types::NodeId;
use pipeline::Error;

use crate::handles::Handles;
use crate::members::loses;
use crate::messenger::Messenger;
use crate::protocol::Message;
use crate::surveyor::Surveyor;

/// A member that still runs answers within this.
const ANSWERS: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct Places {
    pub(crate) handles: Handles,
    pub(crate) messenger: Messenger,
    pub(crate) surveyor: Surveyor,
}

impl Places {
    /// Whether a member's place may be taken: it is silent, and nothing gets worse without it.
    pub(crate) async fn may_go(&self, node: NodeId) -> Result<(), Error> {
        let answers = node == self.handles.local.node_id()
            || self.messenger.call(node, &Message::Clock, ANSWERS).await.is_ok();
        if answers {
            return Err(Error::WrongState(
                format!("node {node} answers still: stop it first, then take its place").into(),
            ));
        }
        let survey = self.surveyor.survey().await?;
        match loses(&survey.halves, node) {
            Some(why) => Err(Error::WrongState(format!("node {node} is needed: {why}").into())),
            None => Ok(()),
        }
    }

    /// The member that goes when this node comes, if it is there still.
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
