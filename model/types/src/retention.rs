//! The retention setting of the audit log.

use serde::{Deserialize, Serialize};

use crate::time::Span;

/// How long audit records are kept, ordered from shortest to longest. Do not reorder the variants,
/// because their indexes are stored and signed.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Retention {
    /// Keep audit records for this long, or less if the disk fills up.
    For(Span),
    /// Keep audit records as long as there is disk space.
    #[default]
    Disk,
    /// Never prune audit records automatically. A full disk then stops cryptographic operations.
    Forever,
}
