//! Lets the leader check a key lookup that another node made in its possibly outdated state.

use model::Key;
use model_types::{KeyId, KeyName};
use serde::{Deserialize, Serialize};

/// A key that the receiving node looked up to build a request. The request has only the key's name,
/// which another key may have taken since (ADR 49).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ResolvedKey {
    pub id: KeyId,
    pub name: KeyName,
    /// The request would be different if the name were released, even with no other key taking it.
    pub must_hold_name: bool,
}

impl ResolvedKey {
    pub fn new(key: &Key) -> Self {
        Self { id: key.id, name: key.name.clone(), must_hold_name: false }
    }

    /// Whether the lookup is still valid, given the key that has the name now.
    pub fn matches(&self, current: &Key) -> bool {
        current.id == self.id && !(self.must_hold_name && current.is_name_released())
    }
}
