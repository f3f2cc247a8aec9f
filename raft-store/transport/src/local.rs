//! State shared by this node's client and server sides: transport, member list, limits and
//! last-seen times.

use std::sync::Arc;

use crate::identity::Roster;
use crate::last_seen::LastSeenTable;
use crate::options::Options;
use crate::transport::Transport;

pub(crate) struct LocalEndpoint {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) roster: Arc<dyn Roster>,
    pub(crate) options: Options,
    pub(crate) last_seen: LastSeenTable,
}
