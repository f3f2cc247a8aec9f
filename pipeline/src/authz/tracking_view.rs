//! A consistent view of the state that records what is read from it.

use std::cell::{Cell, RefCell};

use model::{Anchor, Anchored, Broken, Key, KeyVersion, Record, Records, view};
use model_types::{KeyId, Namespace, Time, Version};

/// Which reads go into the read set. This depends on what kind of request will be committed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Noted {
    Nothing,
    ForUse,
    ForChange,
}

/// A state view that builds a read set automatically. The read set is validated at commit, so a
/// service cannot forget to declare a record that its decision depends on.
pub(crate) struct Noting<'a> {
    records: &'a dyn Records,
    noted: Noted,
    anchors: RefCell<Vec<Anchor>>,
    has_unanchored: Cell<bool>,
    pub(crate) now: Time,
    valid_until: Cell<Option<Time>>,
}

impl<'a> Noting<'a> {
    pub(crate) fn new(records: &'a dyn Records, noted: Noted, now: Time) -> Self {
        let anchors = Vec::with_capacity(if noted == Noted::Nothing { 0 } else { 8 }).into();
        Self {
            records,
            noted,
            anchors,
            has_unanchored: Cell::new(false),
            now,
            valid_until: Cell::new(None),
        }
    }

    /// A view that does not track reads. Use it for records that cannot change without changing the
    /// revision of a record that is already in the read set.
    pub(crate) fn covered(&self) -> Self {
        Self::new(self.records, Noted::Nothing, self.now)
    }

    pub(crate) fn key(&self, namespace: &Namespace, name: &str) -> Result<Option<Key>, Broken> {
        self.decoded_once(|records| view::key(records, namespace, name), Anchor::of_key)
    }

    pub(crate) fn version(
        &self,
        key: KeyId,
        version: Version,
    ) -> Result<Option<KeyVersion>, Broken> {
        let anchor = |found: &KeyVersion| Anchor::of_version(key, found);
        self.decoded_once(|records| view::version(records, key, version), anchor)
    }

    /// Reads one record and builds its read-set entry from the decoded value. Tracking it in `get`
    /// would decode the record twice.
    fn decoded_once<T>(
        &self,
        read: impl Fn(&Self) -> Result<Option<T>, Broken>,
        anchor: impl FnOnce(&T) -> Anchor,
    ) -> Result<Option<T>, Broken> {
        if self.noted == Noted::ForUse
            && let Some(found) = read(&self.covered())?
        {
            self.anchors.borrow_mut().push(anchor(&found));
            return Ok(Some(found));
        }
        read(self)
    }

    pub(crate) fn holds_until(&self, end: Option<Time>) {
        self.valid_until.set(self.valid_until.get().into_iter().chain(end).min());
    }

    pub(crate) fn valid_until(&self) -> Option<Time> {
        self.valid_until.get()
    }

    /// Takes the read set. Returns `None` if a cryptographic operation read something that the
    /// state machine cannot validate.
    pub(crate) fn take_anchors(&self) -> Option<Vec<Anchor>> {
        let mut anchors = self.anchors.take();
        anchors.sort_unstable();
        anchors.dedup();
        (self.noted != Noted::ForUse || !self.has_unanchored.get()).then_some(anchors)
    }
}

impl Records for Noting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Broken> {
        let value = self.records.get(key)?;
        match self.noted {
            Noted::Nothing => {}
            Noted::ForChange => {
                self.anchors.borrow_mut().extend(Anchored::of_change(key, value.as_deref())?);
            }
            Noted::ForUse => match Anchored::of(key, value.as_deref())? {
                Anchored::By(anchor) => self.anchors.borrow_mut().push(anchor),
                Anchored::Implied => {}
                Anchored::No => self.has_unanchored.set(true),
            },
        }
        Ok(value)
    }

    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, Broken> {
        self.has_unanchored.set(true);
        self.records.scan(prefix, after, limit)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use model::view;
    use model_types::{Namespace, Time};

    use super::{Noted, Noting};

    #[test]
    fn a_use_rests_on_nothing_that_is_not_compared() {
        let anchors = |read: fn(&Noting<'_>)| {
            let records = BTreeMap::new();
            let noting = Noting::new(&records, Noted::ForUse, Time(0));
            read(&noting);
            noting.take_anchors().map(|anchors| anchors.len())
        };
        assert_eq!(anchors(|noting| drop(view::key(noting, &Namespace::default(), "k"))), Some(1));
        assert_eq!(anchors(|noting| drop(view::access(noting))), Some(1));
        assert_eq!(anchors(|noting| drop(view::now(noting))), Some(0));
        assert_eq!(anchors(|noting| drop(view::settings(noting))), None);
        assert_eq!(anchors(|noting| drop(view::tokens(noting))), None);
    }
}
