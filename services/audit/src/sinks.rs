//! Delivers audit records to external sinks. Delivery reads the audit log from a replicated
//! position, so an unreachable sink needs no queue and only costs periodic retries.

mod delivery;
mod filter;
mod operations;
mod options;
mod positions;
mod secrets;

pub(crate) use positions::SinkPositions;
