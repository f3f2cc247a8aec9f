//! The one way of every use that takes one key by its name: find versions, unwrap, compute, release.

use std::sync::Arc;

use crypto::SecretBytes;
use crypto::key::Key;
use model_types::{KeyName, KeyUse, Operation, Scheme, Version};
use pipeline::{Asking, Error, Held, Invocation, Permit, Sight, UseKeys};

use super::find::{Choice, Finder, Found, Usable, check_key, right_of};
use super::unwrapped::Uses;
use super::{Keys, check, named};

/// One item of a use. No other crate can name its arguments, so none adds to them.
pub trait Job: Sync {
    fn what(&self) -> KeyUse;

    fn choice(&self) -> Choice;

    /// What it counts as in `usage`.
    fn bytes(&self) -> usize;

    fn aad(&self) -> &[u8] {
        &[]
    }

    /// All that can be refused without the material, so that a dry run finds it too.
    fn check(&self, key: &model::Key) -> Result<(), Error>;

    /// [`Error::Cryptographic`] and an output that is not valid have the next version tried.
    fn run(&self, usable: &Usable, key: &Key) -> Result<Output, Error>;
}

#[derive(Debug, Default)]
pub struct Output {
    pub secret: Option<SecretBytes>,
    /// What anybody may see: a ciphertext, a signature, PEM.
    pub bytes: Vec<u8>,
    /// Of a new pair.
    pub public_key: Vec<u8>,
    pub scheme: Option<Scheme>,
    /// A signature or a MAC was checked, and is not valid.
    pub is_invalid: bool,
}

impl Output {
    pub(super) fn public(bytes: Vec<u8>) -> Self {
        Self { bytes, ..Self::default() }
    }

    pub(super) fn secret(secret: SecretBytes) -> Self {
        Self { secret: Some(secret), ..Self::default() }
    }

    pub(super) fn verdict(is_valid: bool) -> Self {
        Self { is_invalid: !is_valid, ..Self::default() }
    }

    pub(super) fn by(self, usable: &Usable) -> Performed {
        let (key, version) = (usable.key.name.to_string(), usable.version);
        Performed { output: self, key, version, is_compromised: usable.is_compromised }
    }
}

/// An output, and the version that made it.
#[derive(Debug)]
pub struct Performed {
    pub output: Output,
    /// The key's name.
    pub key: String,
    pub version: Version,
    pub is_compromised: bool,
}

pub(super) type Results = Result<Vec<Result<Performed, Error>>, Error>;

impl Keys {
    /// Results come in the order of the items; the outer error is about all of them.
    pub async fn perform(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        jobs: &[&dyn Job],
    ) -> Results {
        check::batch(jobs.len())?;
        let aad = jobs.iter().map(|job| job.aad()).collect();
        let bytes = jobs.iter().map(|job| job.bytes()).sum();
        let look = |sight: &Sight<'_>| {
            let (key, finder) = (Arc::new(named(sight, name)?), Finder::new(sight));
            // Where the key or its primary version refuses all, that is the answer to the request.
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
        let compute =
            |permit: Permit<UseKeys>, found| self.uses(permit, invocation).run_all(jobs, found);
        self.lane.release(invocation, Asking { aad, bytes }, look, compute).await
    }
}

/// For a dry run. A real use is held against the limits when its record is applied.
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
    pub(super) async fn run_all(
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

    /// With the first version that fits; where none does, what the newest said. The outer error is that of
    /// the slot, and ends the request.
    pub(super) async fn run<'f>(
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
        Ok(first.expect("something is always found"))
    }
}

/// What was found for each item. A dry run fails as a whole.
pub(super) fn each<T>(
    invocation: &Invocation,
    found: impl Iterator<Item = Result<T, Error>>,
) -> Result<Vec<Result<T, Error>>, Error> {
    found.map(|item| if invocation.dry_run { item.map(Ok) } else { Ok(item) }).collect()
}
