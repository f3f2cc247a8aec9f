//! Gives each item of one call a data key, from the cache or from a request.

use std::sync::Arc;

use tokio::time::timeout;

use super::cache::{CacheLimits, Entry, KeyCache, KeyRequest, Reservation, Timestamp};
use super::{Direction, EnvelopeItem, Envelopes, requests};
use crate::Error;
use crate::credential::CredentialId;

pub(super) struct KeySource<'a> {
    envelopes: &'a Envelopes,
    credential: CredentialId,
    started_at: Timestamp,
}

impl<'a> KeySource<'a> {
    pub(super) fn new(envelopes: &'a Envelopes) -> Self {
        Self { envelopes, credential: envelopes.credential_id(), started_at: Timestamp::now() }
    }

    /// The quick path of [`Self::process`] for one item. Returns `None` if it needs more than a
    /// cache hit.
    pub(super) fn process_from_cache(
        &self,
        item: &EnvelopeItem<'_>,
        direction: Direction,
    ) -> Option<Result<Vec<u8>, Error>> {
        let request = self.request(item, direction).ok()?;
        let entry = self.envelopes.cache.as_ref()?.hit(&request, self.started_at)?;
        Some(item.process(direction, entry.key()?))
    }

    /// Encrypts or decrypts the items.
    ///
    /// An item goes into another round if it found an earlier call's entry, and that entry failed,
    /// expired or was evicted before the item's turn.
    pub(super) async fn process(
        &self,
        items: &[EnvelopeItem<'_>],
        direction: Direction,
    ) -> Vec<Result<Vec<u8>, Error>> {
        let cache = self.envelopes.cache.clone();
        let cache = cache.unwrap_or_else(|| Arc::new(KeyCache::new(CacheLimits::ONE_CALL)));
        let mut results = vec![Ok(Vec::new()); items.len()];
        let mut waiting = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            match self.request(item, direction) {
                Ok(request) => waiting.push((index, request)),
                Err(error) => results[index] = Err(error),
            }
        }
        while !waiting.is_empty() {
            let now = Timestamp::now();
            let wanted: Vec<_> = waiting.iter().map(|(_, request)| request).collect();
            let Reservation { entries, missing, renewals } = cache.reserve(&wanted, now);
            for new_entries in [missing, renewals] {
                requests::spawn(&self.envelopes.client, &cache, new_entries);
            }
            for ((index, request), entry) in std::mem::take(&mut waiting).into_iter().zip(entries) {
                self.wait(&entry, now).await;
                // A request that began during this call is as good as the call's own.
                let is_usable = entry.requested_at.monotonic >= self.started_at.monotonic
                    || cache.is_fresh(&entry, Timestamp::now());
                match entry.result.get() {
                    None => results[index] = Err(no_key_in_time()),
                    Some(_) if !is_usable => waiting.push((index, request)),
                    Some(Ok(key)) => results[index] = items[index].process(direction, key),
                    Some(Err(error)) => results[index] = Err(error.clone()),
                }
            }
        }
        results
    }

    /// Waits for an entry's result. The call's own requests, which it made at `reserved_at`, have
    /// their own deadlines. Another call's request may have a later deadline than this call.
    async fn wait(&self, entry: &Entry, reserved_at: Timestamp) {
        if entry.requested_at == reserved_at || entry.result.initialized() {
            entry.result.wait().await;
        } else {
            let elapsed = self.started_at.monotonic.elapsed();
            let remaining = self.envelopes.client.deadline.saturating_sub(elapsed);
            let _ = timeout(remaining, entry.result.wait()).await;
        }
    }

    fn request<'r>(
        &self,
        item: &EnvelopeItem<'r>,
        direction: Direction,
    ) -> Result<KeyRequest<'r>, Error>
    where
        'a: 'r,
    {
        Ok(KeyRequest {
            credential: self.credential,
            namespace: self.envelopes.namespace().into(),
            key: item.key.into(),
            aad: item.aad.into(),
            context: item.context.into(),
            wrapped: item.wrapped_key(direction)?.map(Into::into),
            accept_compromised: item.accept_compromised,
        })
    }
}

impl Envelopes {
    pub(super) fn credential_id(&self) -> CredentialId {
        self.client.credential_id(self.credential)
    }

    pub(super) fn namespace(&self) -> &str {
        self.client.namespace_name().unwrap_or("default")
    }
}

fn no_key_in_time() -> Error {
    let tried = vec!["no data key before the deadline".to_owned()];
    Error::Unreachable { tried, maybe_done: false }
}
