//! What operators sign, and how it is verified.
//!
//! A cluster's members, recovery kits, admission grants and changes of its operators are believed
//! because enough operators signed a statement about them. The statements, their bytes and their
//! verification are here, for everybody who signs or verifies: nodes, and the operator's own machine.
//! There is no state here, no slot, no I/O and no private key.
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
