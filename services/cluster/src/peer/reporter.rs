//! Reports facts about this member to the leader for the Raft log: its addresses, and the KEKs that
//! it has imported or destroyed.

use model::{AcknowledgeEpoch, ForgetEpoch, MoveMember};
use model_types::{Epoch, NodeId};
use pipeline::Error;
use tokio::time::Instant;

use crate::handles::Handles;
use crate::peer::client::{Leader, Messenger, PATIENCE};
use crate::protocol::Message;

#[derive(Clone, Debug)]
pub(crate) struct Reporter {
    handles: Handles,
    messenger: Messenger,
}

#[derive(Clone, Debug)]
pub(crate) enum Report {
    Acknowledged(Epoch),
    Forgot(Epoch),
    Moved { api_address: String, peer_address: String, zone: Option<String> },
}

impl Reporter {
    pub(crate) fn new(handles: Handles, messenger: Messenger) -> Self {
        Self { handles, messenger }
    }

    /// Sends a report to the leader, or commits it directly if this node is the leader.
    pub(crate) async fn tell(&self, report: Report) -> Result<(), Error> {
        match self.messenger.leader()? {
            Leader::Here => self.write_down(self.handles.local.node_id(), report).await,
            Leader::There(leader) => {
                self.messenger.ask(leader, report.into(), PATIENCE).await.map(drop)
            }
        }
    }

    /// Commits a member's report to the Raft log. Runs on the leader.
    pub(crate) async fn write_down(&self, node: NodeId, report: Report) -> Result<(), Error> {
        let until = Instant::now() + PATIENCE;
        match report {
            Report::Acknowledged(epoch) => {
                self.handles.system.commit(AcknowledgeEpoch { epoch, node }, until).await?;
            }
            Report::Forgot(epoch) => {
                self.handles.system.commit(ForgetEpoch { epoch, node }, until).await?;
            }
            Report::Moved { api_address, peer_address, zone } => {
                let change = MoveMember { node, api_address, peer_address, zone };
                self.handles.system.commit(change, until).await?;
            }
        }
        Ok(())
    }
}

impl From<Report> for Message {
    fn from(report: Report) -> Self {
        match report {
            Report::Acknowledged(epoch) => Self::AcknowledgeEpoch { epoch },
            Report::Forgot(epoch) => Self::ForgotEpoch { epoch },
            Report::Moved { api_address, peer_address, zone } => {
                Self::MoveMember { api_address, peer_address, zone }
            }
        }
    }
}
