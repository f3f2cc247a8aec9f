//! Signs X.509 certificate requests and self-signed certificates, and stores certificate chains
//! with key versions.

use crypto::key::Key;
use crypto::x509::{self, Chain, Subject, X509Error};
use model::{StoreChain, view};
use model_types::limits::TRIED_VERSIONS_MAX;
use model_types::{KeyName, KeyUse, Span, Time, Version};
use pipeline::{ChangeKeys, Changed, Error, Invocation, Page, ReadKeys, Seen, Sight};
use serde::{Deserialize, Serialize};

use super::perform::{Job, Output, Performed};
use super::select_versions::{Choice, Usable, version_of};
use crate::keys::management::read::version_after;
use crate::keys::{Keys, check, named};

const TTL_MAX: Span = Span::from_hours(24 * 365 * 100);
/// Certificates are backdated by this much, so that verifiers with slow clocks accept them.
const BACKDATED_SECONDS: u64 = 60;
const CHAINS_A_PAGE: usize = 100;

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CsrItem {
    pub subject: String,
    pub san: Vec<String>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CertificateItem {
    pub names: CsrItem,
    pub ttl: Span,
    pub is_ca: bool,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct StoredChain {
    pub version: Version,
    pub pem: String,
    pub subject: String,
    pub not_after: Time,
}

impl StoredChain {
    pub fn of(version: Version, chain: &Chain) -> Self {
        let not_after = Time(chain.not_after.saturating_mul(1_000));
        Self { version, pem: chain.pem(), subject: chain.subject.clone(), not_after }
    }
}

impl CsrItem {
    fn subject(&self) -> Result<Subject, Error> {
        Subject::parse(&self.subject, &self.san).map_err(invalid)
    }
}

impl Job for CsrItem {
    fn what(&self) -> KeyUse {
        KeyUse::Sign
    }

    fn choice(&self) -> Choice {
        Choice::default()
    }

    fn bytes(&self) -> usize {
        self.subject.len()
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        self.subject().map(drop)
    }

    fn run(&self, usable: &Usable, key: &Key) -> Result<Output, Error> {
        let pem = x509::csr(key, usable.key.purpose, &self.subject()?);
        Ok(Output::public(pem.map_err(check::failed)?.into_bytes()))
    }
}

struct SelfSigned<'a>(&'a CertificateItem, Time);

impl Job for SelfSigned<'_> {
    fn what(&self) -> KeyUse {
        KeyUse::Sign
    }

    fn choice(&self) -> Choice {
        Choice::default()
    }

    fn bytes(&self) -> usize {
        self.0.names.bytes()
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        if !(Span(1_000)..=TTL_MAX).contains(&self.0.ttl) {
            return Err(Error::invalid_field("ttl", "`ttl` must be from 1s to 100 years"));
        }
        self.0.names.check(key)
    }

    fn run(&self, usable: &Usable, key: &Key) -> Result<Output, Error> {
        let Self(item, now) = self;
        let valid = (now.0 / 1_000).saturating_sub(BACKDATED_SECONDS)..now.plus(item.ttl).0 / 1_000;
        let pem =
            x509::self_signed(key, usable.key.purpose, &item.names.subject()?, valid, item.is_ca);
        Ok(Output::public(pem.map_err(check::failed)?.into_bytes()))
    }
}

impl Keys {
    /// Creates a self-signed certificate for the key's primary version, in PEM.
    pub async fn sign_certificate(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        item: &CertificateItem,
    ) -> Result<Performed, Error> {
        self.perform(invocation, name, &[&SelfSigned(item, self.local.now())]).await?.remove(0)
    }

    /// Stores a certificate chain with the key version that its leaf certificate is for.
    pub async fn store_chain(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        pem: &str,
    ) -> Result<Changed<StoredChain>, Error> {
        let look = |sight: &Sight<'_>| {
            let chain = Chain::parse_pem(pem).map_err(invalid)?;
            Ok((certified(sight, &named(sight, name)?, &chain)?, chain))
        };
        let (version, chain) =
            self.requests.decide::<ChangeKeys, _>(invocation, look).await?.1.value;
        let change = |target| StoreChain { target, version, chain: chain.der.clone() }.into();
        Ok(self
            .change(invocation, name, &|_| Ok(()), &change)
            .await?
            .map(|_| StoredChain::of(version, &chain)))
    }

    pub async fn chains(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        page: &Page,
    ) -> Result<Seen<(Vec<StoredChain>, Option<String>)>, Error> {
        let look = |sight: &Sight<'_>| {
            let (key, mut found) = (named(sight, name)?, Vec::new());
            let mut after = version_after(page)?.unwrap_or(Version(0));
            while let Some((version, der)) = view::next_chain(sight, key.id, after)? {
                if found.len() == page.size.min(CHAINS_A_PAGE) {
                    return Ok((found, Some(after.to_string())));
                }
                found.push(StoredChain::of(version, &Chain::parse_der(&der).map_err(invalid)?));
                after = version;
            }
            Ok((found, None))
        };
        self.requests.read::<ReadKeys, _>(invocation, look).await
    }
}

/// Finds the key version whose public key is in the chain's leaf certificate.
fn certified(sight: &Sight<'_>, key: &model::Key, chain: &Chain) -> Result<Version, Error> {
    crate::keys::management::public::check_public(key)?;
    for version in (1..=key.latest().0).rev().take(TRIED_VERSIONS_MAX as usize).map(Version) {
        if let Some(wrapped) = version_of(sight, key, version)?.wrapped
            && wrapping::public_key(key.algorithm, &wrapped)?.spki() == chain.leaf_spki
        {
            return Ok(version);
        }
    }
    Err(Error::invalid_field("pem", "`pem`: the first certificate matches no version of this key"))
}

#[expect(clippy::needless_pass_by_value, reason = "it is what `map_err` gives")]
fn invalid(error: X509Error) -> Error {
    Error::Invalid(error.to_string().into())
}
