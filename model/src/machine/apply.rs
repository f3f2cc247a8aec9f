//! The one function that changes the state.
//!
//! Every replica applies the same commands in the same order and must end with the same bytes, so
//! this reads nothing but the command, its index and the records.

use model_types::{Revision, Time};

use super::change::Change;
use super::clock::CLOCK_JUMP_MAX;
use super::command::{Command, CommandResponse, Outcome};
use super::context::{ApplyContext, ApplyError};
use super::deduplication;
use super::principal::Principal;
use super::receipt::Receipt;
use super::records::{Changes, Records, StateReadError, read};
use super::reject::Reject;
use super::tables;
use crate::at;
use crate::cluster::FORMAT_OLDEST;
use crate::operations::ValidatedReads;

/// The maximum size of a state record that contains caller-supplied text. The storage engine works
/// best with records of up to 4 KiB. The difference leaves room for the record to gain timestamps
/// later, or to be embedded in a stored command result.
const RECORD_BYTES_MAX: usize = 3_900;
/// From state format 6 on, the limit for the records in [`LARGE_RECORD_TABLES`].
const LARGE_RECORD_BYTES_MAX: usize = 20 * 1024;
/// The tables whose records can contain a credential's groups, or the material of an opaque key.
/// Few of them are large.
const LARGE_RECORD_TABLES: [u8; 5] = [
    tables::TOKEN_DETAILS,
    tables::KEY_GRANT,
    tables::GROUP_OBSERVATION,
    tables::APPROVAL,
    tables::VERSION,
];

/// What a command does to the state and to the audit log.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Effects {
    pub changes: Changes,
    /// The new audit leaves, as a [bundle](merkle_log::bundle) that the audit log stores unchanged.
    pub leaves: Vec<u8>,
    /// The index of the audit leaf that records this command. If the command is a retry of one that
    /// was already applied, this is the leaf of that earlier command.
    pub recorded: Option<u64>,
    /// Whether the change took effect now, as opposed to being rejected or recognized as a retry.
    pub is_applied: bool,
}

/// Applies the committed command at this Raft term and index. The result is deterministic, and a
/// rejected command changes only the audit log.
///
/// # Errors
///
/// Returns [`StateReadError`] if a record cannot be decoded. The replica must then stop.
pub fn apply(
    records: &dyn Records,
    (term, index): (u64, u64),
    command: &Command,
) -> Result<(Effects, Outcome), StateReadError> {
    if let Some((outcome, recorded)) =
        deduplication::find_applied_operation(records, command.operation)?
    {
        return Ok((Effects { recorded, ..Effects::default() }, outcome));
    }
    let now = read::<Time>(records, &at::clock())?.unwrap_or_default();
    let new_context = |now| {
        let operation = command.operation;
        let head = read(records, &at::audit_head())?;
        let by = command.by.clone();
        Ok(ApplyContext {
            term,
            operation,
            by,
            head,
            ..ApplyContext::new(records, Revision(index), now)
        })
    };
    let mut context = new_context(now)?;
    let outcome = match context.run(command) {
        Ok((response, _)) if response.replayed => Ok(response),
        Ok((response, recorded)) => {
            return Ok((Effects { recorded, is_applied: true, ..context.finish() }, Ok(response)));
        }
        Err(ApplyError::Rejected(reject)) => Err(reject),
        Err(ApplyError::Unreadable(error)) => return Err(error),
    };
    // The command was rejected or was a duplicate. Do not audit that if the cluster itself issued
    // the command, or if its timestamp was too far ahead (`ClockAhead`), in which case it will be
    // proposed again.
    if command.by == Principal::Cluster || matches!(outcome, Err(Reject::ClockAhead { .. })) {
        return Ok((Effects::default(), outcome));
    }
    let mut context = new_context(command.at.clamp(now, now.plus(CLOCK_JUMP_MAX)))?;
    context.append_pending_leaf();
    let recorded = match &outcome {
        Ok(response) => {
            context.append_change(command, merkle_log::Outcome::Replayed, Ok(&response.receipt))
        }
        Err(reject) => context.append_change(command, reject.outcome(), Err(reject.code())),
    }?;
    Ok((Effects { recorded, ..context.finish() }, outcome))
}

impl ApplyContext<'_> {
    fn run(&mut self, command: &Command) -> Result<(CommandResponse, Option<u64>), ApplyError> {
        if let Some(response) = self.find_idempotent_result(command)? {
            return Ok((response, None));
        }
        self.advance_clock(command)?;
        self.append_pending_leaf();
        self.check_caller(&command.by)?;
        if let Some(read_set) = command.read_set()
            && let Some(conflict) =
                read_set.find_conflict(&self.draft, self.now, &mut ValidatedReads::default())?
        {
            return Err(Reject::Superseded(conflict.into()).into());
        }
        // Delete expired records, such as tokens and idempotency keys, before applying the command,
        // so that they do not count against quotas.
        self.expire(command)?;
        self.reserve_idempotency_key(command)?;
        self.check_format(command)?;
        let receipt = self.change(&command.change)?;
        self.count_signature(&command.change)?;
        self.record_public_keys(&command.change)?;
        let recorded = if has_leaf(command) {
            self.append_change(command, merkle_log::Outcome::Done, Ok(&receipt))?
        } else {
            None
        };
        self.store_result(command, &receipt, recorded)?;
        self.check_record_size(command)?;
        self.record_people(&command.change)?;
        if let Some(id) = command.read_set().and_then(crate::ReadSet::approval) {
            self.execute_approval(id, &command.by, command.operation)?;
        }
        self.track_requesters(command)?;
        self.record_history()?;
        self.note_unsaved_change(&command.change)?;
        Ok((CommandResponse { receipt, replayed: false }, recorded))
    }

    fn append_pending_leaf(&mut self) {
        if let Some(leaf) = self.head.as_mut().and_then(|head| head.owed.take()) {
            self.append(*leaf);
        }
    }

    fn finish(mut self) -> Effects {
        if let Some(head) = self.head.filter(|_| !self.leaves.is_empty()) {
            self.draft.put(at::audit_head(), &head);
        }
        Effects { changes: self.draft.into_changes(), leaves: self.leaves, ..Effects::default() }
    }

    /// Rejects a change that the active state format does not support yet.
    fn check_format(&self, command: &Command) -> Result<(), ApplyError> {
        if command.change.format() > FORMAT_OLDEST {
            command.change.check_format(self.cluster()?.format)?;
        }
        Ok(())
    }

    fn change(&mut self, change: &Change) -> Result<Receipt, ApplyError> {
        match change {
            Change::Key(change) => self.change_keys(change),
            Change::Kek(change) => self.change_kek(change),
            Change::Member(change) => self.change_members(change),
            Change::Join(change) => self.change_joins(change),
            Change::Kit(change) => self.change_kits(change),
            Change::ClusterCa(change) => self.change_cluster_ca(change),
            Change::Access(change) => self.change_access(change),
            Change::Exposure(change) => self.change_exposures(change),
            Change::Succession(change) => self.change_succession(change),
            Change::Cluster(change) => self.change_cluster(change),
            Change::Audit(change) => self.change_audit(change),
            Change::Use(change) => self.change_uses(change),
            Change::Sink(change) => self.change_sinks(change),
            Change::Witness(change) => self.change_witnesses(change),
            Change::Namespace(change) => self.change_namespaces(change),
            Change::Policy(change) => self.change_policies(change),
            Change::Issuer(change) => self.change_issuers(change),
            Change::Approval(change) => self.change_approvals(change),
            Change::Backup(change) => self.change_backups(change),
            Change::Ca(change) => self.change_cas(change),
            Change::CaAccess(change) => self.change_ca_access(change),
            Change::Acme(change) => self.change_acme(change),
        }
    }

    /// Rejects a command that stores caller-supplied text if it writes an oversized record. Other
    /// commands are not checked, so that disabling a key or revoking access never fails because of
    /// size. The limit leaves room for what they add.
    fn check_record_size(&self, command: &Command) -> Result<(), ApplyError> {
        if !command.change.stores_caller_text() {
            return Ok(());
        }
        // A key's attributes have a limit of their own.
        let sizes = self.draft.record_sizes().filter(|(table, _)| *table != tables::KEY_ATTRIBUTES);
        let mut oversized: Vec<_> = sizes.filter(|(_, bytes)| *bytes > RECORD_BYTES_MAX).collect();
        oversized.sort_unstable_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        for (table, bytes) in oversized {
            let may_be_large = LARGE_RECORD_TABLES.contains(&table) && self.has_format_6()?;
            let max = if may_be_large { LARGE_RECORD_BYTES_MAX } else { RECORD_BYTES_MAX };
            if bytes > max {
                let message =
                    format!("the record takes {bytes} bytes, but must take at most {max}");
                return Err(Reject::Invalid(message).into());
            }
        }
        Ok(())
    }
}

/// Whether `apply` writes a generic audit leaf for this command. It does not for the cluster's
/// routine background commands and audit log maintenance, whose handlers write their own leaves or
/// none.
fn has_leaf(Command { by, change, .. }: &Command) -> bool {
    *by != Principal::Cluster || !(change.is_routine() || matches!(change, Change::Audit(_)))
}
