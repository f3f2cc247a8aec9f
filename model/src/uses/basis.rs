//! What a decision was made of.

use std::collections::BTreeSet;

use model_types::{KeyName, Namespace, Roles, Time};
use serde::{Deserialize, Serialize};

use super::anchor::Anchor;
use crate::machine::{Broken, Principal, Records};

/// Who asked, and all that the decision rested on. Uses that have it in common share it.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Basis {
    /// The key that the request names, whether or not the decision came to look at it.
    pub key: Option<KeyName>,
    pub by: Principal,
    /// Those that the caller holds there.
    pub roles: Roles,
    /// `None` for what is asked of the cluster.
    pub namespace: Option<Namespace>,
    /// Those that decided.
    pub policies: Vec<String>,
    pub anchors: Vec<Anchor>,
    pub valid_until: Option<Time>,
}

impl Basis {
    /// The kind of the first thing that is not as the decision saw it.
    ///
    /// `held` has the anchors that were found to hold on these records. The callers of a batch share most.
    pub(crate) fn moved<'a>(
        &'a self,
        records: &impl Records,
        now: Time,
        held: &mut BTreeSet<&'a Anchor>,
    ) -> Result<Option<&'static str>, Broken> {
        if self.valid_until.is_some_and(|end| end <= now) {
            return Ok(Some("expired"));
        }
        for anchor in &self.anchors {
            if held.insert(anchor) && !anchor.holds(records)? {
                held.remove(anchor);
                return Ok(Some(anchor.what()));
            }
        }
        Ok(None)
    }
}
