//! KEK epochs. The KEK itself stays in the HSMs; the state holds only its wrapped copies (shares)
//! and its status.

mod apply;
mod change;
mod count;
pub(crate) mod record_keys;
mod state;
pub(crate) mod view;

pub use change::{
    AcknowledgeEpoch, ForgetEpoch, KekChange, NewEpoch, ProposeEpoch, ProposeEscrowedEpoch,
    ProposeTwiceEscrowedEpoch, RetireEpoch, Rewrap, RewrappedVersion,
};
pub(crate) use count::EpochIndexUpdate;
pub use state::{EpochState, KekEpoch, WrapCounts};
