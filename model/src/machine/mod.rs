//! The core of the state machine, which applies commands independently of any entity.
//!
//! Each entity's folder implements its own changes. `stored` defines how changes are encoded.

mod apply;
mod attribution;
mod change;
mod clock;
mod command;
mod context;
pub(crate) mod deduplication;
pub(crate) mod details;
mod draft;
pub(crate) mod expiry;
mod principal;
mod receipt;
pub(crate) mod records;
mod reject;
mod stored;
mod subject;
pub(crate) mod tables;
mod typed_change;

pub use apply::{Effects, apply};
pub use attribution::Attribution;
pub use change::Change;
pub use clock::MAX_JUMP;
pub use command::{Answer, Command, Idempotency, Outcome};
pub(crate) use context::{Applying, Stop};
pub use draft::{Draft, scan_over};
pub use principal::{Holder, Principal};
pub use receipt::{Receipt, ReceiptOf};
pub use records::{Broken, Changes, Record, Records};
pub use reject::Reject;
pub use typed_change::Asks;
pub(crate) use typed_change::changes;
