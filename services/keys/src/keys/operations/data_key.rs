//! Data keys, data key pairs, random bytes and hashes for callers' own cryptography.

use crypto::SecretBytes;
use crypto::key::Key;
use model_types::limits::RANDOM_MAX;
use model_types::{Algorithm, HashFunction, KeyFormat, KeyName, KeyUse, Right, Version};
use pipeline::{
    AuthorizationContext, DrawRandom, Error, OperationInput, PendingResult, Permit, RequestContext,
    UseKeys,
};
use tokio::sync::OnceCell;
use wrapping::internal;

use super::derivation::check_context;
use super::encrypt::encrypt_under;
use super::perform::{OperationItem, OperationOutput, VersionedOutput};
use super::select_versions::{CandidateVersions, UsableVersion, VersionFinder, VersionSelector};
use crate::keys::{KeyService, load_shared_key};

struct DataKey<'a> {
    bytes: usize,
    aad: &'a [u8],
    context: &'a [u8],
    version: Option<Version>,
}

impl OperationItem for DataKey<'_> {
    fn key_use(&self) -> KeyUse {
        KeyUse::MakeDataKey
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn aad(&self) -> &[u8] {
        self.aad
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        check_context("context", key, self.context)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        encrypt_data_key(usable, key, (self.aad, self.context), random(self.bytes)?)
    }
}

impl KeyService {
    /// Generates a data key, and returns it both in plaintext and encrypted under the named key.
    pub async fn data_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        (bits, allows_any_size): (u16, bool),
        (aad, context): (&[u8], &[u8]),
        version: Option<Version>,
    ) -> Result<VersionedOutput, Error> {
        let is_aws_size = allows_any_size && bits.is_multiple_of(8) && (8..=8_192).contains(&bits);
        if !is_aws_size && !matches!(bits, 128 | 192 | 256 | 512) {
            let message = format!("`bits` is {bits}, but must be 128, 192, 256 or 512");
            return Err(Error::invalid_field("bits", message));
        }
        let item = DataKey { bytes: usize::from(bits / 8), aad, context, version };
        self.perform(request, name, &[&item]).await?.remove(0)
    }

    /// Generates a key pair, and returns its PKCS#8 private key both in plaintext and encrypted
    /// under the named key.
    pub async fn data_key_pair(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        algorithm: Algorithm,
        aad: &[u8],
    ) -> Result<VersionedOutput, Error> {
        if !algorithm.has_public_key() {
            return Err(Error::invalid_field(
                "algorithm",
                format!("`algorithm` must be asymmetric, but {algorithm} is symmetric"),
            ));
        }
        self.check_draft(algorithm)?;
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_shared_key(authz, name)?;
            if key.traits.is_derived() {
                return Err(Error::UnsupportedForKey(
                    "a derived key cannot encrypt a data key pair".into(),
                ));
            }
            authz.add_cost(super::cost::of_generation(algorithm))?;
            VersionFinder::new(authz).find(
                &key,
                KeyUse::MakeDataKey,
                VersionSelector::default(),
                (Right::MakeDataKeyPair, aad),
            )
        };
        // RSA key generation can take so long that the request's authorization expires and the
        // request is retried. Keep the generated key pair across attempts, so that the retry is
        // fast.
        let generated: OnceCell<Key> = request.progress.take_saved_work().unwrap_or_default();
        let pair = &generated;
        let deadline = request.deadline;
        let compute = |permit: Permit<UseKeys>, candidates: CandidateVersions| async move {
            let usable = &candidates[0];
            let mut pending = PendingResult::with_capacity(1);
            let key = self.key_access(permit, deadline).material(usable).await?;
            let pair = pair.get_or_try_init(|| self.unwrapper.generate(algorithm)).await?;
            let private = pair.export(KeyFormat::Pkcs8).ok_or_else(|| {
                Error::invalid_field(
                    "algorithm",
                    format!("`algorithm`: {algorithm} keys cannot be encoded as PKCS#8"),
                )
            })?;
            let bytes = private.len();
            let public_key = pair.public().map_err(internal)?.spki();
            let output = OperationOutput {
                public_key,
                ..encrypt_data_key(usable, &key, (aad, &[]), private)?
            };
            pending.push(Ok(output.with_version(usable)), None, Some(usable.id()), bytes);
            Ok(pending)
        };
        let input = OperationInput { aad: vec![aad], bytes: 0 };
        let results = self.operations.perform(request, input, read, compute).await;
        if matches!(results, Err(Error::Superseded)) {
            request.progress.save_work(generated);
        }
        results?.remove(0)
    }

    pub async fn random(
        &self,
        request: &mut RequestContext,
        bytes: usize,
    ) -> Result<SecretBytes, Error> {
        if !(1..=RANDOM_MAX as usize).contains(&bytes) {
            let message = format!("`bytes` is {bytes}, but must be from 1 to {RANDOM_MAX}");
            return Err(Error::invalid_field("bytes", message));
        }
        self.without_key(request, bytes, &|| random(bytes)).await
    }

    pub async fn hash(
        &self,
        request: &mut RequestContext,
        algorithm: HashFunction,
        message: &[u8],
    ) -> Result<Vec<u8>, Error> {
        let hash = || {
            Ok(SecretBytes::from_zeroizing(
                crypto::evp::digest(algorithm, message).map_err(internal)?.into(),
            ))
        };
        Ok(self.without_key(request, message.len(), &hash).await?.expose(<[u8]>::to_vec))
    }

    async fn without_key(
        &self,
        request: &mut RequestContext,
        bytes: usize,
        make: &(dyn Fn() -> Result<SecretBytes, Error> + Sync),
    ) -> Result<SecretBytes, Error> {
        let compute = |permit: Permit<DrawRandom>, ()| async move {
            permit.spend();
            let mut pending = PendingResult::with_capacity(1);
            pending.push(make(), None, None, 0);
            Ok(pending)
        };
        self.operations
            .perform(
                request,
                OperationInput { bytes, ..OperationInput::default() },
                |_| Ok(()),
                compute,
            )
            .await?
            .remove(0)
    }

    /// Rejects an algorithm whose standard is still a draft, unless the cluster settings allow such
    /// algorithms. Applies to generated data key pairs and to public keys that responses are
    /// encrypted to. The settings are read locally, so a very recent change may be missed.
    pub fn check_draft(&self, algorithm: Algorithm) -> Result<(), Error> {
        if !algorithm.is_draft() {
            return Ok(());
        }
        self.local.read(|view| crate::keys::check::draft(view, algorithm))
    }
}

fn encrypt_data_key(
    usable: &UsableVersion,
    key: &Key,
    aad_and_context: (&[u8], &[u8]),
    secret: SecretBytes,
) -> Result<OperationOutput, Error> {
    Ok(OperationOutput {
        bytes: encrypt_under(usable, key, None, aad_and_context, &secret)?,
        ..OperationOutput::secret(secret)
    })
}

fn random(length: usize) -> Result<SecretBytes, Error> {
    SecretBytes::random(length).map_err(|error| Error::Internal(error.to_string()))
}
