//! Decides which cache entries a refusal from the cluster evicts.

use std::collections::HashSet;

use wire::Code;

use super::cache::{Entry, KeyCache};
use super::{Envelopes, key_id, parse_key_id};
use crate::Error;
use crate::credential::CredentialId;

/// The refusals of one credential in one namespace. They are collected first, because an eviction
/// visits every entry.
pub(super) struct Refusals<'a> {
    namespace: &'a str,
    credential: CredentialId,
    is_unauthenticated: bool,
    is_frozen: bool,
    names: HashSet<&'a str>,
    ids: HashSet<[u8; 16]>,
}

impl<'a> Refusals<'a> {
    pub(super) fn new(namespace: &'a str, credential: CredentialId) -> Self {
        Self {
            namespace,
            credential,
            is_unauthenticated: false,
            is_frozen: false,
            names: HashSet::new(),
            ids: HashSet::new(),
        }
    }

    /// Notes the error of a request for `key`, unless it only means an outage or an overload.
    ///
    /// Even `cryptographic_failure` counts, because a request across keys reports a forbidden key
    /// that way.
    pub(super) fn add(&mut self, key: &'a str, wrapped: Option<&[u8]>, error: &Error) {
        let Error::Problem(problem) = error else { return };
        let is_overloaded = problem.code == Code::RateLimited && problem.subcode.is_some();
        if problem.status >= 500 || is_overloaded {
            return;
        }
        self.is_unauthenticated |= problem.code == Code::Unauthenticated;
        self.is_frozen |= problem.code == Code::Frozen;
        match parse_key_id(key) {
            Some(id) => self.ids.insert(id),
            None => self.names.insert(key),
        };
        self.ids.extend(wrapped.and_then(key_id));
    }

    pub(super) fn evict_from(&self, cache: &KeyCache) {
        if !(self.names.is_empty() && self.ids.is_empty()) {
            cache.evict(|entry| self.covers(entry));
        }
    }

    fn covers(&self, entry: &Entry) -> bool {
        let request = &entry.request;
        if self.is_unauthenticated && request.credential == self.credential {
            return true;
        }
        if request.namespace != self.namespace {
            return false;
        }
        // Until its response arrives, an entry knows only the name or the id that it asked for. It
        // may then be any key that was refused under the other form.
        let found = entry.key();
        let asked_id = parse_key_id(&request.key);
        let wrapped = request.wrapped.as_deref().or(found.map(|found| &found.wrapped[..]));
        let id = asked_id.or(wrapped.and_then(key_id));
        let asked_name = asked_id.is_none().then_some(&*request.key);
        let name = asked_name.or(found.map(|found| &*found.key_name));
        self.is_frozen
            || id.map_or(!self.ids.is_empty(), |id| self.ids.contains(&id))
            || name.map_or(!self.names.is_empty(), |name| self.names.contains(name))
    }
}

impl Envelopes {
    /// Evicts the keys of the refusals that `collect` adds.
    pub(super) fn evict_refused<'a>(&'a self, collect: impl FnOnce(&mut Refusals<'a>)) {
        if let Some(cache) = &self.cache {
            let mut refusals = Refusals::new(self.namespace(), self.credential_id());
            collect(&mut refusals);
            refusals.evict_from(cache);
        }
    }
}
