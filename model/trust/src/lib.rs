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
#[cfg(test)]
mod tests;

pub use encoding::{RecordDecodeError, decode, decode_first, encode};
pub use fingerprint::fingerprint;
pub use grant::{AdmissionGrant, GrantStatement, Voucher, auto_join_token_id, is_name_allowed};
pub use kit::KitStatement;
pub use member::MemberStatement;
pub use operators::{OperatorSetError, Operators, OperatorsLink, OperatorsStatement};
pub use pinned::{
    OperatorChainError, StatementError, TrustRoot, identify_signers, verify_link,
    verify_new_operators,
};
pub use settings::{KeyRecoveryRequest, NamesStatement, SafeguardOverride, SettingsStatement};
pub use signature::{OperatorPublic, Signature, signer_keys};
