//! Lets operators list and approve join requests.

use std::sync::Arc;

use model::{ApproveJoin, Enrolment, Join, Member, view};
use model_types::NodeId;
use pipeline::{ChangeCluster, ChangeResponse, Error, ReadCluster, ReadResponse, RequestContext};

use super::replacement::ReplacementChecker;
use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::membership::signature_error::signature_error;

/// Lists and approves join requests.
#[derive(Clone, Debug)]
pub struct JoinApprovals {
    handles: Handles,
    roster: Arc<Roster>,
    replacements: ReplacementChecker,
}

impl JoinApprovals {
    pub(crate) fn new(
        handles: Handles,
        roster: Arc<Roster>,
        replacements: ReplacementChecker,
    ) -> Self {
        Self { handles, roster, replacements }
    }

    /// Lists the requests of nodes to join the cluster. Unless it was made with the older join
    /// protocol, each comes with an `Enrolment`, which says which member verified the node's HSM
    /// and which member, if any, the node replaces.
    pub async fn list(
        &self,
        context: &mut RequestContext,
    ) -> Result<ReadResponse<Vec<(Join, Option<Enrolment>)>>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(context, |view| {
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
        context: &mut RequestContext,
        node: NodeId,
        statement: Vec<u8>,
        signatures: &[u8],
    ) -> Result<ChangeResponse<Member>, Error> {
        let (permit, join) = self
            .handles
            .requests
            .decide::<ChangeCluster, _>(context, |view| {
                view::join(view, node)?
                    .ok_or_else(|| Error::NotFound(format!("the join of node {node}").into()))
            })
            .await?;
        let signatures = trust::identify_signers(
            &self.roster.pinned().operators.keys,
            join.value.statement.signature_domain(),
            &statement,
            signatures,
        );
        if let Err(refused) = self.roster.pinned().verify_member(node, &statement, &signatures) {
            let name = self.handles.local.node_label(node).name;
            tracing::warn!(node = node.0, name, %refused, "rejected a join approval that lacks valid operator signatures");
            return Err(signature_error(&refused));
        }
        if let Some(replaced) = self.replacements.replaced_by(node)? {
            self.replacements.check_replaceable(replaced).await?;
        }
        context.progress.signers = trust::signer_keys(&signatures);
        let change = ApproveJoin { node, statement, signatures };
        self.handles.requests.commit(context, permit, change).await
    }
}
