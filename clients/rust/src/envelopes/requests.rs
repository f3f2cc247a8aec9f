//! Requests the data keys of new cache entries from the cluster.

use std::sync::{Arc, OnceLock};

use futures_util::StreamExt;
use futures_util::stream;
use wire::{Code, DataKeyRequest, Decrypt, Plaintext, Problem};

use super::cache::{CachedKey, Entry, KeyCache, KeyRequest};
use super::refusals::Refusals;
use super::{key_id, parse_key_id};
use crate::formats::DataKey;
use crate::formats::envelope::EnvelopeCipher;
use crate::{Client, Error, batches};

/// How many requests one call has in flight.
pub(super) const CONCURRENT_REQUESTS: usize = 32;

/// The first error of one call that would fail its other requests too. They are not sent, because
/// each would take its whole deadline.
#[derive(Default)]
pub(super) struct Outage(OnceLock<Error>);

impl Outage {
    pub(super) async fn send<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        if let Some(error) = self.0.get() {
            return Err(error.clone());
        }
        request.await.inspect_err(|error| {
            let is_about_one_key = matches!(error, Error::Problem(problem)
                if matches!(problem.code, Code::NotBackedUp | Code::Internal)
                    || !matches!(problem.status, 401 | 429 | 500..));
            if !is_about_one_key {
                self.0.get_or_init(|| error.clone());
            }
        })
    }
}

/// Completes the entries on a task of their own, so that cancelling the call that created them does
/// not affect the calls that share them. Either all entries decrypt, or none does.
pub(super) fn spawn(client: &Client, cache: &Arc<KeyCache>, entries: Vec<Arc<Entry>>) {
    if !entries.is_empty() {
        let job = FetchJob {
            client: client.clone(),
            cache: cache.clone(),
            entries,
            outage: Outage::default(),
        };
        tokio::spawn(async move { job.run().await });
    }
}

struct FetchJob {
    client: Client,
    cache: Arc<KeyCache>,
    entries: Vec<Arc<Entry>>,
    outage: Outage,
}

impl FetchJob {
    async fn run(&self) {
        let size = |entry: &Arc<Entry>| {
            let KeyRequest { aad, context, wrapped, .. } = &*entry.request;
            (aad.len() + context.len() + wrapped.as_deref().map_or(0, <[u8]>::len)) * 4 / 3
        };
        let groups = match self.entries[0].request.wrapped {
            Some(_) => batches(&self.entries, size),
            // The route for new data keys has no batch form.
            None => self.entries.chunks(1).collect(),
        };
        let requests: Vec<_> = groups.into_iter().map(|group| self.complete(group)).collect();
        stream::iter(requests).buffer_unordered(CONCURRENT_REQUESTS).count().await;
    }

    async fn complete(&self, entries: &[Arc<Entry>]) {
        let first = &entries[0].request;
        let responses = match first.wrapped {
            Some(_) => self.decrypt(entries).await,
            None => vec![self.outage.send(self.create(first)).await],
        };
        let mut refusals = Refusals::new(&first.namespace, first.credential);
        for (entry, response) in entries.iter().zip(&responses) {
            if let Err(error) = response {
                refusals.add(&entry.request.key, entry.request.wrapped.as_deref(), error);
            }
        }
        refusals.evict_from(&self.cache);
        for (entry, response) in entries.iter().zip(responses) {
            self.cache.complete(entry, response.and_then(|key| expected(&entry.request.key, key)));
        }
    }

    async fn create(&self, request: &KeyRequest<'_>) -> Result<CachedKey, Error> {
        let (key, created) =
            new_data_key(&self.client, &request.key, &request.aad, &request.context).await?;
        let cipher = EnvelopeCipher::new(&key);
        Ok(CachedKey { cipher, wrapped: created.ciphertext.0, key_name: created.key })
    }

    async fn decrypt(&self, entries: &[Arc<Entry>]) -> Vec<Result<CachedKey, Error>> {
        let wrapped = |entry: &Entry| entry.request.wrapped.as_deref().unwrap_or_default().to_vec();
        let item = |entry: &Arc<Entry>| Decrypt {
            ciphertext: wrapped(entry).into(),
            aad: entry.request.aad.to_vec().into(),
            context: entry.request.context.to_vec().into(),
            accept_compromised: entry.request.accept_compromised,
            ..Decrypt::default()
        };
        let items = entries.iter().map(item).collect();
        let key = &entries[0].request.key;
        // A request that names its key gets more precise errors.
        let responses = if entries.iter().all(|entry| entry.request.key == *key) {
            self.outage.send(self.client.decrypt_batch(key, items)).await
        } else {
            self.outage.send(self.client.decrypt_any_batch(items)).await
        };
        let cached = |(entry, response): (&Arc<Entry>, Result<Plaintext, Error>)| {
            let Plaintext { plaintext, key: key_name, .. } = response?;
            let cipher = EnvelopeCipher::new(&DataKey::new(plaintext.into_zeroizing())?);
            Ok(CachedKey { cipher, wrapped: wrapped(entry), key_name })
        };
        entries.iter().zip(item_results(responses, entries.len())).map(cached).collect()
    }
}

impl Drop for FetchJob {
    /// The task's runtime can shut down while calls on another runtime wait.
    fn drop(&mut self) {
        for entry in self.entries.iter().filter(|entry| !entry.result.initialized()) {
            let error = Error::Local("the request for the data key was cancelled".to_owned());
            self.cache.complete(entry, Err(error));
        }
    }
}

/// Returns a new data key, and the rest of the cluster's response.
pub(super) async fn new_data_key(
    client: &Client,
    key: &str,
    aad: &[u8],
    context: &[u8],
) -> Result<(DataKey, wire::DataKey), Error> {
    let request = DataKeyRequest {
        bits: 256,
        aad: aad.to_vec().into(),
        context: context.to_vec().into(),
        ..DataKeyRequest::default()
    };
    let mut created = client.data_key(key, &request).await?;
    let plaintext = created.plaintext.take().unwrap_or_default();
    let data_key = DataKey::new(plaintext.into_zeroizing()).map_err(|error| Error::Protocol {
        address: format!("the key {key}"),
        what: error.to_string(),
    })?;
    Ok((data_key, created))
}

/// Returns one result for each item of a batch, even if the whole batch failed.
pub(super) fn item_results<T>(
    batch: Result<Vec<Result<T, Problem>>, Error>,
    count: usize,
) -> Vec<Result<T, Error>> {
    match batch {
        Ok(results) => results.into_iter().map(|result| Ok(result?)).collect(),
        Err(error) => (0..count).map(|_| Err(error.clone())).collect(),
    }
}

/// Rejects a data key of another key than `key`. A request across keys accepts any key that the
/// credential may use. The cluster has authenticated the id in the wrapped key's header.
fn expected(key: &str, found: CachedKey) -> Result<CachedKey, Error> {
    let is_expected = match parse_key_id(key) {
        Some(id) => key_id(&found.wrapped) == Some(id),
        None => found.key_name == key,
    };
    if is_expected {
        return Ok(found);
    }
    let detail = format!("the envelope does not belong to the key {key}");
    Err(Problem::new(Code::CryptographicFailure).detail(detail).into())
}
