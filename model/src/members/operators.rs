//! Replaces the set of operators, the people whose signatures admit cluster members. The signatures
//! on the replacement are not checked here: each node verifies them before it trusts the new
//! operators.

use std::collections::{BTreeMap, BTreeSet};

use model_types::Name;
use trust::{KitStatement, MemberStatement, Operators, OperatorsLink, OperatorsStatement, decode};

use super::state::MembershipState;
use super::view;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject, tables};
use crate::{at, kits};

impl ApplyContext<'_> {
    pub(crate) fn rotate_operators(&mut self, link: &OperatorsLink) -> Result<Receipt, ApplyError> {
        let mut cluster = self.cluster()?;
        let statement: OperatorsStatement = decode(&link.statement)
            .map_err(|error| Reject::Invalid(format!("the operators' statement: {error}")))?;
        let links = view::operators_links(&self.draft)?.len();
        let next = u32::try_from(links).unwrap_or(u32::MAX).saturating_add(1);
        if statement.lineage != cluster.lineage {
            return Err(Reject::Invalid("the statement is for another lineage".into()).into());
        }
        if statement.number != next || statement.before != cluster.operators {
            let message = "the operators have changed in the meantime: prepare the change again";
            return Err(Reject::WrongState(message.into()).into());
        }
        statement.after.check().map_err(|error| Reject::Invalid(error.to_string()))?;
        if statement.after.keys.len() > Operators::MAX {
            return Err(Reject::Invalid(format!("at most {} operators", Operators::MAX)).into());
        }
        // The new operators must endorse the admission of every current member. Nodes would stop
        // trusting a member that was left out, and the cluster could lose its quorum.
        let is_endorsed = |purpose, bytes: &[u8]| {
            statement.vouched.contains(&OperatorsStatement::endorsement_digest(purpose, bytes))
        };
        for member in view::members(&self.draft)? {
            let is_removed = member.standing == MembershipState::Removed;
            if !is_removed && !is_endorsed(MemberStatement::ENDORSEMENT_LABEL, &member.statement) {
                let message =
                    format!("node {} is not in the statement: prepare it again", member.node);
                return Err(Reject::WrongState(message).into());
            }
        }
        for kit in kits::view::kits(&self.draft)? {
            if !is_endorsed(KitStatement::ENDORSEMENT_LABEL, &kit.statement) {
                let message = "a recovery kit is not in the statement: prepare it again";
                return Err(Reject::WrongState(message.into()).into());
            }
        }
        // Delete all admission grants (advance approvals for nodes to join), because the operators
        // who signed them are being replaced.
        for (record, _) in self.draft.scan(&[tables::GRANT], None, usize::MAX)? {
            self.draft.remove(record);
        }
        self.draft.put(at::operators_link(statement.number), link);
        cluster.operators = statement.after;
        cluster.revision = self.revision;
        self.draft.put(at::cluster(), &cluster);
        Ok(Receipt::Done)
    }

    pub(crate) fn name_operators(
        &mut self,
        new: &BTreeMap<[u8; 32], Name>,
    ) -> Result<Receipt, ApplyError> {
        let operators = self.cluster()?.operators.keys;
        let mut names = view::operator_names(&self.draft)?;
        if let Some(key) = new.keys().find(|key| !operators.contains(key)) {
            return Err(Reject::Invalid(format!(
                "{} is not an operator of this cluster",
                hex::encode(key)
            ))
            .into());
        }
        names.retain(|key, _| operators.contains(key));
        names.extend(new.clone());
        if names.values().collect::<BTreeSet<_>>().len() < names.len() {
            return Err(Reject::Invalid("each operator must have a different name".into()).into());
        }
        self.draft.put(at::operator_names(), &names);
        Ok(Receipt::Done)
    }
}
