//! Loads the key that a change targets, first applying any scheduled transitions that are due.

use model_types::{Operation, Version};

use crate::keys::apply::write::check_key_state;
use crate::keys::change::KeyChangeTarget;
use crate::keys::lifecycle::Phase;
use crate::keys::record_keys::WHOLE_KEY;
use crate::keys::state::Key;
use crate::keys::view;
use crate::machine::{ApplyContext, ApplyError, Noun, Principal, Reject};

impl ApplyContext<'_> {
    /// Loads the key that a command modifies, and checks that it has the revision that the caller
    /// expects. Then applies any scheduled state changes, such as an activation, whose time has
    /// come.
    pub(crate) fn load_target(&mut self, target: &KeyChangeTarget) -> Result<Key, ApplyError> {
        let key = view::key(&self.draft, &target.namespace, &target.name)?
            .ok_or_else(|| Reject::not_found(Noun::KEY, &target.name))?;
        if target.revision.is_some_and(|revision| revision != key.revision) {
            return Err(Reject::RevisionMismatch { current: key.revision }.into());
        }
        self.apply_due_transitions(key)
    }

    pub(crate) fn load_target_for(
        &mut self,
        target: &KeyChangeTarget,
        operation: Operation,
    ) -> Result<Key, ApplyError> {
        let key = self.load_target(target)?;
        check_key_state(&key, operation)?;
        Ok(key)
    }

    /// Applies and stores a key's scheduled state changes whose time has come, such as a
    /// deactivation. They are recorded as actions of the cluster, not of the caller whose command
    /// happened to load the key.
    pub(crate) fn apply_due_transitions(&mut self, before: Key) -> Result<Key, ApplyError> {
        if before.next_transition_at().is_none_or(|next| next > self.now) {
            return Ok(before);
        }
        let mut key = crate::view::key_as_of(&self.draft, before.clone(), self.now)?;
        let has_expired = key.lifecycle.expires_at != before.lifecycle.expires_at;
        if has_expired && let Some(until) = self.held_until(&key, key.created_at)? {
            // A destruction that was scheduled for an earlier time keeps that time.
            let earliest = before.state.destroy_at().map_or(until, |at| at.min(until));
            key.state = key.state.destroyed_no_earlier_than(earliest);
        }
        let action = if has_expired {
            "expire_key"
        } else if key.lifecycle.phase == Phase::Active {
            "activate_key"
        } else {
            "deactivate_key"
        };
        self.append_key_event(&key, WHOLE_KEY, action)?;
        let by = std::mem::replace(&mut self.by, Principal::Cluster);
        let saved = self.save_key(key);
        self.by = by;
        saved
    }

    /// Appends an audit leaf for an action that the cluster performed on a key automatically.
    pub(crate) fn append_key_event(
        &mut self,
        key: &Key,
        version: Version,
        action: &str,
    ) -> Result<(), ApplyError> {
        let keys = vec![self.audit_key_reference(&key.namespace, &key.name, Some(version))?];
        let namespace = key.namespace.to_string();
        self.append(merkle_log::Leaf { namespace, keys, ..self.event(action, []) });
        Ok(())
    }
}
