//! Replays the revocations in the audit log, to find results that were released after one.
//!
//! Clients cannot tell the order of a use and a revocation that overlap in time, but the log can.
//! This therefore finds read-set validation bugs that leave the history linearizable.

use std::collections::BTreeMap;

use merkle_log::{AuditActor, Leaf};

/// The revocations in force, each with the index of its audit record.
#[derive(Default)]
pub(super) struct Revocations(BTreeMap<Resource, u64>);

#[derive(Eq, Ord, PartialEq, PartialOrd)]
enum Resource {
    Key([u8; 16]),
    Version([u8; 16], u32),
    Token([u8; 16]),
}

impl Revocations {
    /// Applies the record of a change that took effect.
    pub(super) fn apply(&mut self, index: u64, change: &Leaf) {
        let key = change.keys.first().and_then(|key| Some((key.id?, key.version)));
        let token = change.detail("token").and_then(|id| hex::FromHex::from_hex(id).ok());
        match (change.action.as_str(), key, token) {
            ("disable_key" | "schedule_key_destruction", Some((id, _)), _) => {
                self.0.insert(Resource::Key(id), index)
            }
            ("enable_key", Some((id, _)), _) => self.0.remove(&Resource::Key(id)),
            ("disable_version", Some((id, version)), _) => {
                self.0.insert(Resource::Version(id, version), index)
            }
            ("enable_version", Some((id, version)), _) => {
                self.0.remove(&Resource::Version(id, version))
            }
            ("revoke_token", _, Some(id)) => self.0.insert(Resource::Token(id), index),
            _ => None,
        };
    }

    /// Returns the index of a record that revoked the token, key or version of a released use.
    pub(super) fn forbidding(&self, release: &Leaf) -> Option<u64> {
        let token = match release.who {
            AuditActor::Token(id) => Some(Resource::Token(id)),
            AuditActor::Cluster | AuditActor::Named(_) => None,
        };
        let keys = release.keys.iter().filter_map(|key| {
            Some([Resource::Key(key.id?), Resource::Version(key.id?, key.version)])
        });
        keys.flatten().chain(token).find_map(|resource| self.0.get(&resource).copied())
    }
}
