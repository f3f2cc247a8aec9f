//! The KEK's epochs. The KEK itself is in the slots; here are its shares and where it stands.

mod apply;
mod change;
mod count;
pub(crate) mod place;
mod state;
pub(crate) mod view;

pub use change::{
    AcknowledgeEpoch, ForgetEpoch, KekChange, NewEpoch, ProposeEpoch, ProposeEscrowedEpoch,
    RetireEpoch, Rewrap, RewrappedVersion,
};
pub(crate) use count::Counting;
pub use state::{EpochState, KekEpoch, Wraps};
