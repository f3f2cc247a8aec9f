//! The steps shared by cryptographic operations on a named key: select versions, unwrap, compute,
//! and commit the audit record.

use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model_types::{KeyName, KeyUse, Operation, Scheme, Version};
use pipeline::{Error, Held, Invocation, OperationInput, Permit, Sight, UseKeys};

use super::key_access::Uses;
use super::select_versions::{Choice, Finder, Found, Usable, check_key, right_of};
use crate::keys::{Keys, check, named};

/// One item of a cryptographic request. Other crates cannot implement this trait, because its
/// argument types are private.
pub trait Job: Sync {
    fn what(&self) -> KeyUse;

    fn choice(&self) -> Choice;

    /// The number of bytes that this item adds to the key's usage counters.
    fn bytes(&self) -> usize;

    fn aad(&self) -> &[u8] {
        &[]
    }

    /// Runs every check that needs no key material, so that a dry run finds the same errors.
    fn check(&self, key: &model::Key) -> Result<(), Error>;

    /// Runs the operation with one key version. After [`Error::Cryptographic`] or a failed
    /// verification, the next candidate version is tried.
    fn run(&self, usable: &Usable, key: &Key) -> Result<Output, Error>;
}

/// The output of one cryptographic operation. Each operation fills only the fields that apply to
/// it.
#[derive(Debug, Default)]
pub struct Output {
    pub secret: Option<SecretBytes>,
    /// The non-secret output, such as a ciphertext, a signature or a PEM document.
    pub bytes: Vec<u8>,
    /// The public key of a newly generated data key pair.
    pub public_key: Vec<u8>,
    pub scheme: Option<Scheme>,
    /// A signature or a MAC was checked, and is not valid.
    pub is_invalid: bool,
}

impl Output {
    pub(crate) fn public(bytes: Vec<u8>) -> Self {
        Self { bytes, ..Self::default() }
    }

    pub(crate) fn secret(secret: SecretBytes) -> Self {
        Self { secret: Some(secret), ..Self::default() }
    }

    pub(crate) fn verdict(is_valid: bool) -> Self {
        Self { is_invalid: !is_valid, ..Self::default() }
    }

    pub(crate) fn by(self, usable: &Usable) -> Performed {
        let (key, version) = (usable.key.name.to_string(), usable.version);
        Performed { output: self, key, version, is_compromised: usable.is_compromised }
    }
}

/// An operation's output, and the key version that produced it.
#[derive(Debug)]
pub struct Performed {
    pub output: Output,
    /// The key's name.
    pub key: String,
    pub version: Version,
    pub is_compromised: bool,
}

pub(crate) type Results = Result<Vec<Result<Performed, Error>>, Error>;

impl Keys {
    /// Runs a batch of operations with the named key. Results are in item order; the outer error
    /// fails the whole request.
    pub async fn perform(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        jobs: &[&dyn Job],
    ) -> Results {
        check::batch(jobs.len())?;
        let aad = jobs.iter().map(|job| job.aad()).collect();
        let bytes = jobs.iter().map(|job| job.bytes()).sum();
        let look = |sight: &Sight<'_>| {
            let invocation = sight.request();
            let (key, finder) = (Arc::new(named(sight, name)?), Finder::new(sight));
            // If the key or its primary version rules out every item, fail the whole request.
            check_key(&key, jobs[0].what(), true)?;
            if jobs.iter().all(|job| job.choice() == Choice::default()) {
                finder.check(&key, jobs[0].what())?;
            }
            if invocation.dry_run && jobs[0].what().operation() == Operation::Protect {
                check_limits(sight, &key, jobs.len(), bytes)?;
            }
            let find = |job: &&dyn Job| {
                job.check(&key)?;
                finder.find(&key, job.what(), job.choice(), (right_of(invocation)?, job.aad()))
            };
            each(invocation, jobs.iter().map(find))
        };
        let deadline = invocation.deadline;
        let compute =
            |permit: Permit<UseKeys>, found| self.uses(permit, deadline).run_all(jobs, found);
        self.operations.perform(invocation, OperationInput { aad, bytes }, look, compute).await
    }
}

/// Checks the key's usage limits for a dry run. For a real operation, the state machine checks them
/// when it applies the audit record.
fn check_limits(
    sight: &Sight<'_>,
    key: &model::Key,
    uses: usize,
    bytes: usize,
) -> Result<(), Error> {
    let left = model::view::key_usage(sight, key.id)?.left_of(key.life.limits);
    let passes = |left: Option<u64>, asked: usize| left.is_some_and(|left| asked as u64 > left);
    if passes(left.uses, uses) || passes(left.bytes, bytes) {
        Err(Error::LimitReached)
    } else {
        Ok(())
    }
}

impl Uses<'_> {
    pub(crate) async fn run_all(
        mut self,
        jobs: &[&dyn Job],
        found: Vec<Result<Found, Error>>,
    ) -> Result<Held<Performed>, Error> {
        let mut held = Held::for_items(jobs.len());
        for (job, found) in jobs.iter().zip(found) {
            let found = match found {
                Ok(found) => found,
                Err(refusal) => {
                    held.push(Err(refusal), None, None, 0);
                    continue;
                }
            };
            let (usable, output) = self.run(*job, &found).await?;
            let (result, id) = (output.map(|output| output.by(usable)), Some(usable.id()));
            if job.what().operation() == Operation::Protect {
                held.push(result, None, id, job.bytes());
            } else {
                held.push(result, id, None, job.bytes());
            }
        }
        Ok(held)
    }

    /// Tries the candidate key versions until one succeeds, and otherwise returns the newest
    /// version's result. The outer error is an HSM failure, which fails the whole request.
    pub(crate) async fn run<'f>(
        &mut self,
        job: &dyn Job,
        found: &'f Found,
    ) -> Result<(&'f Usable, Result<Output, Error>), Error> {
        let mut first = None;
        for usable in found.iter() {
            let output = match self.unwrapped(usable).await {
                Ok(key) => job.run(usable, &key),
                Err(Error::HsmUnavailable) => return Err(Error::HsmUnavailable),
                Err(damaged) => Err(damaged),
            };
            if !matches!(output, Ok(Output { is_invalid: true, .. }) | Err(Error::Cryptographic)) {
                return Ok((usable, output));
            }
            first.get_or_insert((usable, output));
        }
        Ok(first.expect("there is at least one candidate version"))
    }
}

/// Collects the per-item lookup results. In a dry run, one failing item fails the whole request.
pub(crate) fn each<T>(
    invocation: &Invocation,
    found: impl Iterator<Item = Result<T, Error>>,
) -> Result<Vec<Result<T, Error>>, Error> {
    found.map(|item| if invocation.dry_run { item.map(Ok) } else { Ok(item) }).collect()
}
