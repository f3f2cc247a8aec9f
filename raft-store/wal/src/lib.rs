//! An append-only log of numbered entries, a vote and two markers. It distinguishes a torn tail
//! from damage.
//!
//! One thread writes. It takes everything from its queue, writes it with one `pwrite`, syncs it
//! with one `fdatasync`, and only then reports success, in order. Segments are preallocated and
//! recycled, so that a sync never has to journal a new file size. After a crash or a loss of power,
//! everything that was reported durable is found again; if it is not, the log is refused with an
//! [`OpenError`] that says what to do. Damaged data is never treated as absent or replaced by older
//! data.
//!
//! After a crash the last batch may be incomplete. Three things distinguish that from damage: every
//! record carries the offset that was known to be durable when it was written; every segment except
//! the last ends with an end record; and a separate file, `tail`, holds the last synced position
//! and the vote. A bad record above all of these is a torn tail and is trimmed. At or below any of
//! them, it is damage.
//!
//! Deliberately not here: locking the directory, retrying a failed sync (the error is final; the
//! owner should stop the process), repairing damage, encryption, and noticing that a whole
//! directory was restored from an older copy. Damage to the *last unmarked batch* looks like a torn
//! tail. The tail marker is updated at votes, new segments, purges, stops, and after
//! [`Options::idle_mark`] without work. Payloads are opaque bytes; this crate knows neither Raft
//! nor keys.

#![forbid(unsafe_code)]

mod entry;
mod error;
pub mod fault;
mod files;
mod format;
mod index;
mod journal;
mod log;
mod metadata;
mod recover;
mod segment;
mod shortage;
mod tail;
mod writer;

pub use entry::{Entry, Identity, LogState, Options, Purged, Recovered, Stats};
pub use error::{OpenError, ReadError, WriteError};
pub use files::{DataFile, Files, RealFiles};
pub use log::Log;
pub use shortage::is_shortage;
pub use writer::Done;
