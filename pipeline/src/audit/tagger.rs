//! HMAC tags that replace callers' sensitive text in audit records. The audit service holds the
//! key, because this crate has no access to key material.

use std::sync::{Arc, PoisonError, RwLock};

use merkle_log::Tag;

/// Computes the HMAC tag of a text for the audit log.
pub trait Tagger: Send + Sync {
    fn tag(&self, text: &[u8]) -> Tag;
}

/// Holds the HMAC function that hides sensitive text in audit records, once the HSM has unwrapped
/// its key. Until then the placeholder `untagged` is recorded instead of an HMAC, so that urgent
/// requests such as revocations never wait for the HSM.
#[derive(Default)]
pub(crate) struct OptionalTagger(RwLock<Option<Arc<dyn Tagger>>>);

impl OptionalTagger {
    pub(crate) fn set(&self, tagger: Arc<dyn Tagger>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Some(tagger);
    }

    pub(crate) fn tag(&self, text: &[u8]) -> Tag {
        let tagger = self.0.read().unwrap_or_else(PoisonError::into_inner);
        tagger.as_ref().map_or(Tag::Untagged, |tagger| tagger.tag(text))
    }
}
