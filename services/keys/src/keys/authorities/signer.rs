//! The key version with which a CA issues, and the certificates that it signs.

use std::ops::Range;
use std::sync::Arc;

use crypto::key::{Key, PublicKey};
use crypto::x509::{self, CertificateFacts, Holder, NewCertificate};
use model::{CertificateAuthority, view};
use model_types::{KeyId, KeyUse, Serial, Span, Time, Version, ca_key_name};
use pipeline::{AuthorizationContext, Error};

use crate::keys::operations::select_versions::{UsableVersion, VersionFinder};
use crate::keys::{KeyService, check, load_shared_key};

/// Certificates are backdated by up to this much, so that verifiers with slow clocks accept them.
const BACKDATING_MAX: Span = Span(60_000);

/// A CA that can issue now.
#[derive(Debug)]
pub(super) struct Signer {
    pub(super) ca: CertificateAuthority,
    pub(super) usable: UsableVersion,
    /// The CA's certificate and its issuers, in DER.
    pub(super) chain: Vec<u8>,
    pub(super) not_after: Time,
    pub(super) now: Time,
}

/// A signed certificate. It must not be returned before its audit record is committed.
#[derive(Debug)]
pub(super) struct Signed {
    pub(super) der: Vec<u8>,
    pub(super) serial: Serial,
}

impl Signer {
    pub(super) fn load(
        authz: &AuthorizationContext<'_>,
        ca: CertificateAuthority,
    ) -> Result<Self, Error> {
        let key: Arc<_> = load_shared_key(authz, &ca_key_name(&ca.name))?;
        let usable = VersionFinder::new(authz).primary(&key, KeyUse::IssueCertificate)?;
        // Storing a certificate changes the CA's record, which is checked at commit.
        let records = &authz.untracked();
        let not_after =
            view::issuing_key(records, key.id, usable.version)?.and_then(|found| found.not_after);
        let wrong_state =
            |text: &str| Error::WrongState(format!("the CA {} {text}", ca.name).into());
        let (chain, not_after) = view::chain(records, key.id, usable.version)?
            .zip(not_after)
            .ok_or_else(|| wrong_state("has no certificate yet: have its request signed first"))?;
        if not_after <= authz.now().plus(Span(1_000)) {
            return Err(wrong_state("has expired: roll it over to a new key"));
        }
        Ok(Self { ca, usable, chain, not_after, now: authz.now() })
    }

    /// Fails if a certificate in the chain allows no further CA below this one.
    pub(super) fn check_path_length(&self) -> Result<(), Error> {
        let mut rest = &self.chain[..];
        let mut below = 1;
        while let Some((certificate, more)) = CertificateFacts::parse(rest) {
            if certificate.path_length.is_some_and(|max| max < below) {
                let message = format!("the chain of the CA {} allows no further CA", self.ca.name);
                return Err(Error::WrongState(message.into()));
            }
            (rest, below) = (more, below + 1);
        }
        Ok(())
    }
}

impl KeyService {
    /// Signs a certificate that expires after `ttl`, but no later than the CA's own certificate.
    pub(super) fn sign_as(
        &self,
        (signer, material): (&Signer, &Key),
        key: &PublicKey,
        holder: Holder<'_>,
        ttl: Span,
    ) -> Result<Signed, Error> {
        let issuer = first_certificate(&signer.chain)?;
        let wanted = validity(signer.now, ttl);
        let validity =
            wanted.start.max(issuer.validity.start)..wanted.end.min(signer.not_after.0 / 1_000);
        let serial = self.new_serial(signer.usable.id(), validity.end)?;
        let list_url = self.list_url(&signer.ca, signer.usable.version);
        let new = NewCertificate { serial, key, holder, validity, list_url: list_url.as_deref() };
        let der = x509::issue(material, Some(&issuer), &new).map_err(check::crypto_error)?;
        Ok(Signed { der, serial })
    }

    /// Signs a root's own certificate.
    pub(super) fn sign_root(
        &self,
        (id, material): ((KeyId, Version), &Key),
        holder: Holder<'_>,
        (now, ttl): (Time, Span),
    ) -> Result<Signed, Error> {
        let validity = validity(now, ttl);
        let serial = self.new_serial(id, validity.end)?;
        let key = &material.public().map_err(check::crypto_error)?;
        let new = NewCertificate { serial, key, holder, validity, list_url: None };
        Ok(Signed { der: x509::issue(material, None, &new).map_err(check::crypto_error)?, serial })
    }

    fn new_serial(
        &self,
        (key, version): (KeyId, Version),
        not_after: u64,
    ) -> Result<Serial, Error> {
        let random = self.local.environment().random_id()?;
        let random = *random.first_chunk().expect("an id has 16 bytes");
        Ok(Serial::new(key, version, Time(not_after * 1_000), random))
    }
}

pub(super) fn first_certificate(chain: &[u8]) -> Result<CertificateFacts, Error> {
    let parsed = CertificateFacts::parse(chain).map(|(facts, _)| facts);
    parsed.ok_or_else(|| Error::Internal("a CA's certificate is damaged".into()))
}

/// Returns a certificate's validity in Unix seconds. A short-lived certificate is backdated less,
/// because clients would otherwise renew it too early.
fn validity(now: Time, ttl: Span) -> Range<u64> {
    now.0.saturating_sub(BACKDATING_MAX.0.min(ttl.0 / 10)) / 1_000..now.plus(ttl).0 / 1_000
}
