//! Deduplicates commands: by operation id for internal retries, and by `Idempotency-Key` for client
//! retries.
//!
//! Only successful results are stored. A rejected command changed nothing, so its retry is
//! evaluated again.

use serde::{Deserialize, Serialize};

use model_types::{Namespace, OperationId, Span, Time, TokenId};

use super::change::Change;
use super::command::{Answer, Command, Idempotency, Outcome};
use super::context::{Applying, Stop};
use super::expiry::Expiring;
use super::principal::Principal;
use super::receipt::Receipt;
use super::records::{Broken, Records, parse, read};
use super::reject::Reject;
use super::tables::{self, key_of, time_of};
use crate::at;
use crate::cluster::{ClusterChange, Settings};

/// How long an operation id is kept for deduplication. This is far longer than any node retries.
const OPERATION_WINDOW: Span = Span(10 * 60 * 1000);
/// The maximum number of unexpired idempotency keys per principal.
const MOST_ANSWERED: u64 = 10_000;
/// Expired records removed with each change: more than a change adds, so none pile up.
const SWEPT_AT_ONCE: usize = 4;
/// The number of expired records that each periodic `Tick` command removes.
const SWEPT_BY_TICK: usize = 256;

#[derive(Deserialize, Serialize)]
pub(crate) struct Answered {
    fingerprint: [u8; 32],
    memory: Memory,
}

#[derive(Deserialize, Serialize)]
pub(crate) enum Memory {
    Kept(Receipt),
    /// The response contained a secret, so only the credential's id is stored.
    Secret(TokenId),
    /// A stored result together with the index of its audit leaf.
    Recorded(Box<Memory>, u64),
}

impl Memory {
    fn of(receipt: &Receipt) -> Self {
        match receipt {
            Receipt::Token(token) => Self::Secret(token.id),
            Receipt::JoinToken(token) => Self::Secret(token.id),
            Receipt::Secret(id) => Self::Secret(*id),
            Receipt::Done
            | Receipt::Binding(_)
            | Receipt::Machine(_)
            | Receipt::Namespace(_)
            | Receipt::Put(_)
            | Receipt::Key(_)
            | Receipt::Version { .. }
            | Receipt::Join(_)
            | Receipt::Member(_)
            | Receipt::Epoch(_)
            | Receipt::Rewrapped(_)
            | Receipt::Settings(..)
            | Receipt::KekPolicy(..)
            | Receipt::Verdicts(_)
            | Receipt::Sink(_)
            | Receipt::Kit(_) => Self::Kept(receipt.clone()),
        }
    }

    fn answer(self, replayed: bool) -> Result<Answer, Reject> {
        match self {
            Self::Kept(receipt) => Ok(Answer { receipt, replayed }),
            Self::Secret(id) => Err(Reject::AlreadyDone { id }),
            Self::Recorded(memory, _) => memory.answer(replayed),
        }
    }
}

/// Returns the stored result and audit leaf index if this operation was already applied.
pub(super) fn repeated(
    records: &impl Records,
    operation: OperationId,
) -> Result<Option<(Outcome, Option<u64>)>, Broken> {
    Ok(read::<Memory>(records, &at::done(operation))?.map(|memory| {
        let leaf = if let Memory::Recorded(_, leaf) = memory { Some(leaf) } else { None };
        (memory.answer(false), leaf)
    }))
}

impl<R: Records> Applying<'_, R> {
    /// Returns the stored result of an earlier command with the same idempotency key.
    pub(super) fn recall(&self, command: &Command) -> Result<Option<Answer>, Stop> {
        let Some(Idempotency { namespace, key, fingerprint }) = named(command) else {
            return Ok(None);
        };
        let record = at::answered(&command.by, namespace, key);
        match read::<Answered>(&self.draft, &record)? {
            None => Ok(None),
            Some(answered) if answered.fingerprint != *fingerprint => {
                Err(Reject::IdempotencyKeyReused.into())
            }
            Some(answered) => Ok(Some(answered.memory.answer(true)?)),
        }
    }

    /// Counts the command's idempotency key against the caller's limit, and rejects the command if
    /// the limit is reached.
    pub(super) fn make_room(&mut self, command: &Command) -> Result<(), Stop> {
        if named(command).is_none() {
            return Ok(());
        }
        let record = at::answered_count(&command.by);
        let live = read::<u64>(&self.draft, &record)?.unwrap_or(0);
        if live >= MOST_ANSWERED {
            return Err(Reject::TooManyIdempotencyKeys.into());
        }
        self.draft.put(record, &(live + 1));
        Ok(())
    }

    pub(super) fn remember(
        &mut self,
        command: &Command,
        receipt: &Receipt,
        leaf: Option<u64>,
    ) -> Result<(), Stop> {
        // The cluster's own changes use compare-and-set, so they are safe to repeat without
        // deduplication.
        if command.by == Principal::Cluster {
            return Ok(());
        }
        let memory = match leaf {
            Some(leaf) => Memory::Recorded(Box::new(Memory::of(receipt)), leaf),
            None => Memory::of(receipt),
        };
        self.draft.put(at::done(command.operation), &memory);
        self.draft.put(
            at::expiry(self.now.plus(OPERATION_WINDOW), command.operation),
            &Expiring::Operation(command.operation),
        );
        if let Some(idempotency) = named(command) {
            let settings = read::<Settings>(&self.draft, &at::settings())?.unwrap_or_default();
            let window = settings.idempotency_window;
            let record = at::answered(&command.by, &idempotency.namespace, &idempotency.key);
            let memory = Memory::of(receipt);
            self.draft.put(record, &Answered { fingerprint: idempotency.fingerprint, memory });
            self.draft.put(
                at::expiry(self.now.plus(window), command.operation),
                &Expiring::Answered { by: command.by.clone(), idempotency: idempotency.clone() },
            );
        }
        Ok(())
    }

    /// Deletes a bounded number of expired records.
    pub(super) fn expire(&mut self, command: &Command) -> Result<(), Stop> {
        // Audit-only commands add no expiring records, and are too frequent to scan the queue each
        // time.
        if command.change.is_record() {
            return Ok(());
        }
        let is_tick = matches!(command.change, Change::Cluster(ClusterChange::Tick(_)));
        let most = if is_tick { SWEPT_BY_TICK } else { SWEPT_AT_ONCE };
        for (record, value) in self.draft.scan(&at::expiries(), None, most)? {
            if at::parse_expiry(&record)? > self.now {
                break;
            }
            match parse::<Expiring>(&record, &value)? {
                Expiring::Operation(operation) => self.draft.remove(at::done(operation)),
                Expiring::Record(lapsed) => self.lapse(lapsed)?,
                Expiring::Answered { by, idempotency } => {
                    let count = at::answered_count(&by);
                    let live = read::<u64>(&self.draft, &count)?.unwrap_or(1);
                    match live.saturating_sub(1) {
                        0 => self.draft.remove(count),
                        left => self.draft.put(count, &left),
                    }
                    let Idempotency { namespace, key, .. } = idempotency;
                    self.draft.remove(at::answered(&by, &namespace, &key));
                }
            }
            self.draft.remove(record);
        }
        Ok(())
    }
}

/// Returns the command's idempotency key. The cluster's own commands never have one.
fn named(command: &Command) -> Option<&Idempotency> {
    command.idempotency.as_ref().filter(|_| command.by != Principal::Cluster)
}

/// Storage keys of the deduplication and expiry records.
pub(crate) mod place {
    use super::{Broken, Namespace, OperationId, Principal, Time, key_of, tables, time_of};

    pub(crate) fn done(operation: OperationId) -> Vec<u8> {
        key_of(tables::DONE, &[&operation.0])
    }
    /// The storage key for an idempotency key. NUL is a safe separator because principals and
    /// namespaces cannot contain it.
    pub(crate) fn answered(principal: &Principal, namespace: &Namespace, key: &str) -> Vec<u8> {
        let principal = principal.to_string();
        let parts = [principal.as_bytes(), &[0], namespace.as_bytes(), &[0], key.as_bytes()];
        key_of(tables::ANSWERED, &parts)
    }
    pub(crate) fn answered_count(principal: &Principal) -> Vec<u8> {
        key_of(tables::ANSWERED_COUNT, &[principal.to_string().as_bytes()])
    }
    pub(crate) fn expiry(at: Time, operation: OperationId) -> Vec<u8> {
        key_of(tables::EXPIRY, &[&at.0.to_be_bytes(), &operation.0])
    }
    pub(crate) fn expiries() -> Vec<u8> {
        vec![tables::EXPIRY]
    }
    /// Extracts the expiry time from the storage key of an expiry queue entry.
    pub(crate) fn parse_expiry(record: &[u8]) -> Result<Time, Broken> {
        time_of(record, 1)
    }
}
