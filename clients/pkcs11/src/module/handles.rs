//! Assigns the numeric handles by which an application refers to PKCS#11 objects. A handle is never
//! reused for a different object.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cryptoki_sys::*;

use crate::object::{Attributes, Identity, KeySelector, Object};

#[derive(Default)]
pub(super) struct Handles {
    objects: BTreeMap<CK_OBJECT_HANDLE, Arc<Object>>,
    /// The handle of each token object. If it is not in `objects`, the application has destroyed it.
    assigned: BTreeMap<Identity, CK_OBJECT_HANDLE>,
    session_objects: BTreeSet<CK_OBJECT_HANDLE>,
    last: CK_OBJECT_HANDLE,
}

impl Handles {
    pub(super) fn get(&self, handle: CK_OBJECT_HANDLE) -> Option<Arc<Object>> {
        self.objects.get(&handle).cloned()
    }

    /// Adds an object that the application has created.
    pub(super) fn add(&mut self, object: Object) -> CK_OBJECT_HANDLE {
        if let Some(handle) = self.assigned.get(&object.identity) {
            self.objects.insert(*handle, Arc::new(object));
            return *handle;
        }
        self.last += 1;
        if let Identity::Session(_) = object.identity {
            self.session_objects.insert(self.last);
        } else {
            self.assigned.insert(object.identity.clone(), self.last);
        }
        self.objects.insert(self.last, Arc::new(object));
        self.last
    }

    /// Adds or updates an object that a search has found, unless the application has destroyed it.
    pub(super) fn add_found(&mut self, mut object: Object) -> Option<CK_OBJECT_HANDLE> {
        if let Some(handle) = self.assigned.get(&object.identity) {
            object.attributes.complete_from(&self.objects.get(handle)?.attributes);
        }
        Some(self.add(object))
    }

    /// Adds attributes that were fetched later.
    pub(super) fn complete(&mut self, handle: CK_OBJECT_HANDLE, attributes: &Attributes) {
        if let Some(object) = self.objects.get_mut(&handle) {
            Arc::make_mut(object).attributes.complete_from(attributes);
        }
    }

    pub(super) fn remove(&mut self, handle: CK_OBJECT_HANDLE) {
        self.session_objects.remove(&handle);
        // The cluster hides a destroyed key itself, and shows it again if the destruction is cancelled.
        if let Some(key) = self.objects.remove(&handle).filter(|object| object.has_secret()) {
            self.assigned.remove(&key.identity);
        }
    }

    /// Removes the objects of one session, or of all sessions.
    pub(super) fn remove_session_objects(&mut self, session: Option<CK_SESSION_HANDLE>) {
        self.remove_where(&|object| {
            session.is_none_or(|session| object.identity == Identity::Session(session))
        });
    }

    pub(super) fn remove_private_session_objects(&mut self) {
        self.remove_where(&|object| object.is(CKA_PRIVATE));
    }

    fn remove_where(&mut self, is_selected: &dyn Fn(&Object) -> bool) {
        let selected =
            self.session_objects.extract_if(.., |handle| is_selected(&self.objects[handle]));
        for handle in selected.collect::<Vec<_>>() {
            self.objects.remove(&handle);
        }
    }

    pub(super) fn session_objects(&self) -> impl Iterator<Item = CK_OBJECT_HANDLE> {
        self.session_objects.iter().copied()
    }

    /// The key versions that have a handle.
    pub(super) fn known_keys(&self) -> BTreeSet<KeySelector> {
        let keys = self.objects.values().filter_map(|object| object.key.as_ref());
        keys.map(|key| KeySelector::Version(key.key, key.version)).collect()
    }
}
