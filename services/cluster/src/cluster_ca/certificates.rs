//! Obtains the node's client-facing TLS certificate from the cluster CA, unless the operator
//! supplies one.
//!
//! The node generates the private key, which never leaves it, and the leader signs the certificate.
//! Renewal happens before expiry and after a CA rotation. The `node` crate stores and installs the
//! certificate.

use rcgen::PublicKeyData;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use model::{CertificateNames, view};
use model_types::{Namespace, NodeId, Time};
use pipeline::Error;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use tokio::sync::watch;
use tokio::time::Instant;
use wrapping::{KeyBinding, Unwrapper};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;
use zeroize::Zeroizing;

use super::name_validation::NameValidator;
use super::names::requested_names;
use super::signing;
use crate::handles::Handles;
use crate::peer::client::{LEADER_RPC_TIMEOUT, LeaderLocation, PeerClient};
use crate::protocol::{MemberRequest, MemberResponse, unexpected_response};
use crate::status::condition::{NodeCondition, WarningKind};

const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How often to check whether the certificate needs renewal, for example after a CA rotation.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const STALE_CERTIFICATE_DELAY: Duration = Duration::from_mins(10);
/// Longer than a leader with a wrong clock needs to hand over.
const FUTURE_CERTIFICATE_DELAY: Duration = Duration::from_mins(1);
/// The maximum backoff between certificate requests while the leader omits a requested host name.
const MAX_MISSING_NAME_DELAY: Duration = Duration::from_hours(1);

/// Options for automatic certificate renewal.
#[derive(Clone, Debug, Default)]
pub struct CertificateOptions {
    /// The current certificate as PEM. It is renewed after two thirds of its lifetime. If `None`,
    /// one is requested immediately.
    pub current_pem: Option<String>,
}

/// A certificate chain and its private key, both as PEM.
pub struct IssuedCertificate {
    pub chain_pem: String,
    pub key_pem: Zeroizing<String>,
}

impl std::fmt::Debug for IssuedCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IssuedCertificate").finish_non_exhaustive()
    }
}

/// Renews this node's TLS certificate and, on the leader, signs the certificates of members.
#[derive(Clone, Debug)]
pub struct CertificateManager {
    pub(super) handles: Handles,
    unwrapper: Unwrapper,
    peer_client: PeerClient,
    condition: NodeCondition,
    name_validator: NameValidator,
    issued: watch::Sender<Option<Arc<IssuedCertificate>>>,
}

impl CertificateManager {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        peer_client: PeerClient,
        condition: NodeCondition,
        name_validator: NameValidator,
    ) -> Self {
        Self {
            handles,
            unwrapper,
            peer_client,
            condition,
            name_validator,
            issued: watch::Sender::new(None),
        }
    }

    /// Subscribes to newly issued certificates, which the caller must install in the TLS listener.
    pub fn issued(&self) -> watch::Receiver<Option<Arc<IssuedCertificate>>> {
        self.issued.subscribe()
    }

    /// Records that the TLS listener now serves the most recently issued certificate.
    pub fn mark_installed(&self) {
        self.condition.set_certificate_installed(true);
    }

    /// Background task that obtains a certificate and renews it before it expires. The node is not
    /// ready until a certificate from the cluster CA is installed.
    pub(crate) async fn renew(self, options: CertificateOptions) {
        let mut issued = options.current_pem;
        let mut usable = issued.as_deref().and_then(usable_period).unwrap_or_default();
        // If the certificate lacks host names, retry with exponential backoff, or immediately when
        // the allowed names change.
        let mut allowed = None;
        let mut retry_at = Instant::now();
        let mut pause = POLL_INTERVAL;
        loop {
            let time = self.handles.local.now().0 / 1000;
            let has_missing_names =
                issued.as_deref().is_some_and(|pem| self.warn_of_missing_names(pem));
            let allowed_now = self.allowed();
            let may_get_more =
                has_missing_names && (allowed != allowed_now || retry_at <= Instant::now());
            // A certificate that is not valid yet was issued while a clock was ahead.
            if usable.contains(&time)
                && !may_get_more
                && !self.has_outdated_issuer(issued.as_deref())
            {
                tokio::time::sleep(POLL_INTERVAL.min(Duration::from_secs(usable.end - time))).await;
                continue;
            }
            match self.request(&self.name_validator.naming.configured).await {
                Ok(fresh) => {
                    (allowed, retry_at, pause) = (
                        allowed_now,
                        Instant::now() + pause,
                        MAX_MISSING_NAME_DELAY.min(pause * 2),
                    );
                    self.warn_of_missing_names(&fresh.chain_pem);
                    usable = usable_period(&fresh.chain_pem).unwrap_or_default();
                    issued = Some(fresh.chain_pem.clone());
                    let time = self.handles.local.now().0 / 1000;
                    if usable.end <= time {
                        tracing::error!(
                            "the newly issued certificate is already due for renewal: check the \
                             clocks"
                        );
                        tokio::time::sleep(STALE_CERTIFICATE_DELAY).await;
                    }
                    self.issued.send_replace(Some(Arc::new(fresh)));
                    tracing::info!("a new API certificate was issued");
                    if time < usable.start {
                        tracing::error!(
                            "the newly issued certificate is not valid yet: check the clocks"
                        );
                        tokio::time::sleep(FUTURE_CERTIFICATE_DELAY).await;
                    }
                    // Give the local state time to catch up. If it has not seen a CA rotation yet,
                    // the new certificate would appear to have the wrong issuer.
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                Err(error) => {
                    tracing::debug!(%error, "no certificate yet");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    fn allowed(&self) -> Option<CertificateNames> {
        self.handles.local.read(|view| view::certificate_names(view)).ok().flatten()
    }

    /// Raises a warning and returns `true` if the certificate lacks any of this node's host names.
    fn warn_of_missing_names(&self, chain_pem: &str) -> bool {
        let node = self.handles.local.node();
        let certified_names = names_in(chain_pem).unwrap_or_default();
        let mut missing =
            requested_names(&node.name, &node.api_address, &self.name_validator.naming.configured);
        missing.retain(|name| !certified_names.contains(name));
        let reason = format!(
            "its certificate lacks {}: allow a name with `strongroom cluster settings \
             --allow-name HOST`",
            missing.join(", ")
        );
        self.condition
            .warnings()
            .report(WarningKind::Names, if missing.is_empty() { Ok(()) } else { Err(reason) });
        !missing.is_empty()
    }

    /// Called at startup. Marks the node as not ready unless its stored certificate is still valid.
    pub(crate) fn check_initial_certificate(&self, current_pem: Option<&str>) {
        self.condition.set_certificate_installed(
            current_pem.is_some_and(|pem| is_valid_at(pem, self.handles.local.now())),
        );
    }

    /// Returns whether the chain's issuer differs from the current CA in this node's state.
    fn has_outdated_issuer(&self, chain_pem: Option<&str>) -> bool {
        let current = self.handles.local.read(|view| view::cluster_ca(view)).ok().flatten();
        match (chain_pem, current) {
            (Some(chain), Some(current)) => !chain.ends_with(&current.certificate_pem),
            (None, _) | (_, None) => false,
        }
    }

    async fn request(&self, names: &[String]) -> Result<IssuedCertificate, Error> {
        let failed = |error: rcgen::Error| Error::Internal(error.to_string());
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)?;
        let spki = key.subject_public_key_info();
        let names = names.to_vec();
        let chain_pem = match self.peer_client.leader()? {
            LeaderLocation::Local => self.sign(self.handles.local.node_id(), &spki, &names).await?,
            LeaderLocation::Remote(leader) => {
                let message = MemberRequest::Certify { spki, names };
                let reply = self.peer_client.request(leader, message, LEADER_RPC_TIMEOUT).await?;
                let MemberResponse::Certificate(chain_pem) = reply else {
                    return Err(unexpected_response(&reply));
                };
                chain_pem
            }
        };
        Ok(IssuedCertificate { chain_pem, key_pem: Zeroizing::new(key.serialize_pem()) })
    }

    /// Signs a member's certificate on the leader, omitting any names that the member may not use.
    pub(crate) async fn sign(
        &self,
        node: NodeId,
        spki: &[u8],
        requested: &[String],
    ) -> Result<String, Error> {
        // Confirm leadership first. A deposed leader with stale state could otherwise sign for a
        // removed node.
        self.handles.replica.barrier(Instant::now() + RETRY_DELAY).await?;
        // Clients would reject a certificate from a leader whose clock is far ahead. The cluster
        // time catches up only if a majority of the voters have a similar time.
        let now = self.handles.local.now();
        if now > self.handles.local.read(|view| view::now(view))?.plus(signing::BACKDATING) {
            return Err(Error::WrongState(
                "the leader's clock is ahead of the cluster time".into(),
            ));
        }
        let names = self.name_validator.names_for(node, requested).await?;
        let (authority_pem, key) = self.unwrap_authority().await?;
        signing::issue(&authority_pem, &key, &names, spki, now)
            .map_err(|error| Error::Internal(error.to_string()))
    }

    /// Returns the CA's certificate as PEM, and its private key.
    pub(super) async fn unwrap_authority(&self) -> Result<(String, crypto::SecretBytes), Error> {
        let records = self.handles.local.read(|view| {
            let Some(authority) = view::cluster_ca(view)? else { return Ok(None) };
            let key = view::key(view, &Namespace::system(), &authority.key)?;
            let Some(key) = key else { return Ok(None) };
            let Some(version) = view::version(view, key.id, key.primary)? else { return Ok(None) };
            Ok::<_, Error>(Some((authority, key, version)))
        })?;
        let missing = || Error::Internal("the cluster has no CA".into());
        let (authority, key, version) = records.ok_or_else(missing)?;
        let binding = KeyBinding::for_version(self.handles.local.lineage(), &key, version.version);
        let wrapped = version.wrapped.as_ref().ok_or_else(missing)?;
        Ok((authority.certificate_pem, self.unwrapper.unwrap(&binding, wrapped).await?))
    }
}

/// Returns the DNS names and IP addresses in the chain's leaf certificate.
pub(crate) fn names_in(chain_pem: &str) -> Option<Vec<String>> {
    let pem = Pem::iter_from_buffer(chain_pem.as_bytes()).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    let host = |name: &GeneralName<'_>| {
        if let GeneralName::DNSName(name) = name {
            return Some(name.to_ascii_lowercase());
        }
        let GeneralName::IPAddress(bytes) = *name else { return None };
        let address = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
        Some(address.or(<[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?.to_string())
    };
    let names = certificate.subject_alternative_name().ok()??;
    Some(names.value.general_names.iter().filter_map(host).collect())
}

/// Returns the period in which the leaf certificate needs no renewal, in Unix seconds: the first two
/// thirds of its lifetime.
fn usable_period(chain_pem: &str) -> Option<Range<u64>> {
    let (from, to) = validity_period(chain_pem)?;
    Some(from..from + (to - from) / 3 * 2)
}

/// Returns whether the leaf certificate is valid at `now`, even if it is due for renewal.
pub(crate) fn is_valid_at(chain_pem: &str, now: Time) -> bool {
    validity_period(chain_pem).is_some_and(|(from, to)| (from..to).contains(&(now.0 / 1000)))
}

/// Returns the leaf certificate's validity period in Unix seconds.
fn validity_period(chain_pem: &str) -> Option<(u64, u64)> {
    let pem = Pem::iter_from_buffer(chain_pem.as_bytes()).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    let validity = certificate.validity();
    let from = validity.not_before.timestamp();
    let to = validity.not_after.timestamp();
    Some((u64::try_from(from).ok()?, u64::try_from(to).ok()?)).filter(|(from, to)| from <= to)
}

#[cfg(test)]
mod tests {
    use model_types::Span;
    use pipeline::Environment;

    use super::*;

    #[test]
    fn a_certificate_is_renewed_at_two_thirds() {
        let now = Environment::system().now();
        let ca = signing::generate_ca(now).unwrap();
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let spki = key.subject_public_key_info();
        let chain =
            signing::issue(&ca.certificate_pem, &ca.key, &["n1".into()], &spki, now).unwrap();
        let days = (usable_period(&chain).unwrap().end - now.0 / 1000) / (24 * 3600);
        assert!((18..=20).contains(&days), "{days} days of 30");
        let later = |days: u64| now.plus(Span::from_hours(24 * days));
        assert!(
            is_valid_at(&chain, now)
                && is_valid_at(&chain, later(29))
                && !is_valid_at(&chain, later(31))
        );
        assert_eq!(usable_period("nonsense"), None);
        assert!(!is_valid_at("nonsense", now));
    }
}
