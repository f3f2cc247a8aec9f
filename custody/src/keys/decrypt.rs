//! Decrypts what a version of a key encrypted, be the version old or new.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use crypto::{Header, SecretBytes};
use decision::{Asking, Error, Held, Invocation, Sight};
use domain::{Key, Records, view};
use serde::{Deserialize, Serialize};
use terms::limits::AAD_MAX;
use terms::{KeyId, KeyName, Version};
use tokio::time::Instant;

use super::encrypt::{check_batch, check_length};
use super::unwrapped::{Usable, usable};
use super::{Keys, named};

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DecryptItem {
    pub ciphertext: Vec<u8>,
    pub aad: Vec<u8>,
}

#[derive(Debug)]
pub struct Decrypted {
    pub plaintext: SecretBytes,
    /// The key's name.
    pub key: String,
    pub version: Version,
}

impl Keys {
    /// Without a name the key is found from the ciphertext, and one that may not be used is not told
    /// from one that does not exist.
    pub async fn decrypt(
        &self,
        invocation: &Invocation,
        name: Option<&KeyName>,
        items: &[DecryptItem],
    ) -> Result<Vec<Result<Decrypted, Error>>, Error> {
        check_batch(items.len())?;
        let aad = items.iter().map(|item| &item.aad[..]).collect();
        let bytes = items.iter().map(|item| item.ciphertext.len()).sum();
        let look = |view: &Sight<'_>| {
            let key = name.map(|name| named(view, invocation, name)).transpose()?;
            each(
                invocation,
                items.iter().map(|item| version_of(view, invocation, key.as_ref(), item)),
            )
        };
        let compute = |permit, found: Vec<Result<Usable, Error>>| async move {
            let (uses, mut held) = (self.uses(permit), Held::for_items(items.len()));
            let mut opened = HashMap::<(KeyId, Version), Result<Arc<SecretBytes>, Error>>::new();
            for (item, found) in items.iter().zip(found) {
                // Each item may name a version of its own, and so take the slot's time.
                if Instant::now() >= invocation.deadline {
                    return Err(Error::HsmUnavailable);
                }
                match found {
                    Ok(usable) => {
                        let key = match opened.entry(usable.id()) {
                            Entry::Occupied(known) => known.get().clone(),
                            Entry::Vacant(place) => {
                                place.insert(uses.unwrapped(&usable).await).clone()
                            }
                        };
                        held.push(
                            key.and_then(|key| decrypt_with(&usable, &key, item)),
                            Some(usable.id()),
                            None,
                        );
                    }
                    Err(refusal) => held.push(Err(refusal), None, None),
                }
            }
            Ok(held)
        };
        self.lane.release(invocation, Asking { key: name, aad, bytes }, look, compute).await
    }
}

/// What was found for each item. A dry run fails as a whole.
pub(super) fn each<T>(
    invocation: &Invocation,
    found: impl Iterator<Item = Result<T, Error>>,
) -> Result<Vec<Result<T, Error>>, Error> {
    found.map(|item| if invocation.dry_run { item.map(Ok) } else { Ok(item) }).collect()
}

/// The version that a ciphertext names, if this key (or any, where none is given) made it.
pub(super) fn version_of(
    records: &impl Records,
    invocation: &Invocation,
    key: Option<&Key>,
    item: &DecryptItem,
) -> Result<Usable, Error> {
    check_length("aad", item.aad.len(), AAD_MAX)?;
    let header = Header::parse(&item.ciphertext).map_err(|_| Error::Cryptographic)?;
    let found = match key {
        Some(key) if key.id.0 == header.key => key.clone(),
        Some(_) => return Err(Error::Cryptographic),
        None => view::key_by_id(records, KeyId(header.key))?
            .filter(|key| key.namespace == invocation.namespace)
            .ok_or(Error::Cryptographic)?,
    };
    let usable = match usable(records, found, Version(header.version)) {
        // A version that never was: the ciphertext is not ours.
        Err(Error::NotFound(_)) => return Err(Error::Cryptographic),
        other => other?,
    };
    if usable.suite == header.suite { Ok(usable) } else { Err(Error::Cryptographic) }
}

pub(super) fn decrypt_with(
    usable: &Usable,
    key: &SecretBytes,
    item: &DecryptItem,
) -> Result<Decrypted, Error> {
    let plaintext = crypto::decrypt(key, &item.aad, &item.ciphertext)
        .map_err(|crypto::CryptographicFailure| Error::Cryptographic)?;
    Ok(Decrypted { plaintext, key: usable.key.name.to_string(), version: usable.version })
}
