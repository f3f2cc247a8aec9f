//! What a server has before its node belongs to a cluster, and what every later step needs.

use std::sync::Arc;

use cluster_service::{Admitted, Expected, Founded, Installation, Newcomer, Warnings};
use hsm::{NodeKeys, Slot};
use model_types::Minting;
use pipeline::Seams;
use tokio::sync::{oneshot, watch};

use super::descriptors::Budget;
use super::installation::{self, InstallationError};
use crate::admin::{Founding, Refused, Stage};
use crate::config::Config;
use crate::data_dir::{DataDir, Local};
use crate::tls::Certificate;

pub(super) struct Node {
    pub(super) config: Config,
    pub(super) dir: Arc<DataDir>,
    pub(super) slot: Slot,
    pub(super) keys: NodeKeys,
    pub(super) certificate: Certificate,
    pub(super) stage: watch::Sender<Stage>,
    /// The time, and randomness for ids.
    pub(super) seams: Seams,
    /// The member whose data is here and whose slot is not.
    pub(super) lost: Option<Local>,
    /// What does not work and stops nothing.
    pub(super) warnings: Warnings,
    /// Who is expected, by `[bootstrap]`.
    pub(super) expected: watch::Receiver<Expected>,
    pub(super) budget: Budget,
}

/// How the node comes to belong to its cluster.
pub(super) enum Begin {
    Resume(Local),
    Found {
        founded: Box<Founded>,
        minting: Minting,
        /// Whoever asked for it; nobody where the node did so by itself.
        answer: Option<oneshot::Sender<Result<Founding, Refused>>>,
    },
    /// In the place of the member whose data is here, if there is one.
    Join {
        admitted: Box<Admitted>,
        before: Option<Box<Local>>,
    },
}

impl Node {
    pub(super) fn newcomer(&self, replace: bool) -> Newcomer {
        Newcomer {
            name: self.config.name.clone(),
            api_address: self.config.api.advertise.clone(),
            peer_address: self.config.peers.advertise.clone(),
            zone: self.config.zone.clone(),
            format_max: self.config.format_max,
            replace,
        }
    }

    /// What `[bootstrap]` names; `None` without it.
    pub(super) fn installation(&self) -> Result<Option<Arc<Installation>>, InstallationError> {
        let bootstrap = self.config.bootstrap.as_ref();
        bootstrap.map(|it| installation::read(it, self.expected.clone(), &self.seams)).transpose()
    }

    pub(super) fn show(&self, phase: &'static str, note: Option<String>) {
        self.stage.send_replace(Stage { phase, note, ..Stage::default() });
    }
}

/// Why a node waits whose data is that of a member, and whose slot is another one.
pub(super) fn another_slot(lost: &Local) -> String {
    format!(
        "the data here is that of node {}, and the slot is not: put its slot back, or, if that is \
         lost, take its place with `strongroom join --replace`",
        lost.node
    )
}
