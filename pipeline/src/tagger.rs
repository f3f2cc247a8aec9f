//! Tags for callers' texts. The key is elsewhere: this crate can not name one.

use std::sync::{Arc, PoisonError, RwLock};

use merkle_log::Tag;

pub trait Tagger: Send + Sync {
    fn tag(&self, text: &[u8]) -> Tag;
}

/// Empty until the key is open. Nothing waits for that: a revocation never needs a slot.
#[derive(Default)]
pub(crate) struct Tags(RwLock<Option<Arc<dyn Tagger>>>);

impl Tags {
    pub(crate) fn set(&self, tagger: Arc<dyn Tagger>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Some(tagger);
    }

    pub(crate) fn of(&self, text: &[u8]) -> Tag {
        let tagger = self.0.read().unwrap_or_else(PoisonError::into_inner);
        tagger.as_ref().map_or(Tag::Untagged, |tagger| tagger.tag(text))
    }
}
