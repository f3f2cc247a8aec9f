//! Node admission: join tokens, join requests and admission grants.

mod apply;
mod change;
pub(crate) mod record_keys;
mod request;
pub(crate) mod secrets;
mod state;
pub(crate) mod view;

pub use change::{
    AdmitGranted, ApplyToJoin, ApproveJoin, CreateJoinToken, GrantJoins, JoinApplication,
    JoinChange, RequestJoin, RevokeJoinToken,
};
pub use state::{ENROLMENT_FORMAT, Enrolment, Join, JoinStatus, JoinToken};
