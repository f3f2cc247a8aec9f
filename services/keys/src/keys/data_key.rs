//! What callers get for their own cryptography: data keys, key pairs, random bytes and digests.

use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model_types::limits::RANDOM_MAX;
use model_types::{Algorithm, HashAlgorithm, KeyFormat, KeyName, KeyUse, Right};
use pipeline::{Asking, DrawRandom, Error, Held, Invocation, Permit, Sight, UseKeys};
use tokio::sync::OnceCell;
use wrapping::internal;

use super::encrypt::encrypt_under;
use super::find::{Choice, Finder, Found, Usable};
use super::perform::{Job, Output, Performed};
use super::{Keys, named};

struct DataKey<'a> {
    bytes: usize,
    aad: &'a [u8],
}

impl Job for DataKey<'_> {
    fn what(&self) -> KeyUse {
        KeyUse::MakeDataKey
    }

    fn choice(&self) -> Choice {
        Choice::default()
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn aad(&self) -> &[u8] {
        self.aad
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, usable: &Usable, key: &Key) -> Result<Output, Error> {
        encrypted(usable, key, self.aad, random(self.bytes)?)
    }
}

impl Keys {
    /// Its ciphertext opens with `decrypt`.
    pub async fn data_key(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        bits: u16,
        aad: &[u8],
    ) -> Result<Performed, Error> {
        if !matches!(bits, 128 | 192 | 256 | 512) {
            let why = format!("`bits` is {bits}, allowed are 128, 192, 256 and 512");
            return Err(Error::Invalid(why));
        }
        let job = DataKey { bytes: usize::from(bits / 8), aad };
        self.perform(invocation, name, &[&job]).await?.remove(0)
    }

    /// The private key is PKCS#8, and its ciphertext opens with `decrypt`.
    pub async fn data_key_pair(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        algorithm: Algorithm,
        aad: &[u8],
    ) -> Result<Performed, Error> {
        if !algorithm.has_public_key() {
            return Err(Error::Invalid(format!("`algorithm`: {algorithm} has no pairs")));
        }
        self.check_draft(algorithm)?;
        let look = |sight: &Sight<'_>| {
            let key = Arc::new(named(sight, name)?);
            Finder::new(sight).find(
                &key,
                KeyUse::MakeDataKey,
                Choice::default(),
                (Right::MakeDataKeyPair, aad),
            )
        };
        // A decision that got too old while RSA was made is taken again, for the same pair.
        let pair = &OnceCell::new();
        let compute = |permit: Permit<UseKeys>, found: Found| async move {
            let (usable, mut held) = (&found[0], Held::for_items(1));
            let key = self.uses(permit, invocation).unwrapped(usable).await?;
            let pair = pair.get_or_try_init(|| self.unwrapper.generate(algorithm)).await?;
            let private = pair.export(KeyFormat::Pkcs8).ok_or_else(|| {
                Error::Invalid(format!("`algorithm`: {algorithm} has no form in PKCS#8"))
            })?;
            let (bytes, public_key) = (private.len(), pair.public().map_err(internal)?.spki());
            let output = Output { public_key, ..encrypted(usable, &key, aad, private)? };
            held.push(Ok(output.by(usable)), None, Some(usable.id()), bytes);
            Ok(held)
        };
        let asking = Asking { aad: vec![aad], bytes: 0 };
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
        self.without_key(invocation, bytes, &|| random(bytes)).await
    }

    pub async fn hash(
        &self,
        invocation: &Invocation,
        algorithm: HashAlgorithm,
        message: &[u8],
    ) -> Result<Vec<u8>, Error> {
        let hash =
            || Ok(SecretBytes::from_zeroizing(crypto::digest::hash(algorithm, message).into()));
        Ok(self.without_key(invocation, 0, &hash).await?.expose(<[u8]>::to_vec))
    }

    async fn without_key(
        &self,
        invocation: &Invocation,
        bytes: usize,
        make: &(dyn Fn() -> Result<SecretBytes, Error> + Sync),
    ) -> Result<SecretBytes, Error> {
        let compute = |permit: Permit<DrawRandom>, ()| async move {
            permit.spend();
            let mut held = Held::for_items(1);
            held.push(make(), None, None, 0);
            Ok(held)
        };
        self.lane
            .release(invocation, Asking { bytes, ..Asking::default() }, |_| Ok(()), compute)
            .await?
            .remove(0)
    }

    /// For what is no key of the cluster: a pair, a recipient. A setting that was just changed may be missed.
    pub fn check_draft(&self, algorithm: Algorithm) -> Result<(), Error> {
        if !algorithm.is_draft() {
            return Ok(());
        }
        self.lane.replica().read(|view| super::check::draft(view, algorithm))
    }
}

fn encrypted(usable: &Usable, key: &Key, aad: &[u8], secret: SecretBytes) -> Result<Output, Error> {
    Ok(Output { bytes: encrypt_under(usable, key, None, aad, &secret)?, ..Output::secret(secret) })
}

fn random(length: usize) -> Result<SecretBytes, Error> {
    SecretBytes::random(length).map_err(|error| Error::Internal(error.to_string()))
}
