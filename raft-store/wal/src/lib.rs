//! A write-ahead log that stores entries, a vote, and the commit and purge positions. It
//! distinguishes a torn tail from corruption.
//!
//! A single thread does group commit: it writes all queued requests with one `pwrite` and one
//! `fdatasync`, then reports success in order. Segments are preallocated and recycled, so an fsync
//! never has to journal a new file size. After a crash, either all acknowledged data is recovered
//! or opening fails with an [`OpenError`]. Corrupt data is never treated as missing or replaced by
//! older data.
//!
//! A crash can leave the last batch incomplete. Recovery has three kinds of evidence that data was
//! durable:
//!
//! - Every record stores the offset that was durable when it was written.
//! - Every segment except the last has an end record.
//! - The tail marker, a separate file named `tail`, stores a synced position and the vote.
//!
//! A bad record beyond all three is a torn tail and is trimmed. Any other is corruption. Corruption
//! of the last batch therefore looks like a torn tail until the marker covers it. The marker is
//! updated on votes, new segments, purges and shutdown, and after [`Options::idle_mark`] without
//! writes.
//!
//! This crate does not lock the directory, retry a failed fsync (stop the process instead), repair
//! or encrypt data, interpret payloads, or detect a directory restored from an older copy.

#![forbid(unsafe_code)]

mod entry;
mod error;
mod exhaustion;
pub mod fault;
mod files;
mod format;
mod index;
mod journal;
mod log;
mod metadata;
mod recover;
mod segment;
mod sync_times;
mod tail;
#[cfg(test)]
mod tests;
mod writer;

pub use entry::{Entry, LogOwner, LogState, Options, PurgePoint, RecoveredLog, Stats};
pub use error::{OpenError, ReadError, WriteError};
pub use exhaustion::is_resource_exhausted;
pub use files::{DataFile, Files, RealFiles};
pub use log::Log;
pub use writer::WriteCallback;
