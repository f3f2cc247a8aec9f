//! What a decision was made of.

use serde::{Deserialize, Serialize};
use terms::{KeyName, Namespace, Roles, Time};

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
    pub fn moved(&self, records: &impl Records, now: Time) -> Result<Option<&'static str>, Broken> {
        if self.valid_until.is_some_and(|end| end <= now) {
            return Ok(Some("expired"));
        }
        for anchor in &self.anchors {
            if !anchor.holds(records)? {
                return Ok(Some(anchor.what()));
            }
        }
        Ok(None)
    }
}
