//! The server's state that exists before it belongs to a cluster and is shared by all later stages.

use std::sync::Arc;

use cluster_service::{Admitted, Expected, Founded, Installation, Newcomer, Warnings};
use hsm::{NodeKeys, Slot};
use model_types::Minting;
use pipeline::Seams;
use tokio::sync::{oneshot, watch};

use super::bootstrap_files::{self, InstallationError};
use super::descriptors::Budget;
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
    /// The injected clock and random number generator.
    pub(super) seams: Seams,
    /// The membership found on disk, if it belongs to a different HSM than the configured one.
    pub(super) lost: Option<Local>,
    /// Non-fatal problems to show in the node's status.
    pub(super) warnings: Warnings,
    /// The expected members, from the `[bootstrap]` section.
    pub(super) expected: watch::Receiver<Expected>,
    pub(super) budget: Budget,
}

/// How the node enters its cluster: by resuming, bootstrapping or joining.
pub(super) enum Begin {
    Resume(Local),
    Found {
        founded: Box<Founded>,
        minting: Minting,
        /// The reply channel of the `init` request, or `None` for an automatic bootstrap.
        answer: Option<oneshot::Sender<Result<Founding, Refused>>>,
    },
    /// Joins a cluster, replacing the member whose data is on disk, if any.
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

    /// Loads the automatic bootstrap settings. Returns `None` without a `[bootstrap]` section.
    pub(super) fn installation(&self) -> Result<Option<Arc<Installation>>, InstallationError> {
        let bootstrap = self.config.bootstrap.as_ref();
        bootstrap
            .map(|it| bootstrap_files::read(it, self.expected.clone(), &self.seams))
            .transpose()
    }

    pub(super) fn show(&self, phase: &'static str, note: Option<String>) {
        self.stage.send_replace(Stage { phase, note, ..Stage::default() });
    }
}

/// Explains that the node is waiting because its HSM does not match the member data on disk.
pub(super) fn another_slot(lost: &Local) -> String {
    format!(
        "the data directory belongs to node {}, but the HSM slot is a different one: put its \
         slot back or, if that is lost, replace the node with `strongroom join --replace`",
        lost.node
    )
}
