//! What a report needs from the audit service.

use std::fmt::Debug;

use futures_util::future::BoxFuture;
use pipeline::Error;
use values::AuditEntry;
use values::audit::AuditSigners;

/// A caller who was authorized to read the whole audit log.
pub trait Auditor: Debug + Send + Sync {
    /// The caller's principal.
    fn principal(&self) -> &str;

    /// Whether the caller's access has not been revoked since.
    fn is_still_authorized(&self) -> bool;

    /// Waits briefly for a checkpoint that covers `min_size` leaves, and returns its size and text.
    fn checkpoint(
        &self,
        min_size: u64,
        cosigned: bool,
    ) -> BoxFuture<'_, Result<Option<(u64, String)>, Error>>;

    /// Returns one audit record.
    fn entry(&self, leaf: u64) -> BoxFuture<'_, Result<AuditEntry, Error>>;

    /// Returns the documents that certify the keys which sign checkpoints.
    fn signers(&self) -> Result<AuditSigners, Error>;
}
