//! This node as both sides of a connection need it: its transport, its roster, its limits, and whom it heard.

use std::sync::Arc;

use crate::heard::Heard;
use crate::identity::Roster;
use crate::options::Options;
use crate::transport::Transport;

pub(crate) struct Local {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) roster: Arc<dyn Roster>,
    pub(crate) options: Options,
    pub(crate) heard: Heard,
}
