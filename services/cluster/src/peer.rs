//! Communication with other members: RPCs, node authentication and address discovery.

pub(crate) mod client;
pub(crate) mod delegates;
pub(crate) mod discovery;
pub(crate) mod handler;
pub(crate) mod identity;
pub(crate) mod introduction;
pub(crate) mod locations;
pub(crate) mod reporter;
pub(crate) mod round_trips;
