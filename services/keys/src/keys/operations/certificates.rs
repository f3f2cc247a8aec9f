//! Signs X.509 certificate requests and self-signed certificates, and stores certificate chains
//! with key versions.

use crypto::key::Key;
use crypto::x509::{self, Chain, Subject, ToBeSigned, X509Error};
use model::{StoreChain, view};
use model_types::limits::TRIED_VERSIONS_MAX;
use model_types::{KeyName, KeyUse, Span, Time, Version};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, Page, ReadKeys, ReadResponse,
    RequestContext,
};
use serde::{Deserialize, Serialize};

use super::perform::{LinkedStep, OperationItem, OperationOutput, VersionedOutput};
use super::select_versions::{UsableVersion, VersionSelector, load_version};
use crate::keys::management::public::check_public;
use crate::keys::management::read::version_after;
use crate::keys::{KeyService, check, load_key};

const TTL_MAX: Span = Span::from_hours(24 * 365 * 100);
/// Certificates are backdated by this much, so that verifiers with slow clocks accept them.
const BACKDATED_SECONDS: u64 = 60;
const CHAINS_PER_PAGE: usize = 100;

/// The subject and subject alternative names for a certificate signing request.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CsrItem {
    pub subject: String,
    pub san: Vec<String>,
}

/// The parameters of a self-signed certificate.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CertificateItem {
    pub names: CsrItem,
    pub ttl: Span,
    pub is_ca: bool,
}

/// A certificate chain that is stored with a key version.
#[derive(Debug, Deserialize, Serialize)]
pub struct StoredChain {
    pub version: Version,
    pub pem: String,
    pub subject: String,
    pub not_after: Time,
}

impl StoredChain {
    pub fn new(version: Version, chain: &Chain) -> Self {
        let not_after = Time(chain.not_after.saturating_mul(1_000));
        Self { version, pem: chain.pem(), subject: chain.subject.clone(), not_after }
    }
}

impl CsrItem {
    fn subject(&self) -> Result<Subject, Error> {
        Subject::parse(&self.subject, &self.san).map_err(invalid)
    }

    fn encode(&self, usable: &UsableVersion) -> Result<ToBeSigned, Error> {
        x509::csr(&usable.public()?, usable.key.purpose, &self.subject()?)
            .map_err(check::crypto_error)
    }
}

impl OperationItem for CsrItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Sign
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::default()
    }

    fn bytes(&self) -> usize {
        self.subject.len()
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        check_public(key)?;
        self.subject().map(drop)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        sign_in_memory(&self.encode(usable)?, key)
    }

    fn run_linked(&self, usable: &UsableVersion) -> Result<LinkedStep, Error> {
        sign_in_token(self.encode(usable)?, usable)
    }
}

struct SelfSigned<'a>(&'a CertificateItem, Time);

impl OperationItem for SelfSigned<'_> {
    fn key_use(&self) -> KeyUse {
        KeyUse::Sign
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::default()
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

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        sign_in_memory(&self.encode(usable)?, key)
    }

    fn run_linked(&self, usable: &UsableVersion) -> Result<LinkedStep, Error> {
        sign_in_token(self.encode(usable)?, usable)
    }
}

impl SelfSigned<'_> {
    fn encode(&self, usable: &UsableVersion) -> Result<ToBeSigned, Error> {
        let Self(item, now) = self;
        let valid = (now.0 / 1_000).saturating_sub(BACKDATED_SECONDS)..now.plus(item.ttl).0 / 1_000;
        let subject = item.names.subject()?;
        x509::self_signed(&usable.public()?, usable.key.purpose, &subject, valid, item.is_ca)
            .map_err(check::crypto_error)
    }
}

fn sign_in_memory(document: &ToBeSigned, key: &Key) -> Result<OperationOutput, Error> {
    let pem = document.signed_pem(key).map_err(check::crypto_error)?;
    Ok(OperationOutput::public(pem.into_bytes()))
}

fn sign_in_token(document: ToBeSigned, usable: &UsableVersion) -> Result<LinkedStep, Error> {
    let pending = document.prepare_signature(&usable.public()?).map_err(check::crypto_error)?;
    let finish =
        move |signature: Vec<u8>| OperationOutput::public(document.pem(&signature).into_bytes());
    Ok(LinkedStep::Sign(pending.into(), Box::new(finish)))
}

impl KeyService {
    /// Creates a self-signed certificate for the key's primary version, in PEM.
    pub async fn sign_certificate(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        item: &CertificateItem,
    ) -> Result<VersionedOutput, Error> {
        self.perform(request, name, &[&SelfSigned(item, self.local.now())]).await?.remove(0)
    }

    /// Stores a certificate chain with the key version that its leaf certificate is for.
    pub async fn store_chain(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        pem: &str,
    ) -> Result<ChangeResponse<StoredChain>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let chain = Chain::parse_pem(pem).map_err(invalid)?;
            let key = load_key(authz, name)?;
            check_one_certificate(authz, &key, &chain)?;
            certified_version(authz, &key, chain)
        };
        let (version, chain) = self.requests.decide::<ChangeKeys, _>(request, read).await?.1.value;
        let change = |target| StoreChain { target, version, chain: chain.der.clone() }.into();
        Ok(self
            .commit_change(request, name, &|_| Ok(()), &change)
            .await?
            .map(|_| StoredChain::new(version, &chain)))
    }

    pub async fn list_chains(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        page: &Page,
    ) -> Result<ReadResponse<(Vec<StoredChain>, Option<String>)>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_key(authz, name)?;
            let mut chains = Vec::new();
            let mut after = version_after(page)?.unwrap_or(Version(0));
            while let Some((version, der)) = view::next_chain(authz, key.id, after)? {
                if chains.len() == page.size.min(CHAINS_PER_PAGE) {
                    return Ok((chains, Some(after.to_string())));
                }
                if load_version(authz, &key, version)?.awaits_backup.is_none() {
                    chains
                        .push(StoredChain::new(version, &Chain::parse_der(&der).map_err(invalid)?));
                }
                after = version;
            }
            Ok((chains, None))
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }
}

/// Fails if the chain has several certificates of the key. Cross-signed certificates count as one:
/// they are for the same version, and each has another issuer.
fn check_one_certificate(
    authz: &AuthorizationContext<'_>,
    key: &model::Key,
    chain: &Chain,
) -> Result<(), Error> {
    let mut first_version = None;
    let mut issuers = Vec::new();
    for leaf in chain.leaves() {
        let issuer = leaf.leaf_issuer();
        let Ok((version, _)) = certified_version(authz, key, leaf) else { continue };
        if *first_version.get_or_insert(version) != version || issuers.contains(&issuer) {
            let message = "`pem` must have one certificate of this key: store each separately";
            return Err(Error::invalid_field("pem", message));
        }
        issuers.push(issuer);
    }
    Ok(())
}

/// Finds the key version that the chain's leaf is for, and puts that certificate first.
/// The chain is reordered only if its first certificate matches no version of the key.
pub(crate) fn certified_version(
    authz: &AuthorizationContext<'_>,
    key: &model::Key,
    chain: Chain,
) -> Result<(Version, Chain), Error> {
    check_public(key)?;
    let mut reordered = None;
    for version in (1..=key.latest().0).rev().take(TRIED_VERSIONS_MAX as usize).map(Version) {
        let Some(wrapped) = load_version(authz, key, version)?.wrapped else { continue };
        let public = wrapping::public_key(key.algorithm, &wrapped)?;
        let is_first = public.spki() == chain.leaf_spki;
        if is_first || reordered.is_none() {
            reordered = chain.starting_at(&public.spki()).map_err(invalid)?.map(|it| (version, it));
        }
        if is_first {
            return Ok(reordered.unwrap_or((version, chain)));
        }
    }
    let message = "`pem`: the chain's leaf certificate matches no version of this key";
    reordered.ok_or_else(|| Error::invalid_field("pem", message))
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
fn invalid(error: X509Error) -> Error {
    Error::Invalid(error.to_string().into())
}
