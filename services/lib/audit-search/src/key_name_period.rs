//! Decides which key a record means if it has only a name, as the record of a grant does.

use std::ops::Range;

use merkle_log::Leaf;
use model::{Key, Records, StateReadError, view};
use model_types::{KeyName, Namespace};
use values::AuditKey;

/// The time during which a key had its name. Other keys may have had it before or afterwards.
#[derive(Clone, Debug)]
pub struct KeyNamePeriod {
    id: String,
    namespace: Namespace,
    pub(crate) name: KeyName,
    times: Range<u64>,
}

impl KeyNamePeriod {
    pub fn of(records: &dyn Records, key: &Key) -> Result<Self, StateReadError> {
        let end = match key.former_name() {
            None => u64::MAX,
            // The time of the renaming is not stored, but it is no later than either of these.
            Some(name) => {
                let successor = view::key(records, &key.namespace, name)?;
                // An older key has the name if it was restored to it.
                let successor = successor.filter(|other| other.created_at >= key.created_at);
                successor.map_or(u64::MAX, |successor| successor.created_at.0).min(key.updated_at.0)
            }
        };
        Ok(Self {
            id: key.id.to_string(),
            namespace: key.namespace.clone(),
            name: key.former_name().unwrap_or(&key.name).clone(),
            times: key.created_at.0..end,
        })
    }

    /// Whether `key` is a reference without an id in `leaf` that means this key.
    pub fn covers(&self, leaf: &Leaf, key: &AuditKey) -> bool {
        let is_in_period = || self.times.contains(&leaf.stamp.at);
        key.id.is_empty()
            && key.name.as_deref() == Some(self.name.as_str())
            && self.namespace == leaf.namespace.as_str()
            && leaf.detail("key_id").map_or_else(is_in_period, |id| id == self.id)
    }
}
