//! Lets operators list and approve join requests.

use std::sync::Arc;

use model::{ApproveJoin, Enrolment, Join, Member, view};
use model_types::NodeId;
use pipeline::{ChangeCluster, Changed, Error, Invocation, ReadCluster, Seen};
use trust::signature::MEMBER;

use super::replacement::Places;
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::membership::signature_error::unsigned;

/// Lists and approves join requests.
#[derive(Clone, Debug)]
pub struct Approvals {
    handles: Handles,
    roster: Arc<Roster>,
    places: Places,
}

impl Approvals {
    pub(crate) fn new(handles: Handles, roster: Arc<Roster>, places: Places) -> Self {
        Self { handles, roster, places }
    }

    pub async fn list(
        &self,
        invocation: &mut Invocation,
    ) -> Result<Seen<Vec<(Join, Option<Enrolment>)>>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(invocation, |view| {
                let joins = view::joins(view)?.into_iter();
                let with = |join: Join| {
                    let enrolment = view::enrolment(view, join.node)?;
                    Ok((join, enrolment))
                };
                joins.map(with).collect()
            })
            .await
    }

    /// Admits a node. `signatures` is the concatenation of the operators' 64-byte signatures over
    /// `statement`. They are verified before the change is proposed, and again by every node.
    pub async fn approve(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        statement: Vec<u8>,
        signatures: &[u8],
    ) -> Result<Changed<Member>, Error> {
        let (permit, _) = self
            .handles
            .requests
            .decide::<ChangeCluster, _>(invocation, |view| {
                view::join(view, node)?
                    .ok_or_else(|| Error::NotFound(format!("the join of node {node}").into()))
            })
            .await?;
        let signatures =
            trust::attribute(&self.roster.pinned().operators.keys, MEMBER, &statement, signatures);
        if let Err(refused) = self.roster.pinned().verify_member(node, &statement, &signatures) {
            tracing::warn!(node = node.0, %refused, "rejected a join approval that lacks valid operator signatures");
            return Err(unsigned(&refused));
        }
        if let Some(replaced) = self.places.replaced_by(node)? {
            self.places.may_go(replaced).await?;
        }
        let change = ApproveJoin { node, statement, signatures };
        self.handles.requests.commit(invocation, permit, change).await
    }
}
