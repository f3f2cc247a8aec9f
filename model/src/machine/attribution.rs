//! Request metadata for the audit log.

use std::net::IpAddr;

use merkle_log::{LeafOf, LeafText};
use model_types::{Action, NodeId};
use serde::{Deserialize, Serialize};

use crate::operations::ReadSet;

/// The request metadata that an audit leaf records in addition to the caller and the outcome.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Attribution {
    pub action: Action,
    pub attempt: u16,
    pub request_id: String,
    /// The node that received the request.
    pub edge: NodeId,
    pub source: Option<IpAddr>,
    /// Extra audit details, mostly HMACs of sensitive text. The proposer computes them because
    /// `apply` has no access to keys.
    pub details: Vec<(String, String)>,
    /// The read set that authorized a change. Cryptographic operations keep their read sets in
    /// their batch instead.
    pub basis: Option<Box<ReadSet>>,
}

impl Attribution {
    pub(crate) fn fill<'t>(&'t self, leaf: &mut LeafOf<impl LeafText<'t>>) {
        (leaf.action, leaf.request_id) =
            (self.action.audit_name().into(), self.request_id.as_str().into());
        (leaf.stamp.attempt, leaf.edge, leaf.source) = (self.attempt, self.edge.0, self.source);
        leaf.details.extend(
            self.details.iter().map(|(name, value)| (name.as_str().into(), value.as_str().into())),
        );
    }
}
