//! Reduces an audit record to what it says about some keys, so that their owner may see it.

use std::collections::BTreeMap;

use merkle_log::Outcome;
use model_types::Action;

use super::failed_keys::KeyFailure;
use super::{AuditEntry, AuditKey, FailedKeys};

type KeyTest<'a> = &'a dyn Fn(&AuditKey) -> bool;

impl AuditEntry {
    /// If this record is of a batch across keys or of an alias that moved, removes all that it says
    /// about keys that are not wanted. That includes the values that it does not attribute to a key.
    pub fn restrict_to_keys(&mut self, is_wanted: KeyTest<'_>) {
        // Other actions name a second key on purpose, such as the one that wraps an exported key.
        if self.action == Action::PutAlias.audit_name() {
            self.restrict_alias(is_wanted);
        } else if [Action::Decrypt, Action::Reencrypt]
            .map(Action::audit_name)
            .contains(&&*self.action)
        {
            self.restrict_batch(is_wanted);
        }
    }

    fn restrict_alias(&mut self, is_wanted: KeyTest<'_>) {
        const PREVIOUS_KEY: &str = "previous_key";
        let Some(previous) = self.details.get(PREVIOUS_KEY) else { return };
        let is_previous_wanted = is_wanted(&AuditKey::with_name(previous));
        if is_previous_wanted && self.keys.iter().all(is_wanted) {
            return;
        }
        if !is_previous_wanted {
            self.details.remove(PREVIOUS_KEY);
        }
        self.keep_only(is_wanted);
    }

    fn restrict_batch(&mut self, is_wanted: KeyTest<'_>) {
        const UNATTRIBUTED_DETAILS: [&str; 3] =
            ["more_aad", "failed_items", FailedKeys::WITHOUT_KEY];
        let is_wanted_id = |id: &str| is_wanted(&AuditKey::with_id(id));
        let details = self.details.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        if self.keys.iter().all(is_wanted)
            && FailedKeys::ids(details).all(is_wanted_id)
            && !self.details.contains_key(FailedKeys::WITHOUT_KEY)
        {
            return;
        }
        self.keep_only(is_wanted);
        self.aad = None;
        self.details.retain(|name, list| {
            if name.starts_with(FailedKeys::PREFIX) {
                let own = list.split(',').filter(|entry| is_wanted_id(KeyFailure::parse(entry).id));
                *list = own.collect::<Vec<_>>().join(",");
                return !list.is_empty();
            }
            !UNATTRIBUTED_DETAILS.contains(&name.as_str()) && !name.starts_with("omitted_")
        });
        self.count_refused_items();
        self.set_own_outcome();
    }

    fn keep_only(&mut self, is_wanted: KeyTest<'_>) {
        self.keys.retain(is_wanted);
        self.rests_on.retain(|anchor| match anchor.what.as_str() {
            "key" | "version" => {
                self.keys.iter().any(|key| anchor.id.split('/').next() == Some(&key.id))
            }
            other => other == "token",
        });
        self.details.insert("partial".into(), "true".into());
        self.bytes.0.clear();
        self.policies.clear();
    }

    /// Adds to `keys` the items that failed before their key was used, which only the details count.
    fn count_refused_items(&mut self) {
        let mut failed_items = BTreeMap::<_, u32>::new();
        let lists = self.details.iter().filter(|(name, _)| name.starts_with(FailedKeys::PREFIX));
        for failure in lists.flat_map(|(_, list)| list.split(',')).map(KeyFailure::parse) {
            *failed_items.entry(failure.id).or_default() += failure.items;
        }
        for (id, failed) in failed_items {
            let counted = self.keys.iter().filter(|key| key.id == id).map(|key| key.failed).sum();
            let refused = failed.saturating_sub(counted);
            if let Some(unused) = self.keys.iter_mut().find(|key| key.id == id && key.items == 0) {
                unused.items = refused;
                unused.failed = refused;
            } else if refused > 0 {
                self.keys.push(AuditKey {
                    items: refused,
                    failed: refused,
                    ..AuditKey::with_id(id)
                });
            }
        }
    }

    /// Replaces the batch's outcome if all items of the remaining keys failed. Otherwise it holds for
    /// them too, because a result was released or the request failed as a whole.
    fn set_own_outcome(&mut self) {
        let is_superseded = self.outcome == Outcome::Superseded.as_str();
        if is_superseded
            || self.keys.iter().all(|key| key.items == 0)
            || self.keys.iter().any(|key| key.items > key.failed)
        {
            return;
        }
        let mut reasons =
            self.details.keys().filter_map(|name| name.strip_prefix(FailedKeys::PREFIX));
        let denial = reasons.clone().find(|reason| matches!(*reason, "forbidden" | "frozen"));
        let outcome = if denial.is_some() { Outcome::Denied } else { Outcome::Failed };
        // The records of release 0.5.0 do not say why an item failed.
        self.reason = Some(denial.or_else(|| reasons.next()).unwrap_or(Self::UNKNOWN).into());
        self.outcome = outcome.as_str().into();
        self.effective = outcome.as_str().into();
    }
}
