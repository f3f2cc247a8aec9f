//! Health and status reporting for this node and for the whole cluster.

pub(crate) mod condition;
mod facts;
pub(crate) mod fleet;
pub(crate) mod follow_ups;
pub(crate) mod lag;
pub(crate) mod monitor;
pub(crate) mod outage;
pub(crate) mod overview;
pub(crate) mod poller;
pub(crate) mod protection;
pub(crate) mod standbys;
