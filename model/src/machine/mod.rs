//! The core of the state machine, which applies commands independently of any entity.
//!
//! Each entity's folder implements its own changes. `stored` defines how changes are encoded.

mod apply;
mod applying;
mod asks;
mod attribution;
mod change;
mod clock;
mod command;
pub(crate) mod details;
mod draft;
pub(crate) mod expiring;
pub(crate) mod memory;
mod principal;
mod receipt;
pub(crate) mod records;
mod reject;
mod stored;
mod subject;
pub(crate) mod tables;

pub use apply::{Effects, apply};
pub(crate) use applying::{Applying, Stop};
pub use asks::Asks;
pub(crate) use asks::changes;
pub use attribution::Attribution;
pub use change::Change;
pub use clock::MAX_JUMP;
pub use command::{Answer, Command, Idempotency, Outcome};
pub use draft::{Draft, scan_over};
pub use principal::{Holder, Principal};
pub use receipt::{Receipt, ReceiptOf};
pub use records::{Broken, Changes, Record, Records};
pub use reject::Reject;
