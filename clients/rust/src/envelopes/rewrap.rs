//! Moves envelopes to another key or version, and keeps their shared data keys shared.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt;
use std::sync::{Mutex, PoisonError};

use futures_util::StreamExt;
use futures_util::stream;
use wire::{Bytes64, Ciphertext, Reencrypt};

use super::requests::{CONCURRENT_REQUESTS, Outage, item_results};
use super::{Envelopes, check_aad};
use crate::digest::{Digest, digest_of};
use crate::formats::envelope::Envelope;
use crate::{Error, batches};

/// How many results a [`RewrapMemo`] keeps. They take about 25 MB.
const MEMO_ENTRIES_MAX: usize = 100_000;
/// The bytes at the start of a ciphertext that name its key and version.
const HEADER_BYTES: usize = 22;

/// An envelope whose data key is to be wrapped again.
#[derive(Clone, Copy, Debug, Default)]
pub struct RewrapItem<'a> {
    /// The key that the envelope is under now, by name or as `id:` and its id.
    pub key: &'a str,
    pub envelope: &'a [u8],
    pub aad: &'a [u8],
    /// The context, which a derived key requires.
    pub context: &'a [u8],
    /// Proceeds even if the key or its version is compromised.
    pub accept_compromised: bool,
    /// The key whose primary version wraps the result. It defaults to `key`.
    pub to_key: Option<&'a str>,
    /// It defaults to `aad`.
    pub to_aad: Option<&'a [u8]>,
    /// If the new key is derived, it defaults to `context`.
    pub to_context: &'a [u8],
}

/// A source key, and a digest of the request for one of its data keys.
type RequestId<'a> = (&'a str, Digest);

impl Envelopes {
    /// Wraps an envelope's data key again, under the primary version, another key or another `aad`.
    /// It needs the policy actions `reencrypt_from` and `reencrypt_to`, and always asks the cluster.
    ///
    /// Envelopes that share a data key still share it afterwards, even if you rewrap them one at a
    /// time. An envelope that needs no change is returned as it is. The data key stays the same, so
    /// if it may have leaked, decrypt and encrypt instead.
    pub async fn rewrap(&self, item: &RewrapItem<'_>) -> Result<Vec<u8>, Error> {
        self.rewrap_many(std::slice::from_ref(item)).await.pop().expect("each item has a result")
    }

    /// Rewraps several envelopes, with one request for each key and up to 1,000 data keys.
    pub async fn rewrap_many(&self, items: &[RewrapItem<'_>]) -> Vec<Result<Vec<u8>, Error>> {
        let mut distinct = BTreeMap::new();
        let mut parsed = Vec::with_capacity(items.len());
        for item in items {
            parsed.push(item.parse().map(|(envelope, request)| {
                let target = item.to_key.unwrap_or(item.key).as_bytes();
                let id = (item.key, digest(&request, &[target, &[item.accept_compromised.into()]]));
                distinct.entry(id).or_insert(request);
                (envelope, id)
            }));
        }
        let requests = Vec::from_iter(distinct);
        let size = |(_, request): &(RequestId<'_>, Reencrypt)| {
            parts(request).iter().map(|part| part.len()).sum::<usize>() * 4 / 3
        };
        let outage = Outage::default();
        let calls: Vec<_> = requests
            .chunk_by(|((one, _), _), ((other, _), _)| one == other)
            .flat_map(|same_key| batches(same_key, size))
            .map(|batch| self.rewrap_data_keys(batch, &outage))
            .collect();
        let results = stream::iter(calls).buffered(CONCURRENT_REQUESTS).concat().await;
        let wrapped: HashMap<_, _> = requests.iter().map(|(id, _)| id).zip(results).collect();
        let finish = |item: Result<(Envelope<'_>, RequestId<'_>), Error>| {
            let (envelope, id) = item?;
            Ok(envelope.rewrapped(&wrapped[&id].as_ref().map_err(Error::clone)?.0)?)
        };
        parsed.into_iter().map(finish).collect()
    }

    /// Sends one batch, whose items have the same source key.
    async fn rewrap_data_keys(
        &self,
        batch: &[(RequestId<'_>, Reencrypt)],
        outage: &Outage,
    ) -> Vec<Result<Bytes64, Error>> {
        let (key, _) = batch[0].0;
        let requests = || batch.iter().map(|(_, request)| request);
        let responses =
            outage.send(self.client.reencrypt_batch(key, requests().cloned().collect())).await;
        let responses = item_results(responses, batch.len());
        self.evict_refused(|refusals| {
            for (request, response) in requests().zip(&responses) {
                let Err(error) = response else { continue };
                refusals.add(key, Some(&request.ciphertext.0), error);
                refusals.add(request.to_key.as_deref().unwrap_or(key), None, error);
            }
        });
        let choose = |(request, response): (&Reencrypt, Result<Ciphertext, Error>)| {
            let new = response?;
            Ok(if changes_nothing(request, &new.ciphertext) {
                request.ciphertext.clone()
            } else {
                self.rewraps.first_result(request, &new)
            })
        };
        requests().zip(responses).map(choose).collect()
    }
}

impl<'a> RewrapItem<'a> {
    fn parse(&self) -> Result<(Envelope<'a>, Reencrypt), Error> {
        check_aad(self.aad)?;
        check_aad(self.to_aad.unwrap_or_default())?;
        let envelope = Envelope::parse(self.envelope)?;
        let request = Reencrypt {
            ciphertext: envelope.wrapped_key().to_vec().into(),
            aad: self.aad.to_vec().into(),
            context: self.context.to_vec().into(),
            accept_compromised: self.accept_compromised,
            to_key: self.to_key.map(str::to_owned),
            to_aad: self.to_aad.map(|aad| aad.to_vec().into()),
            to_context: self.to_context.to_vec().into(),
        };
        Ok((envelope, request))
    }
}

/// Keeps copies of a ciphertext equal through re-encryption.
///
/// The cluster returns another ciphertext each time. Rows that shared one wrapped data key would
/// each get their own, and reading them would then take a request for each row. The memo holds only
/// ciphertexts, and forgets the oldest when it has 100,000.
#[derive(Default)]
pub struct RewrapMemo(Mutex<MemoState>);

#[derive(Default)]
struct MemoState {
    results: HashMap<Digest, Bytes64>,
    by_age: VecDeque<Digest>,
}

impl RewrapMemo {
    /// Takes the cluster's response to a request. Returns the first result that had the same
    /// source, and the same target cluster, key, version, `aad` and context.
    pub fn first_result(&self, request: &Reencrypt, response: &Ciphertext) -> Bytes64 {
        let new = response.ciphertext.clone();
        let Some(target) = new.0.first_chunk::<HEADER_BYTES>() else { return new };
        // After a restore, the same version number can have other key material.
        let cluster = response.cluster.as_deref().unwrap_or_default();
        let id = digest(request, &[cluster.as_bytes(), target]);
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(first) = state.results.get(&id) {
            return first.clone();
        }
        if state.by_age.len() == MEMO_ENTRIES_MAX
            && let Some(oldest) = state.by_age.pop_front()
        {
            state.results.remove(&oldest);
        }
        state.by_age.push_back(id);
        state.results.insert(id, new.clone());
        new
    }
}

impl fmt::Debug for RewrapMemo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RewrapMemo").finish_non_exhaustive()
    }
}

/// Returns whether the source already has the key, version, `aad` and context of the result.
fn changes_nothing(request: &Reencrypt, new: &Bytes64) -> bool {
    let [source, aad, context, to_aad, to_context] = parts(request);
    source.get(..HEADER_BYTES) == new.0.get(..HEADER_BYTES)
        && aad == to_aad
        && context == to_context
}

/// Returns the source and its `aad` and context, and then the target's `aad` and context.
fn parts(request: &Reencrypt) -> [&[u8]; 5] {
    let Reencrypt { ciphertext, aad, context, to_aad, to_context, .. } = request;
    let to_context = if to_context.is_empty() { context } else { to_context };
    [ciphertext, aad, context, to_aad.as_ref().unwrap_or(aad), to_context].map(Bytes64::as_ref)
}

fn digest(request: &Reencrypt, target: &[&[u8]]) -> Digest {
    digest_of(&[&parts(request), target].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_reused_only_for_the_same_version_in_the_same_cluster() {
        let memo = RewrapMemo::default();
        let request = Reencrypt { ciphertext: vec![1; 60].into(), ..Reencrypt::default() };
        for (number, cluster, version, expected) in
            [(0, "old", 2, 0), (1, "old", 2, 0), (2, "old", 3, 2), (3, "restored", 2, 3)]
        {
            let response = Ciphertext {
                ciphertext: [&[version; HEADER_BYTES][..], &[number]].concat().into(),
                key: "k".into(),
                version: version.into(),
                compromised: false,
                cluster: Some(cluster.into()),
            };
            assert_eq!(memo.first_result(&request, &response).0[HEADER_BYTES], expected);
        }
    }
}
