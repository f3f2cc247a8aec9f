//! One moment of the state, and what was read of it.

use std::cell::{Cell, RefCell};

use domain::{Anchor, Anchored, Broken, Record, Records};
use terms::Time;

/// The view on which one request is decided. For a use it notes what it served: whatever the decision
/// reads is thereby compared at the commit, and nobody has to remember to name it.
pub struct Sight<'a> {
    records: &'a dyn Records,
    anchors: Option<RefCell<Vec<Anchor>>>,
    has_unanchored: Cell<bool>,
    now: Time,
    valid_until: Cell<Option<Time>>,
}

impl<'a> Sight<'a> {
    pub(crate) fn new(records: &'a dyn Records, now: Time) -> Self {
        let (anchors, has_unanchored, valid_until) = Default::default();
        Self { records, anchors, has_unanchored, now, valid_until }
    }

    pub(crate) fn noting(records: &'a dyn Records, now: Time) -> Self {
        Self { anchors: Some(RefCell::default()), ..Self::new(records, now) }
    }

    /// The time of the decision: the later of this node's clock and the log's.
    pub fn now(&self) -> Time {
        self.now
    }

    /// The decision would be another one from this time on.
    pub fn holds_until(&self, end: Option<Time>) {
        self.valid_until.set(self.valid_until.get().into_iter().chain(end).min());
    }

    pub(crate) fn valid_until(&self) -> Option<Time> {
        self.valid_until.get()
    }

    /// `None` if something was read that `apply` can not compare.
    pub(crate) fn into_anchors(self) -> Option<Vec<Anchor>> {
        let mut anchors = self.anchors.filter(|_| !self.has_unanchored.get())?.into_inner();
        anchors.sort_unstable();
        anchors.dedup();
        Some(anchors)
    }
}

impl std::fmt::Debug for Sight<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sight").finish_non_exhaustive()
    }
}

impl Records for Sight<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Broken> {
        let value = self.records.get(key)?;
        if let Some(anchors) = &self.anchors {
            match Anchored::of(key, value.as_deref())? {
                Anchored::By(anchor) => anchors.borrow_mut().push(anchor),
                Anchored::Implied => {}
                Anchored::No => self.has_unanchored.set(true),
            }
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

    use domain::view;
    use terms::Namespace;

    use super::*;

    #[test]
    fn a_use_can_rest_only_on_what_apply_compares() {
        let records = BTreeMap::new();
        let anchors = |look: fn(&Sight<'_>)| {
            let sight = Sight::noting(&records, Time(0));
            look(&sight);
            look(&sight);
            sight.into_anchors().map(|anchors| anchors.len())
        };
        assert_eq!(anchors(|sight| drop(view::key(sight, &Namespace::default(), "k"))), Some(1));
        assert_eq!(anchors(|sight| drop(view::now(sight))), Some(0));
        assert_eq!(anchors(|sight| drop(view::settings(sight))), None);
        assert_eq!(anchors(|sight| drop(view::tokens(sight))), None);
    }
}
