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
    refused: KeySet<'a>,
    /// The keys of damaged ciphertexts. A request across keys reports a forbidden key that way, so
    /// their decryption entries go. Their encryption entries stay, or one damaged row would give each
    /// later row a data key of its own.
    undecryptable: KeySet<'a>,
}

#[derive(Default)]
struct KeySet<'a> {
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
            refused: KeySet::default(),
            undecryptable: KeySet::default(),
        }
    }

    /// Notes the error of a request for `key`, unless it means an outage, an overload or a mistake
    /// in the request.
    pub(super) fn add(&mut self, key: &'a str, wrapped: Option<&[u8]>, error: &Error) {
        let Error::Problem(problem) = error else { return };
        let unrelated = [Code::RateLimited, Code::InvalidArgument, Code::Malformed, Code::TooLarge];
        if problem.status >= 500 || unrelated.contains(&problem.code) {
            return;
        }
        self.is_unauthenticated |= problem.code == Code::Unauthenticated;
        self.is_frozen |= problem.code == Code::Frozen;
        let is_damaged = problem.code == Code::CryptographicFailure;
        let keys = if is_damaged { &mut self.undecryptable } else { &mut self.refused };
        match parse_key_id(key) {
            Some(id) => keys.ids.insert(id),
            None => keys.names.insert(key),
        };
        keys.ids.extend(wrapped.and_then(key_id));
    }

    pub(super) fn evict_from(&self, cache: &KeyCache) {
        if !(self.refused.is_empty() && self.undecryptable.is_empty()) {
            cache.evict(|entry| self.covers(entry));
        }
    }

    fn covers(&self, entry: &Entry) -> bool {
        let request = &entry.request;
        if self.is_unauthenticated && request.credential == self.credential {
            return true;
        }
        request.namespace == self.namespace
            && (self.is_frozen
                || self.refused.contains(entry)
                || (request.wrapped.is_some() && self.undecryptable.contains(entry)))
    }
}

impl KeySet<'_> {
    fn is_empty(&self) -> bool {
        self.names.is_empty() && self.ids.is_empty()
    }

    fn contains(&self, entry: &Entry) -> bool {
        let request = &entry.request;
        // Until its response arrives, an entry knows only the name or the id that it asked for. It
        // may then be any key that was refused under the other form.
        let found = entry.key();
        let asked_id = parse_key_id(&request.key);
        let wrapped = request.wrapped.as_deref().or(found.map(|found| &found.wrapped[..]));
        let id = asked_id.or(wrapped.and_then(key_id));
        let asked_name = asked_id.is_none().then_some(&*request.key);
        let name = asked_name.or(found.map(|found| &*found.key_name));
        id.map_or(!self.ids.is_empty(), |id| self.ids.contains(&id))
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
