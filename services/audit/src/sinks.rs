//! Delivers audit records to external systems (sinks). Each sink's progress is an index into the
//! audit log, stored in the replicated state. Records for an unreachable sink need no queue,
//! because each retry reads them from the log again.

mod delivery;
mod filter;
mod operations;
mod options;
mod positions;
mod secrets;

pub(crate) use positions::SinkPositions;
