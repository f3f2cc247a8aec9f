//! Data keys, data key pairs, random bytes and hashes for callers' own cryptography.

use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model_types::limits::RANDOM_MAX;
use model_types::{Algorithm, HashAlgorithm, KeyFormat, KeyName, KeyUse, Right};
use pipeline::{DrawRandom, Error, Held, Invocation, OperationInput, Permit, Sight, UseKeys};
use tokio::sync::OnceCell;
use wrapping::internal;

use super::encrypt::encrypt_under;
use super::perform::{Job, Output, Performed};
use super::select_versions::{Choice, Finder, Found, Usable};
use crate::keys::{Keys, named};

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
    /// Generates a data key, and returns it both in plaintext and encrypted under the named key.
    pub async fn data_key(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        bits: u16,
        aad: &[u8],
    ) -> Result<Performed, Error> {
        if !matches!(bits, 128 | 192 | 256 | 512) {
            let why = format!("`bits` is {bits}, but must be 128, 192, 256 or 512");
            return Err(Error::invalid_field("bits", why));
        }
        let job = DataKey { bytes: usize::from(bits / 8), aad };
        self.perform(invocation, name, &[&job]).await?.remove(0)
    }

    /// Generates a key pair, and returns its PKCS#8 private key both in plaintext and encrypted
    /// under the named key.
    pub async fn data_key_pair(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        algorithm: Algorithm,
        aad: &[u8],
    ) -> Result<Performed, Error> {
        if !algorithm.has_public_key() {
            return Err(Error::invalid_field(
                "algorithm",
                format!("`algorithm` must be asymmetric, but {algorithm} is symmetric"),
            ));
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
        // RSA key generation can outlast the authorization decision, so a retry reuses the key pair.
        let generated: OnceCell<Key> = invocation.progress.take_saved_work().unwrap_or_default();
        let pair = &generated;
        let deadline = invocation.deadline;
        let compute = |permit: Permit<UseKeys>, found: Found| async move {
            let (usable, mut held) = (&found[0], Held::for_items(1));
            let key = self.uses(permit, deadline).unwrapped(usable).await?;
            let pair = pair.get_or_try_init(|| self.unwrapper.generate(algorithm)).await?;
            let private = pair.export(KeyFormat::Pkcs8).ok_or_else(|| {
                Error::invalid_field(
                    "algorithm",
                    format!("`algorithm`: {algorithm} keys cannot be encoded as PKCS#8"),
                )
            })?;
            let (bytes, public_key) = (private.len(), pair.public().map_err(internal)?.spki());
            let output = Output { public_key, ..encrypted(usable, &key, aad, private)? };
            held.push(Ok(output.by(usable)), None, Some(usable.id()), bytes);
            Ok(held)
        };
        let input = OperationInput { aad: vec![aad], bytes: 0 };
        let results = self.operations.perform(invocation, input, look, compute).await;
        if matches!(results, Err(Error::Superseded)) {
            invocation.progress.save_work(generated);
        }
        results?.remove(0)
    }

    pub async fn random(
        &self,
        invocation: &mut Invocation,
        bytes: usize,
    ) -> Result<SecretBytes, Error> {
        if !(1..=RANDOM_MAX as usize).contains(&bytes) {
            let why = format!("`bytes` is {bytes}, but must be from 1 to {RANDOM_MAX}");
            return Err(Error::invalid_field("bytes", why));
        }
        self.without_key(invocation, bytes, &|| random(bytes)).await
    }

    pub async fn hash(
        &self,
        invocation: &mut Invocation,
        algorithm: HashAlgorithm,
        message: &[u8],
    ) -> Result<Vec<u8>, Error> {
        let hash =
            || Ok(SecretBytes::from_zeroizing(crypto::digest::hash(algorithm, message).into()));
        Ok(self.without_key(invocation, 0, &hash).await?.expose(<[u8]>::to_vec))
    }

    async fn without_key(
        &self,
        invocation: &mut Invocation,
        bytes: usize,
        make: &(dyn Fn() -> Result<SecretBytes, Error> + Sync),
    ) -> Result<SecretBytes, Error> {
        let compute = |permit: Permit<DrawRandom>, ()| async move {
            permit.spend();
            let mut held = Held::for_items(1);
            held.push(make(), None, None, 0);
            Ok(held)
        };
        self.operations
            .perform(
                invocation,
                OperationInput { bytes, ..OperationInput::default() },
                |_| Ok(()),
                compute,
            )
            .await?
            .remove(0)
    }

    /// Rejects an algorithm from a draft standard unless the cluster allows those. Used for data
    /// key pairs and recipients. It reads the local state, so it may miss a very recent settings
    /// change.
    pub fn check_draft(&self, algorithm: Algorithm) -> Result<(), Error> {
        if !algorithm.is_draft() {
            return Ok(());
        }
        self.local.read(|view| crate::keys::check::draft(view, algorithm))
    }
}

fn encrypted(usable: &Usable, key: &Key, aad: &[u8], secret: SecretBytes) -> Result<Output, Error> {
    Ok(Output { bytes: encrypt_under(usable, key, None, aad, &secret)?, ..Output::secret(secret) })
}

fn random(length: usize) -> Result<SecretBytes, Error> {
    SecretBytes::random(length).map_err(|error| Error::Internal(error.to_string()))
}
