//! Data keys for callers' own encryption, and random bytes.

use crypto::SecretBytes;
use decision::{Asking, DrawRandom, Error, Held, Invocation, Permit, Sight};
use terms::limits::RANDOM_MAX;
use terms::{KeyName, Version};

use super::Keys;
use super::encrypt::{Encrypted, encrypt_under};
use super::named;
use super::unwrapped::{Usable, primary};

/// A fresh key; its ciphertext opens with `decrypt`.
#[derive(Debug)]
pub struct DataKey {
    pub plaintext: SecretBytes,
    pub ciphertext: Vec<u8>,
    /// The name of the key it is encrypted under.
    pub key: String,
    pub version: Version,
}

impl Keys {
    pub async fn data_key(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        bits: u16,
        aad: &[u8],
    ) -> Result<DataKey, Error> {
        if !matches!(bits, 128 | 192 | 256 | 512) {
            let why = format!("`bits` is {bits}, allowed are 128, 192, 256 and 512");
            return Err(Error::Invalid(why));
        }
        let look = |view: &Sight<'_>| primary(view, named(view, invocation, name)?);
        let compute = |permit, usable: Usable| async move {
            let key = self.uses(permit).unwrapped(&usable).await?;
            let plaintext = random(usize::from(bits / 8))?;
            let Encrypted { ciphertext, key, version } =
                plaintext.expose(|bytes| encrypt_under(&usable, &key, aad, bytes))?;
            let mut held = Held::for_items(1);
            held.push(Ok(DataKey { plaintext, ciphertext, key, version }), None, Some(usable.id()));
            Ok(held)
        };
        let asking = Asking { key: Some(name), aad: vec![aad], bytes: 0 };
        self.lane.release(invocation, asking, look, compute).await?.remove(0)
    }

    pub async fn random(
        &self,
        invocation: &Invocation,
        bytes: usize,
    ) -> Result<SecretBytes, Error> {
        if !(1..=RANDOM_MAX as usize).contains(&bytes) {
            let why = format!("`bytes` is {bytes}, allowed are 1 to {RANDOM_MAX}");
            return Err(Error::Invalid(why));
        }
        let compute = |permit: Permit<DrawRandom>, ()| async move {
            permit.spend();
            let mut held = Held::for_items(1);
            held.push(random(bytes), None, None);
            Ok(held)
        };
        self.lane
            .release(invocation, Asking { bytes, ..Asking::default() }, |_| Ok(()), compute)
            .await?
            .remove(0)
    }
}

fn random(length: usize) -> Result<SecretBytes, Error> {
    SecretBytes::random(length).map_err(|error| Error::Internal(error.to_string()))
}
