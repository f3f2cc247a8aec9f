//! A batch of uses, and what `apply` says to each.

use merkle_log::Tag;
use model_types::{KeyId, NodeId, OperationId, Time, Version};
use serde::{Deserialize, Serialize};

use super::basis::Basis;
use crate::machine::{Attribution, changes};
use crate::trail::AUDIT_FORMAT;

changes! {
    /// What is committed for the sake of its leaves.
    UseChange {
        Uses -> Verdicts,
    }
}

#[expect(clippy::unused_self, reason = "every noun is asked the same")]
impl UseChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        AUDIT_FORMAT
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        false
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        false
    }
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Uses {
    pub leader: NodeId,
    /// See [`crate::AuditHead::answered`].
    pub answered: u64,
    /// `released` leaves whose callers were gone.
    pub lost: Vec<u64>,
    pub bases: Vec<Basis>,
    pub uses: Vec<Use>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Use {
    pub operation: OperationId,
    pub attribution: Attribution,
    /// Its place in [`Uses::bases`].
    pub basis: usize,
    /// `None` for what was decided behind a barrier: then there is nothing to compare.
    pub decided_at: Option<Time>,
    pub intent: Intent,
    pub versions: Vec<VersionUse>,
    pub aad: Option<Tag>,
    /// The `released` leaf of an earlier attempt.
    pub again: Option<u64>,
}

/// What the caller will be told if the basis holds, with the code of the reason.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Intent {
    Release,
    Fail(String),
    Deny(String),
    /// A change that was refused before it was proposed.
    Reject(String),
    /// Something was done that is no change of the state.
    Confirm,
    /// Nobody waits for it.
    Note(String),
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct VersionUse {
    pub key: KeyId,
    pub version: Version,
    pub items: u16,
    pub failed: u16,
    /// Of the items that did not fail, those that protected something.
    pub protected: u16,
    /// Of the items that did not fail, and of those that protected.
    pub bytes: u32,
    pub protected_bytes: u32,
}

/// The uses of a batch have the leaves from `first` on.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Verdicts {
    pub first: u64,
    pub each: Vec<Verdict>,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Verdict {
    /// The answer may leave.
    Stands,
    /// Its basis moved: decide afresh.
    Superseded,
    /// The key would have protected more than its limits allow.
    LimitReached,
    /// A version would have encrypted more messages than its algorithm allows.
    BoundReached,
}
