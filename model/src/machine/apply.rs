//! The one function that changes the state.
//!
//! Every replica applies the same commands in the same order and must end with the same bytes, so
//! this reads nothing but the command, its index and the records.

use std::collections::BTreeSet;

use model_types::{Revision, Time};

use super::applying::{Applying, Stop};
use super::change::Change;
use super::clock::MAX_JUMP;
use super::command::{Answer, Command, Outcome};
use super::memory;
use super::principal::Principal;
use super::receipt::Receipt;
use super::records::{Broken, Changes, Records, read};
use super::reject::Reject;
use crate::at;
use crate::cluster::FORMAT_OLDEST;

/// The largest record that a change may bring in. Stores keep records up to 4 KiB well; the rest is
/// left for states, times and memories to grow into.
const MAX_BROUGHT: usize = 3_900;

/// What a command does to the state and to the audit log.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Effects {
    pub changes: Changes,
    /// A [bundle](merkle_log::bundle) of entries of the audit log, which stores them as they are.
    pub leaves: Vec<u8>,
    /// The index of the leaf that records the command. That of a repeated operation is an older one.
    pub recorded: Option<u64>,
    /// The change was made now: it was neither rejected nor remembered.
    pub is_made: bool,
}

/// Applies the committed command at this term and index. Equal records given equal commands stay equal,
/// and a rejected command changes nothing but the audit log.
///
/// # Errors
/// `Broken` when a record does not decode: the replica must stop, for it can not decide.
pub fn apply(
    records: &impl Records,
    (term, index): (u64, u64),
    command: &Command,
) -> Result<(Effects, Outcome), Broken> {
    if let Some((outcome, recorded)) = memory::repeated(records, command.operation)? {
        return Ok((Effects { recorded, ..Effects::default() }, outcome));
    }
    let now = read::<Time>(records, &at::clock())?.unwrap_or_default();
    let begin = |now| {
        let (operation, head) = (command.operation, read(records, &at::audit_head())?);
        let by = command.by.clone();
        Ok(Applying { term, operation, by, head, ..Applying::new(records, Revision(index), now) })
    };
    let mut applying = begin(now)?;
    let outcome = match applying.run(command) {
        Ok((answer, _)) if answer.replayed => Ok(answer),
        Ok((answer, recorded)) => {
            return Ok((Effects { recorded, is_made: true, ..applying.finish() }, Ok(answer)));
        }
        Err(Stop::Rejected(reject)) => Err(reject),
        Err(Stop::Broken(broken)) => return Err(broken),
    };
    // The proposer repeats what is refused for its clock.
    if command.by == Principal::Cluster || matches!(outcome, Err(Reject::ClockAhead { .. })) {
        return Ok((Effects::default(), outcome));
    }
    let mut applying = begin(command.at.clamp(now, now.plus(MAX_JUMP)))?;
    applying.append_owed();
    let recorded = match &outcome {
        Ok(answer) => {
            applying.append_change(command, merkle_log::Outcome::Replayed, Ok(&answer.receipt))
        }
        Err(reject) => applying.append_change(command, reject.outcome(), Err(reject.code())),
    }?;
    Ok((Effects { recorded, ..applying.finish() }, outcome))
}

impl<R: Records> Applying<'_, R> {
    fn run(&mut self, command: &Command) -> Result<(Answer, Option<u64>), Stop> {
        if let Some(answer) = self.recall(command)? {
            return Ok((answer, None));
        }
        self.advance(command)?;
        self.append_owed();
        self.vouch(&command.by)?;
        if let Some(basis) = command.basis()
            && let Some(what) = basis.moved(&self.draft, self.now, &mut BTreeSet::new())?
        {
            return Err(Reject::Superseded(what.into()).into());
        }
        // Before room is asked for: what is over takes none.
        self.expire(command)?;
        self.make_room(command)?;
        self.gate(command)?;
        let receipt = self.change(&command.change)?;
        let recorded = if has_leaf(command) {
            self.append_change(command, merkle_log::Outcome::Done, Ok(&receipt))?
        } else {
            None
        };
        self.remember(command, &receipt, recorded)?;
        self.bound(command)?;
        Ok((Answer { receipt, replayed: false }, recorded))
    }

    fn append_owed(&mut self) {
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

    /// Refuses what the format in force does not know yet.
    fn gate(&self, command: &Command) -> Result<(), Stop> {
        if command.change.format() > FORMAT_OLDEST {
            command.change.fits_format(self.cluster()?.format)?;
        }
        Ok(())
    }

    fn change(&mut self, change: &Change) -> Result<Receipt, Stop> {
        match change {
            Change::Key(change) => self.change_keys(change),
            Change::Kek(change) => self.change_kek(change),
            Change::Member(change) => self.change_members(change),
            Change::Join(change) => self.change_joins(change),
            Change::Kit(change) => self.change_kits(change),
            Change::Authority(change) => self.change_authority(change),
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
        }
    }

    /// Refuses what brings in more than a record may hold. Only what brings text of its proposer
    /// is refused, and with room to spare, so that size never stands in the way of a revocation.
    fn bound(&self, command: &Command) -> Result<(), Stop> {
        let bytes = self.draft.largest();
        if command.change.brings_text() && bytes > MAX_BROUGHT {
            let why = format!("that takes {bytes} bytes, at most {MAX_BROUGHT} are kept");
            return Err(Reject::Invalid(why).into());
        }
        Ok(())
    }
}

/// What the cluster does to the audit log itself writes leaves of its own, or none.
fn has_leaf(Command { by, change, .. }: &Command) -> bool {
    *by != Principal::Cluster || !(change.is_routine() || matches!(change, Change::Audit(_)))
}
