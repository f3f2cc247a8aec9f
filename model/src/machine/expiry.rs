//! The queue of records to delete when they expire.

use model_types::{OperationId, Time};
use serde::{Deserialize, Serialize};

use super::command::Idempotency;
use super::context::ApplyContext;
use super::principal::Principal;
use super::tables::{self, record_key};

#[derive(Deserialize, Serialize)]
pub(crate) enum ExpiryEntry {
    Operation(OperationId),
    IdempotencyKey {
        by: Principal,
        idempotency: Idempotency,
    },
    /// The storage key of a record, such as a token, to delete if the expiry time stored in that
    /// record has passed.
    Record(Vec<u8>),
}

impl ApplyContext<'_> {
    /// Schedules an expiry check for `record` at time `end`.
    pub(crate) fn schedule_expiry(&mut self, end: Option<Time>, record: Vec<u8>) {
        if let Some(end) = end {
            let queue_key = record_key(tables::EXPIRY, &[&end.0.to_be_bytes(), &record]);
            self.draft.put(queue_key, &ExpiryEntry::Record(record));
        }
    }
}
