//! The embedded token: a slot in a file, for machines without a device.
//!
//! It implements the whole contract, so the code above it is the same on every machine. It does not
//! protect keys by hardware: anyone who can read the memory of this process, or has the file and
//! the PIN, has the KEK. It therefore logs a warning at every start, and `status` shows its kind.

mod contents;
mod file;
mod format;
mod node;
mod session;
mod state;
mod token;

pub use self::file::{change_pin, check_pin};
pub(crate) use self::token::Token;
