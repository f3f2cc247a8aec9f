//! Connects openraft to the log, the network and the timers of this node.

pub(crate) mod append_order;
pub(crate) mod append_window;
pub(crate) mod early_election;
pub(crate) mod handler;
pub(crate) mod heartbeats;
pub(crate) mod housekeeping;
pub(crate) mod leader_contact;
pub(crate) mod leader_watch;
pub(crate) mod log_store;
pub(crate) mod messages;
pub(crate) mod network;
pub(crate) mod piggyback;
pub(crate) mod raft;
pub(crate) mod readiness;
pub(crate) mod round_trips;
pub(crate) mod runtime;
pub(crate) mod successor;
pub(crate) mod vote_pause;
