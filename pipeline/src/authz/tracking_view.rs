//! A consistent view of the state that records what is read from it.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use model::{Key, KeyVersion, ReadSetEntry, ReadValidation, Record, Records, StateReadError, view};
use model_types::{KeyId, Namespace, Time, Version};

/// Selects which of the records read during authorization are tracked, to be checked for changes at
/// commit. This depends on the kind of request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum TrackingMode {
    Off,
    Operation,
    Change,
}

/// A view of the replicated state that tracks the records read while a request is authorized;
/// `TrackingMode` selects which ones. The state machine checks at commit that the tracked records
/// are unchanged. Tracking is automatic, so a request handler cannot forget a dependency.
pub(crate) struct TrackingView<'a> {
    records: &'a dyn Records,
    mode: TrackingMode,
    entries: RefCell<Vec<ReadSetEntry>>,
    has_untracked_read: Cell<bool>,
    /// Whether a version that waits for a backup was read. Its release changes no revision, so the
    /// check at commit cannot detect it.
    pub(crate) has_pending_version: Cell<bool>,
    pub(crate) now: Time,
    valid_until: Cell<Option<Time>>,
    /// The estimated processor time of the request so far.
    pub(crate) cost: Cell<Duration>,
    /// The most key versions that one item may be tried with. Each of them processes the whole input.
    pub(crate) input_passes: Cell<u32>,
    /// Above this cost, the request must be authorized again in a CPU slot.
    pub(crate) cost_max: Duration,
}

impl<'a> TrackingView<'a> {
    pub(crate) fn new(records: &'a dyn Records, mode: TrackingMode, now: Time) -> Self {
        let entries = Vec::with_capacity(if mode == TrackingMode::Off { 0 } else { 8 }).into();
        Self {
            records,
            mode,
            entries,
            has_untracked_read: Cell::new(false),
            has_pending_version: Cell::new(false),
            now,
            valid_until: Cell::new(None),
            cost: Cell::default(),
            input_passes: Cell::new(1),
            cost_max: Duration::MAX,
        }
    }

    /// Returns a view whose reads are not checked for changes at commit. Use it only if the read
    /// grants no access, or if a change is detected in another way, usually because it also bumps
    /// the revision of a record that is checked.
    pub(crate) fn untracked(&self) -> Self {
        Self::new(self.records, TrackingMode::Off, self.now)
    }

    pub(crate) fn key(
        &self,
        namespace: &Namespace,
        name: &str,
    ) -> Result<Option<Key>, StateReadError> {
        self.decoded_once(|records| view::key(records, namespace, name), ReadSetEntry::for_key)
    }

    pub(crate) fn version(
        &self,
        key: KeyId,
        version: Version,
    ) -> Result<Option<KeyVersion>, StateReadError> {
        let entry = |stored: &KeyVersion| ReadSetEntry::for_version(key, stored);
        let stored = self.decoded_once(|records| view::version(records, key, version), entry)?;
        if stored.as_ref().is_some_and(|stored| stored.awaits_backup.is_some()) {
            self.has_pending_version.set(true);
        }
        Ok(stored)
    }

    /// Reads and decodes one record, and uses the decoded value to note what must be checked again
    /// at commit. The generic tracking in `get` would decode the record a second time.
    fn decoded_once<T>(
        &self,
        read: impl Fn(&Self) -> Result<Option<T>, StateReadError>,
        entry: impl FnOnce(&T) -> ReadSetEntry,
    ) -> Result<Option<T>, StateReadError> {
        if self.mode == TrackingMode::Operation
            && let Some(stored) = read(&self.untracked())?
        {
            self.entries.borrow_mut().push(entry(&stored));
            return Ok(Some(stored));
        }
        read(self)
    }

    pub(crate) fn add_entry(&self, entry: ReadSetEntry) {
        self.entries.borrow_mut().push(entry);
    }

    pub(crate) fn expire_at(&self, end: Option<Time>) {
        self.valid_until.set(self.valid_until.get().into_iter().chain(end).min());
    }

    pub(crate) fn valid_until(&self) -> Option<Time> {
        self.valid_until.get()
    }

    /// Removes and returns the list of records read so far. Returns `None` if a cryptographic
    /// operation read a kind of record that the state machine cannot check for changes at commit.
    pub(crate) fn take_entries(&self) -> Option<Vec<ReadSetEntry>> {
        let mut entries = self.entries.take();
        entries.sort_unstable();
        entries.dedup();
        (self.mode != TrackingMode::Operation || !self.has_untracked_read.get()).then_some(entries)
    }
}

impl Records for TrackingView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateReadError> {
        let value = self.records.get(key)?;
        match self.mode {
            TrackingMode::Off => {}
            TrackingMode::Change => {
                self.entries
                    .borrow_mut()
                    .extend(ReadValidation::entry_for_change(key, value.as_deref())?);
            }
            TrackingMode::Operation => match ReadValidation::for_record(key, value.as_deref())? {
                ReadValidation::Entry(entry) => self.entries.borrow_mut().push(entry),
                ReadValidation::Implied => {}
                ReadValidation::Untracked => self.has_untracked_read.set(true),
            },
        }
        Ok(value)
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StateReadError> {
        self.has_untracked_read.set(true);
        self.records.scan(prefix, after, limit)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use model::view;
    use model_types::{Namespace, Time};

    use super::{TrackingMode, TrackingView};

    #[test]
    fn an_operation_may_read_only_records_that_can_be_validated() {
        let entries = |read: fn(&TrackingView<'_>)| {
            let records = BTreeMap::new();
            let tracking = TrackingView::new(&records, TrackingMode::Operation, Time(0));
            read(&tracking);
            tracking.take_entries().map(|entries| entries.len())
        };
        assert_eq!(
            entries(|tracking| drop(view::key(tracking, &Namespace::default(), "k"))),
            Some(1)
        );
        assert_eq!(entries(|tracking| drop(view::access(tracking))), Some(1));
        assert_eq!(entries(|tracking| drop(view::now(tracking))), Some(0));
        assert_eq!(entries(|tracking| drop(view::settings(tracking))), None);
        assert_eq!(entries(|tracking| drop(view::tokens(tracking))), None);
    }
}
