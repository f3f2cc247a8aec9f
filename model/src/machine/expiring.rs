//! The queue of what goes when its time is over.

use model_types::{OperationId, Time};
use serde::{Deserialize, Serialize};

use super::applying::Applying;
use super::command::Idempotency;
use super::principal::Principal;
use super::records::Records;
use super::tables::{self, key_of};

#[derive(Deserialize, Serialize)]
pub(crate) enum Expiring {
    Operation(OperationId),
    Answered {
        by: Principal,
        idempotency: Idempotency,
    },
    /// The key of a record that has a time of its own.
    Record(Vec<u8>),
}

impl<R: Records> Applying<'_, R> {
    /// Has a record looked at again when its time is over.
    pub(crate) fn lapse_at(&mut self, end: Option<Time>, record: Vec<u8>) {
        if let Some(end) = end {
            let place = key_of(tables::EXPIRY, &[&end.0.to_be_bytes(), &record]);
            self.draft.put(place, &Expiring::Record(record));
        }
    }
}
