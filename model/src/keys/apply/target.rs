//! Loads the key that a change targets, first applying any scheduled transitions that are due.

use model_types::{Operation, Version};

use crate::keys::apply::write::allowed;
use crate::keys::change::Target;
use crate::keys::lifecycle::Phase;
use crate::keys::record_keys::WHOLE;
use crate::keys::state::Key;
use crate::keys::view;
use crate::machine::{Applying, Principal, Records, Reject, Stop};

impl<R: Records> Applying<'_, R> {
    /// Loads the target key, checks its expected revision, and applies its due transitions.
    pub(crate) fn target(&mut self, target: &Target) -> Result<Key, Stop> {
        let key = view::key(&self.draft, &target.namespace, &target.name)?
            .ok_or_else(|| Reject::NotFound(format!("the key {}", target.name)))?;
        if target.revision.is_some_and(|revision| revision != key.revision) {
            return Err(Reject::RevisionMismatch { current: key.revision }.into());
        }
        self.take_dates(key)
    }

    pub(crate) fn target_for(
        &mut self,
        target: &Target,
        operation: Operation,
    ) -> Result<Key, Stop> {
        let key = self.target(target)?;
        allowed(&key, operation)?;
        Ok(key)
    }

    /// Stores a key's due transitions. They are attributed to the cluster, not to the caller whose
    /// command triggered them.
    pub(crate) fn take_dates(&mut self, before: Key) -> Result<Key, Stop> {
        if before.next_date().is_none_or(|next| next > self.now) {
            return Ok(before);
        }
        let key = before.clone().at(self.now);
        let action = if key.life.expires_at != before.life.expires_at {
            "expire_key"
        } else if key.life.phase == Phase::Active {
            "activate_key"
        } else {
            "deactivate_key"
        };
        self.append_about(&key, WHOLE, action)?;
        let by = std::mem::replace(&mut self.by, Principal::Cluster);
        let revised = self.revised(key);
        self.by = by;
        revised
    }

    /// Appends an audit leaf for an action that the cluster performed on a key automatically.
    pub(crate) fn append_about(
        &mut self,
        key: &Key,
        version: Version,
        action: &str,
    ) -> Result<(), Stop> {
        let keys = vec![self.key_named(&key.namespace, &key.name, Some(version))?];
        let namespace = key.namespace.to_string();
        self.append(merkle_log::Leaf { namespace, keys, ..self.event(action, []) });
        Ok(())
    }
}
