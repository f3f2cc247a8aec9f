//! Envelope encryption for many keys: data is encrypted locally, under data keys from the cluster.

mod cache;
mod files;
mod key_source;
mod refusals;
mod requests;
mod rewrap;

use std::fmt;
use std::sync::Arc;

use wire::{AAD_MAX, Code, Problem};

pub use self::cache::CacheLimits;
use self::cache::{CachedKey, KeyCache};
pub use self::files::FileOptions;
use self::key_source::KeySource;
pub use self::rewrap::{RewrapItem, RewrapMemo};
use crate::credential::CredentialDigest;
use crate::formats::FormatError;
use crate::formats::envelope::Envelope;
use crate::{Client, Error};

/// Encrypts and decrypts locally, for any number of keys. Clones share their cache, so make one per
/// program with [`Client::envelopes`].
///
/// ```no_run
/// use std::time::Duration;
/// use client::{CacheLimits, EnvelopeItem};
///
/// # async fn example(client: client::Client) -> Result<(), client::Error> {
/// let envelopes = client.envelopes(Some(CacheLimits::new(Duration::from_secs(60))))?;
/// let row = EnvelopeItem {
///     key: "customer-17",
///     aad: b"cards",
///     local_aad: b"row 1",
///     ..EnvelopeItem::default()
/// };
/// let stored = envelopes.encrypt(&EnvelopeItem { data: b"4111", ..row }).await?;
/// assert_eq!(envelopes.decrypt(&EnvelopeItem { data: &stored, ..row }).await?, b"4111");
/// # Ok(())
/// # }
/// ```
///
/// # The cache
///
/// **A cached data key outlives a revocation by up to `max_age`, and its uses are not audited.**
///
/// - Entries are separated by namespace, credential, key, `aad` and `context`. A data key that was
///   cached for encryption does not decrypt, because that is another permission.
/// - Concurrent calls that miss the same entry share one request.
/// - A call in the last quarter of an entry's life starts its renewal in the background.
/// - If the cluster refuses a request of these calls, all entries of that key are evicted. A damaged
///   ciphertext evicts only those for decryption. The client's other calls evict nothing.
/// - `max_age` limits the keys that earlier calls requested. A call can always use a key that was
///   requested after the call began, however long the response took.
/// - Wait for `max_age` before you give a key's name to another key.
/// - A forked child uses none of its parent's entries.
///
/// # Errors
///
/// A damaged envelope or file, and one for another key, `aad` or `local_aad`, gives
/// [`Code::CryptographicFailure`]. The `_many` calls return one result for each item, in order.
#[derive(Clone, Debug)]
pub struct Envelopes {
    client: Client,
    credential: CredentialDigest,
    cache: Option<Arc<KeyCache>>,
    rewraps: Arc<RewrapMemo>,
}

/// A message to encrypt, or an envelope to decrypt.
#[derive(Clone, Copy, Default)]
pub struct EnvelopeItem<'a> {
    /// The key's name, or `id:` and its id. Another key's envelope is rejected.
    pub key: &'a str,
    /// The plaintext, which must be smaller than 2 GiB, or the envelope.
    pub data: &'a [u8],
    /// Additional authenticated data that the cluster and its policies see. Each value has its own
    /// data key.
    pub aad: &'a [u8],
    /// Additional authenticated data that stays in this process, such as a row's id. Messages that
    /// differ only in it can share a data key.
    pub local_aad: &'a [u8],
    /// The context, which a derived key requires.
    pub context: &'a [u8],
    /// Decrypts even if the key or its version is compromised.
    pub accept_compromised: bool,
}

impl Client {
    /// Returns the calls for local encryption. Without a `cache`, every call asks the cluster, so a
    /// revocation takes effect at once. Fails if a limit is out of range.
    pub fn envelopes(&self, cache: Option<CacheLimits>) -> Result<Envelopes, Error> {
        let limits = cache.map(CacheLimits::checked).transpose()?;
        Ok(Envelopes {
            client: self.clone(),
            credential: self.credential_digest(),
            cache: limits.map(|limits| Arc::new(KeyCache::new(limits))),
            rewraps: Arc::default(),
        })
    }
}

impl Envelopes {
    /// Uses the same cache through another client, such as one for another namespace, credential or
    /// request id prefix.
    #[must_use]
    pub fn with_client(&self, client: &Client) -> Self {
        Self {
            client: client.clone(),
            credential: client.credential_digest(),
            cache: self.cache.clone(),
            rewraps: self.rewraps.clone(),
        }
    }

    /// Returns an envelope. It needs the policy action `make_data_key`.
    pub async fn encrypt(&self, item: &EnvelopeItem<'_>) -> Result<Vec<u8>, Error> {
        self.one(item, Direction::Encrypt).await
    }

    /// Returns the plaintext of an envelope. It needs the policy action `decrypt`.
    pub async fn decrypt(&self, item: &EnvelopeItem<'_>) -> Result<Vec<u8>, Error> {
        self.one(item, Direction::Decrypt).await
    }

    /// Encrypts several messages, and requests their missing data keys concurrently.
    pub async fn encrypt_many(&self, items: &[EnvelopeItem<'_>]) -> Vec<Result<Vec<u8>, Error>> {
        KeySource::new(self).process(items, Direction::Encrypt).await
    }

    /// Decrypts several envelopes, with one request for up to 1,000 missing data keys.
    ///
    /// If they belong to several keys, the cluster reports a key that is missing or forbidden as
    /// [`Code::CryptographicFailure`].
    pub async fn decrypt_many(&self, items: &[EnvelopeItem<'_>]) -> Vec<Result<Vec<u8>, Error>> {
        KeySource::new(self).process(items, Direction::Decrypt).await
    }

    /// Erases the cached data keys, including those that are still being requested. Otherwise an
    /// expired key stays in memory, unused, until the next cache miss or renewal.
    pub fn clear_cache(&self) {
        if let Some(cache) = &self.cache {
            cache.evict(|_| true);
        }
    }

    async fn one(&self, item: &EnvelopeItem<'_>, direction: Direction) -> Result<Vec<u8>, Error> {
        let source = KeySource::new(self);
        if let Some(result) = source.process_from_cache(item, direction) {
            return result;
        }
        let mut results = Box::pin(source.process(std::slice::from_ref(item), direction)).await;
        results.pop().expect("each item has a result")
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Encrypt,
    Decrypt,
}

impl<'a> EnvelopeItem<'a> {
    /// Returns the wrapped data key that the item needs, or `None` if it needs a new data key.
    fn wrapped_key(&self, direction: Direction) -> Result<Option<&'a [u8]>, Error> {
        check_aad(self.aad)?;
        match direction {
            Direction::Encrypt => Ok(None),
            Direction::Decrypt => Ok(Some(Envelope::parse(self.data)?.wrapped_key())),
        }
    }

    fn process(&self, direction: Direction, key: &CachedKey) -> Result<Vec<u8>, Error> {
        Ok(match direction {
            Direction::Encrypt => key.cipher.encrypt(&key.wrapped, self.data, self.local_aad)?,
            Direction::Decrypt => {
                key.cipher.decrypt(&Envelope::parse(self.data)?, self.local_aad)?
            }
        })
    }
}

/// Rejects an oversized `aad` for its item alone. The cluster would reject the whole batch.
fn check_aad(aad: &[u8]) -> Result<(), Error> {
    if aad.len() <= AAD_MAX {
        return Ok(());
    }
    let detail = format!("`aad` has {} bytes, at most {AAD_MAX} are allowed", aad.len());
    Err(Problem::new(Code::InvalidArgument).detail(detail).into())
}

/// Returns the id of the key in the header of a wrapped data key.
fn key_id(wrapped: &[u8]) -> Option<[u8; 16]> {
    wrapped.get(2..)?.first_chunk().copied()
}

/// Returns the id if a key is given as `id:` and 32 hexadecimal digits.
fn parse_key_id(key: &str) -> Option<[u8; 16]> {
    let mut id = [0; 16];
    hex::decode_to_slice(key.strip_prefix("id:")?, &mut id).ok().map(|()| id)
}

impl From<FormatError> for Error {
    /// Damaged data gets the code that the cluster returns for a damaged data key.
    fn from(error: FormatError) -> Self {
        match error {
            FormatError::Random(_) | FormatError::EnvelopeTooLong | FormatError::TooManyChunks => {
                Self::Local(error.to_string())
            }
            FormatError::NotAFile
            | FormatError::UnknownFormat(_)
            | FormatError::TruncatedFile
            | FormatError::ModifiedFile
            | FormatError::NotAnEnvelope
            | FormatError::ModifiedEnvelope
            | FormatError::WrappedKeyTooLong
            | FormatError::DataKeySize => {
                Problem::new(Code::CryptographicFailure).detail(error.to_string()).into()
            }
        }
    }
}

impl fmt::Debug for EnvelopeItem<'_> {
    /// Leaves the data out: it may be a plaintext.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EnvelopeItem").field("key", &self.key).finish_non_exhaustive()
    }
}
