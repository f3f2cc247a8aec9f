//! Encrypts small values under the primary version of a key.

use crypto::{Header, SecretBytes};
use decision::{Asking, Error, Held, Invocation, Sight};
use serde::{Deserialize, Serialize};
use terms::limits::{AAD_MAX, BATCH_MAX, PLAINTEXT_MAX};
use terms::{KeyName, Version};

use super::unwrapped::{Usable, primary};
use super::{Keys, named};

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct EncryptItem {
    #[serde(with = "crypto::between_members")]
    pub plaintext: SecretBytes,
    pub aad: Vec<u8>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Encrypted {
    pub ciphertext: Vec<u8>,
    /// The key's name.
    pub key: String,
    pub version: Version,
}

impl Keys {
    /// Results come in the order of the items; the outer error is about all of them.
    pub async fn encrypt(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        items: &[EncryptItem],
    ) -> Result<Vec<Result<Encrypted, Error>>, Error> {
        check_batch(items.len())?;
        let aad = items.iter().map(|item| &item.aad[..]).collect();
        let bytes = items.iter().map(|item| item.plaintext.len()).sum();
        let look = |view: &Sight<'_>| primary(view, named(view, invocation, name)?);
        let compute = |permit, usable: Usable| async move {
            let key = self.uses(permit).unwrapped(&usable).await?;
            let mut held = Held::for_items(items.len());
            for EncryptItem { plaintext, aad } in items {
                let encrypted =
                    plaintext.expose(|plaintext| encrypt_under(&usable, &key, aad, plaintext));
                held.push(encrypted, None, Some(usable.id()));
            }
            Ok(held)
        };
        self.lane.release(invocation, Asking { key: Some(name), aad, bytes }, look, compute).await
    }
}

pub(super) fn encrypt_under(
    usable: &Usable,
    key: &SecretBytes,
    aad: &[u8],
    plaintext: &[u8],
) -> Result<Encrypted, Error> {
    if plaintext.len() > PLAINTEXT_MAX {
        let got = plaintext.len();
        return Err(Error::Invalid(format!(
            "`plaintext` has {got} bytes, at most {PLAINTEXT_MAX} are allowed: encrypt more with a data key"
        )));
    }
    check_length("aad", aad.len(), AAD_MAX)?;
    let header = Header { suite: usable.suite, key: usable.key.id.0, version: usable.version.0 };
    let ciphertext = crypto::encrypt(header, key, aad, plaintext)
        .map_err(|error| Error::Internal(error.to_string()))?;
    Ok(Encrypted { ciphertext, key: usable.key.name.to_string(), version: usable.version })
}

pub(super) fn check_batch(items: usize) -> Result<(), Error> {
    if (1..=BATCH_MAX).contains(&items) {
        return Ok(());
    }
    Err(Error::Invalid(format!("`batch` has {items} items, from 1 to {BATCH_MAX} are allowed")))
}

pub(super) fn check_length(what: &str, got: usize, most: usize) -> Result<(), Error> {
    if got <= most {
        return Ok(());
    }
    Err(Error::Invalid(format!("`{what}` has {got} bytes, at most {most} are allowed")))
}
