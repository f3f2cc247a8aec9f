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
    /// Extra name-value fields for the audit record, mostly HMACs of sensitive text. The node that
    /// proposes the command computes them, because the state machine has no access to the HMAC key.
    pub details: Vec<(String, String)>,
    /// For a request that changes the state, the records that were read to authorize it (its read
    /// set). For cryptographic operations, the read sets are stored in `Uses::bases` instead.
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
