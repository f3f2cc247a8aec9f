//! Replaces the set of operators. Signatures are not checked here: each node verifies them before
//! it trusts the new operators.

use trust::{KitStatement, Operators, OperatorsLink, OperatorsStatement, Statement, decode};

use super::state::Standing;
use super::view;
use crate::machine::{Applying, Receipt, Records, Reject, Stop, tables};
use crate::{at, kits};

impl<R: Records> Applying<'_, R> {
    pub(crate) fn rotate_operators(&mut self, link: &OperatorsLink) -> Result<Receipt, Stop> {
        let mut cluster = self.cluster()?;
        let statement: OperatorsStatement = decode(&link.statement)
            .map_err(|error| Reject::Invalid(format!("the operators' statement: {error}")))?;
        let links = view::operators_links(&self.draft)?.len();
        let next = u32::try_from(links).unwrap_or(u32::MAX).saturating_add(1);
        if statement.lineage != cluster.lineage {
            return Err(Reject::Invalid("the statement is for another lineage".into()).into());
        }
        if statement.number != next || statement.before != cluster.operators {
            let why = "the operators have changed in the meantime: prepare the change again";
            return Err(Reject::WrongState(why.into()).into());
        }
        statement.after.check().map_err(|error| Reject::Invalid(error.to_string()))?;
        if statement.after.keys.len() > Operators::MAX {
            return Err(Reject::Invalid(format!("at most {} operators", Operators::MAX)).into());
        }
        // The new operators must endorse every current member. Any other member would become
        // untrusted, which could cost the quorum.
        let vouched = |purpose, bytes: &[u8]| {
            statement.vouched.contains(&OperatorsStatement::vouch(purpose, bytes))
        };
        for member in view::members(&self.draft)? {
            let gone = member.standing == Standing::Removed;
            if !gone && !vouched(Statement::VOUCHED, &member.statement) {
                let why = format!("node {} is not in the statement: prepare it again", member.node);
                return Err(Reject::WrongState(why).into());
            }
        }
        for kit in kits::view::kits(&self.draft)? {
            if !vouched(KitStatement::VOUCHED, &kit.statement) {
                let why = "a recovery kit is not in the statement: prepare it again";
                return Err(Reject::WrongState(why.into()).into());
            }
        }
        // Admission grants signed by the previous operators are no longer valid.
        for (record, _) in self.draft.scan(&[tables::GRANT], None, usize::MAX)? {
            self.draft.remove(record);
        }
        self.draft.put(at::operators_link(statement.number), link);
        cluster.operators = statement.after;
        cluster.revision = self.revision;
        self.draft.put(at::cluster(), &cluster);
        Ok(Receipt::Done)
    }
}
