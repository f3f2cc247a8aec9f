//! The statements that operators sign, and their verification.
//!
//! Members, recovery kits, admission grants and changes of operators are trusted only if a
//! threshold of operators signed a statement about them. Both nodes and the operators' tools use
//! this crate. It has no state, HSM access, I/O or private keys.
#![forbid(unsafe_code)]

mod encoding;
mod fingerprint;
mod grant;
mod kit;
mod member;
mod operators;
mod pinned;
mod settings;
pub mod signature;

pub use encoding::{Undecodable, decode, decode_first, encode};
pub use fingerprint::fingerprint;
pub use grant::{AdmissionGrant, GrantStatement, Voucher, name_fits};
pub use kit::KitStatement;
pub use member::Statement;
pub use operators::{NoOperators, Operators, OperatorsLink, OperatorsStatement};
pub use pinned::{Pinned, Refused, Unfollowed, attribute, proved_link, verify_link};
pub use settings::{Loosening, NamesStatement, SettingsStatement};
pub use signature::{OperatorPublic, Signature};
