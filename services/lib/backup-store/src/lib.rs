//! Stores backups in a folder or a bucket, and reads the most recent state back.
//!
//! ```text
//! strongroom-<lineage>-<time>-<index>.age          a full backup
//! strongroom-<lineage>-<time>-<index>-<cluster>/   the increments that follow it
//! audit-<cluster>/                                 the archived audit log
//! ```
//!
//! A full backup and its increments form a *chain*. This crate does not decide when to write one,
//! and cannot unwrap keys. All its I/O blocks.

#![forbid(unsafe_code)]

mod chain;
mod destination;
mod drills;
mod increment;
pub mod messages;
mod names;
mod restore;
mod retention;

pub use chain::{StoredIncrement, check_chain, confirm_chain, newest_stored_index};
pub use destination::{Destination, Entry, Fill, open_file, with_timeout};
pub use drills::{DrillGap, Drills};
pub use increment::{EncryptedIncrement, Increment, base_hash};
pub use names::{BackupName, ChainName, IncrementName};
pub use restore::{
    BackupFailure, BackupReader, ChainSummary, LoadedBackup, MissingMaterial, Progress, Relatives,
    Selection, decrypt, describe_origin,
};
pub use retention::Retention;

/// For the fuzzer: whether one of this crate's parsers accepts the bytes.
#[doc(hidden)]
pub fn fuzz(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    BackupName::parse(&text).is_some()
        || ChainName::parse(&text).is_some()
        || IncrementName::parse(&text).is_some()
        || crypto::backup::cluster_label(&mut &*input).is_ok_and(|label| label.is_some())
        || Increment::verify(input, &model::IncrementSecret([0; 32])).is_ok()
        // The fuzzer cannot guess an authentication tag, so it would never reach the decoder.
        || trust::decode::<Increment>(input).is_ok()
}
