//! State shared by this node's client and server sides: transport, member list, limits and
//! last-seen times.

use std::sync::Arc;

use crate::identity::Roster;
use crate::last_seen::Heard;
use crate::options::Options;
use crate::transport::Transport;

pub(crate) struct Local {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) roster: Arc<dyn Roster>,
    pub(crate) options: Options,
    pub(crate) heard: Heard,
}
