//! The steps shared by cryptographic operations on a named key: select versions, unwrap, compute,
//! and commit the audit record.

use crypto::SecretBytes;
use crypto::key::{Key, PendingSignature};
use model_types::{KeyName, KeyUse, Operation, Scheme, Version};
use pipeline::{
    AuthorizationContext, Error, OperationInput, PendingResult, Permit, RequestContext, UseKeys,
};

use super::key_access::KeyAccess;
use super::select_versions::{
    CandidateVersions, UsableVersion, VersionFinder, VersionSelector, check_key, needs_material,
    required_right,
};
use crate::keys::{KeyService, check, load_shared_key};

/// One item of a cryptographic request. Other crates cannot implement this trait, because its
/// argument types are private.
pub trait OperationItem: Sync {
    fn key_use(&self) -> KeyUse;

    fn version_selector(&self) -> VersionSelector;

    /// The number of bytes that this item adds to the key's usage counters.
    fn bytes(&self) -> usize;

    fn aad(&self) -> &[u8] {
        &[]
    }

    /// What the audit record says about this item, as a name and a value.
    fn audit_detail(&self) -> Option<(String, String)> {
        None
    }

    /// Runs before the key's algorithm and state are checked, so that it can hide them from the caller.
    fn check_access(&self, _: &AuthorizationContext<'_>, _: &model::Key) -> Result<(), Error> {
        Ok(())
    }

    /// Runs every check that needs no key material, so that a dry run finds the same errors.
    fn check(&self, key: &model::Key) -> Result<(), Error>;

    /// Runs the operation with one key version. After [`Error::Cryptographic`] or a failed
    /// verification, the next candidate version is tried.
    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error>;

    /// Replaces [`Self::run`] for a linked key.
    fn run_linked(&self, usable: &UsableVersion) -> Result<LinkedStep, Error> {
        Err(needs_material(&usable.key))
    }
}

/// What remains of an operation with a linked key.
pub enum LinkedStep {
    Done(OperationOutput),
    /// The token must sign, and the function then makes the output from the signature.
    Sign(Box<PendingSignature>, Box<dyn FnOnce(Vec<u8>) -> OperationOutput + Send>),
}

impl std::fmt::Debug for LinkedStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LinkedStep").finish_non_exhaustive()
    }
}

/// The output of one cryptographic operation. Each operation fills only the fields that apply to
/// it.
#[derive(Debug, Default)]
pub struct OperationOutput {
    pub secret: Option<SecretBytes>,
    /// The non-secret output, such as a ciphertext, a signature or a PEM document.
    pub bytes: Vec<u8>,
    /// The public key of a newly generated data key pair.
    pub public_key: Vec<u8>,
    pub scheme: Option<Scheme>,
    /// Whether the operation verified a signature or MAC and found it invalid.
    pub is_invalid: bool,
}

impl OperationOutput {
    pub(crate) fn public(bytes: Vec<u8>) -> Self {
        Self { bytes, ..Self::default() }
    }

    pub(crate) fn secret(secret: SecretBytes) -> Self {
        Self { secret: Some(secret), ..Self::default() }
    }

    pub(crate) fn verdict(is_valid: bool) -> Self {
        Self { is_invalid: !is_valid, ..Self::default() }
    }

    pub(crate) fn with_version(self, usable: &UsableVersion) -> VersionedOutput {
        let key = usable.key.name.to_string();
        let version = usable.version;
        VersionedOutput { output: self, key, version, is_compromised: usable.is_compromised }
    }
}

/// An operation's output, and the key version that produced it.
#[derive(Debug)]
pub struct VersionedOutput {
    pub output: OperationOutput,
    pub key: String,
    pub version: Version,
    pub is_compromised: bool,
}

type Condition<'a> =
    dyn Fn(&AuthorizationContext<'_>, &model::Key) -> Result<(), Error> + Sync + 'a;

pub(crate) type ItemResults = Result<Vec<Result<VersionedOutput, Error>>, Error>;

impl KeyService {
    /// Runs a batch of operations with the named key. Results are in item order; the outer error
    /// fails the whole request.
    pub async fn perform(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        items: &[&dyn OperationItem],
    ) -> ItemResults {
        self.perform_if(request, name, items, &|_, _| Ok(())).await
    }

    /// Like [`Self::perform`], but `condition` can reject the request once it is authorized.
    pub(crate) async fn perform_if(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        items: &[&dyn OperationItem],
        condition: &Condition<'_>,
    ) -> ItemResults {
        check::batch(items.len())?;
        let aad = items.iter().map(|item| item.aad()).collect();
        let bytes = items.iter().map(|item| item.bytes()).sum();
        let read = |authz: &AuthorizationContext<'_>| {
            let request = authz.request();
            let key = load_shared_key(authz, name)?;
            let finder = VersionFinder::new(authz);
            items[0].check_access(authz, &key)?;
            // If the key or its primary version does not allow this operation at all, fail the
            // whole request instead of each batch item separately.
            check_key(&key, items[0].key_use(), true)?;
            condition(authz, &key)?;
            if items.iter().all(|item| item.version_selector() == VersionSelector::default()) {
                finder.check(&key, items[0].key_use())?;
            }
            if request.dry_run && items[0].key_use().operation() == Operation::Protect {
                check_limits(authz, &key, items.len(), bytes)?;
            }
            let find = |item: &&dyn OperationItem| {
                item.check(&key)?;
                finder.find(
                    &key,
                    item.key_use(),
                    item.version_selector(),
                    (required_right(request)?, item.aad()),
                )
            };
            collect_items(request, items.iter().map(find))
        };
        let deadline = request.deadline;
        let compute = |permit: Permit<UseKeys>, candidates| {
            self.key_access(permit, deadline).run_all(items, candidates)
        };
        self.operations.perform(request, OperationInput { aad, bytes }, read, compute).await
    }
}

/// Checks the key's usage limits for a dry run. For a real operation, the state machine checks them
/// when it applies the audit record.
fn check_limits(
    authz: &AuthorizationContext<'_>,
    key: &model::Key,
    item_count: usize,
    bytes: usize,
) -> Result<(), Error> {
    let left = model::view::key_usage(authz, key.id)?.remaining(key.lifecycle.limits);
    let exceeds =
        |left: Option<u64>, requested: usize| left.is_some_and(|left| requested as u64 > left);
    if exceeds(left.uses, item_count) || exceeds(left.bytes, bytes) {
        Err(Error::LimitReached)
    } else {
        Ok(())
    }
}

impl KeyAccess<'_> {
    pub(crate) async fn run_all(
        mut self,
        items: &[&dyn OperationItem],
        candidates: Vec<Result<CandidateVersions, Error>>,
    ) -> Result<PendingResult<VersionedOutput>, Error> {
        let mut pending = PendingResult::with_capacity(items.len());
        for (item, candidates) in items.iter().zip(candidates) {
            let candidates = match candidates {
                Ok(candidates) => candidates,
                Err(error) => {
                    pending.push(Err(error), None, None, 0);
                    continue;
                }
            };
            let (usable, output) = self.run(*item, &candidates).await?;
            let result = output.map(|output| output.with_version(usable));
            let id = Some(usable.id());
            pending.details.extend(item.audit_detail());
            if item.key_use().operation() == Operation::Protect {
                pending.push(result, None, id, item.bytes());
            } else {
                pending.push(result, id, None, item.bytes());
            }
        }
        Ok(pending)
    }

    /// Tries the candidate key versions until one succeeds, and otherwise returns the newest
    /// version's result. The outer error is an HSM failure or a missed deadline, which fails the whole request.
    pub(crate) async fn run<'f>(
        &mut self,
        item: &dyn OperationItem,
        candidates: &'f CandidateVersions,
    ) -> Result<(&'f UsableVersion, Result<OperationOutput, Error>), Error> {
        let mut first = None;
        for usable in candidates.iter() {
            let output = if usable.key.traits.is_linked() {
                Box::pin(self.run_linked(item, usable)).await
            } else {
                self.material(usable).await.and_then(|key| item.run(usable, &key))
            };
            if let Err(
                error @ (Error::HsmUnavailable
                | Error::SigningTokenUnavailable(_)
                | Error::RateLimited(_)),
            ) = output
            {
                return Err(error);
            }
            if !matches!(
                output,
                Ok(OperationOutput { is_invalid: true, .. }) | Err(Error::Cryptographic)
            ) {
                return Ok((usable, output));
            }
            first.get_or_insert((usable, output));
        }
        Ok(first.expect("there is at least one candidate version"))
    }

    async fn run_linked(
        &mut self,
        item: &dyn OperationItem,
        usable: &UsableVersion,
    ) -> Result<OperationOutput, Error> {
        let key = self.linked_key(usable).await?;
        match item.run_linked(usable)? {
            LinkedStep::Done(output) => Ok(output),
            LinkedStep::Sign(pending, finish) => key.sign(&pending).await.map(finish),
        }
    }
}

/// Collects the results of looking up the key versions for each batch item. In a dry run, one
/// failing item fails the whole request.
pub(crate) fn collect_items<T>(
    request: &RequestContext,
    candidates: impl Iterator<Item = Result<T, Error>>,
) -> Result<Vec<Result<T, Error>>, Error> {
    candidates.map(|item| if request.dry_run { item.map(Ok) } else { Ok(item) }).collect()
}
