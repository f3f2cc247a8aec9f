//! The machine that applies commands: it knows of nouns that they exist, and nothing more.
//!
//! What a noun's changes do is in the noun's own folder. What is stored of a command is in `stored`.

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
