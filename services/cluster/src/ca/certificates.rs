//! Obtains the node's client-facing TLS certificate from the cluster CA, unless the operator
//! supplies one.
//!
//! The node generates the private key, which never leaves it, and the leader signs the certificate.
//! Renewal happens before expiry and after a CA rotation. The `node` crate stores and installs the
//! certificate.

use rcgen::PublicKeyData;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model::{CertificateNames, view};
use model_types::{Namespace, NodeId, Time};
use pipeline::Error;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use tokio::sync::watch;
use tokio::time::Instant;
use wrapping::{Bound, Unwrapper};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;
use zeroize::Zeroizing;

use super::authority;
use super::name_validation::Vetting;
use super::names::wanted;
use crate::handles::Handles;
use crate::peer::client::{Leader, Messenger, PATIENCE};
use crate::protocol::{Message, Reply, unexpected};
use crate::status::condition::{Condition, Setting};

const RETRY: Duration = Duration::from_millis(250);
/// How often to check whether the certificate needs renewal, for example after a CA rotation.
const LOOK: Duration = Duration::from_secs(2);
const MISTAKEN: Duration = Duration::from_mins(10);
/// The maximum backoff between certificate requests while the leader omits a requested host name.
const MISSING_MAX: Duration = Duration::from_hours(1);

/// Options for automatic certificate renewal.
#[derive(Clone, Debug, Default)]
pub struct CertificateOptions {
    /// The current certificate as PEM. It is renewed after two thirds of its lifetime. If `None`,
    /// one is requested immediately.
    pub current_pem: Option<String>,
}

/// A certificate chain and its private key, both as PEM.
pub struct Issued {
    pub chain_pem: String,
    pub key_pem: Zeroizing<String>,
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issued").finish_non_exhaustive()
    }
}

/// Renews this node's TLS certificate and, on the leader, signs the certificates of members.
#[derive(Clone, Debug)]
pub struct Certificates {
    handles: Handles,
    unwrapper: Unwrapper,
    messenger: Messenger,
    condition: Condition,
    vetting: Vetting,
    issued: watch::Sender<Option<Arc<Issued>>>,
}

impl Certificates {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        messenger: Messenger,
        condition: Condition,
        vetting: Vetting,
    ) -> Self {
        Self { handles, unwrapper, messenger, condition, vetting, issued: watch::Sender::new(None) }
    }

    /// Subscribes to newly issued certificates, which the caller must install in the TLS listener.
    pub fn issued(&self) -> watch::Receiver<Option<Arc<Issued>>> {
        self.issued.subscribe()
    }

    /// Records that the TLS listener now serves the most recently issued certificate.
    pub fn are_in_service(&self) {
        self.condition.certify(true);
    }

    /// Background task that obtains a certificate and renews it before it expires. The node is not
    /// ready until a certificate from the cluster CA is installed.
    pub(crate) async fn renew(self, options: CertificateOptions) {
        let mut issued = options.current_pem;
        let mut due = issued.as_deref().and_then(renewal_at).unwrap_or(0);
        // If the certificate lacks host names, retry with exponential backoff, or immediately when
        // the allowed names change.
        let (mut allowed, mut again, mut pause) = (None, Instant::now(), LOOK);
        loop {
            let time = self.handles.local.now().0 / 1000;
            let is_lacking = issued.as_deref().is_some_and(|pem| self.warn_of_missing_names(pem));
            let allowed_now = self.allowed();
            let may_get_more = is_lacking && (allowed != allowed_now || again <= Instant::now());
            if time < due && !may_get_more && !self.is_of_another_authority(issued.as_deref()) {
                tokio::time::sleep(LOOK.min(Duration::from_secs(due - time))).await;
                continue;
            }
            match self.request(&self.vetting.naming.configured).await {
                Ok(fresh) => {
                    (allowed, again, pause) =
                        (allowed_now, Instant::now() + pause, MISSING_MAX.min(pause * 2));
                    self.warn_of_missing_names(&fresh.chain_pem);
                    due = renewal_at(&fresh.chain_pem).unwrap_or(0);
                    issued = Some(fresh.chain_pem.clone());
                    if due <= self.handles.local.now().0 / 1000 {
                        tracing::error!(
                            "the newly issued certificate is already due for renewal: check the \
                             clocks"
                        );
                        tokio::time::sleep(MISTAKEN).await;
                    }
                    self.issued.send_replace(Some(Arc::new(fresh)));
                    tracing::info!("a certificate for callers was issued");
                    // Give the local state time to catch up. If it has not seen a CA rotation yet,
                    // the new certificate would appear to have the wrong issuer.
                    tokio::time::sleep(LOOK).await;
                }
                Err(error) => {
                    tracing::debug!(%error, "no certificate yet");
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    fn allowed(&self) -> Option<CertificateNames> {
        self.handles.local.read(|view| view::certificate_names(view)).ok().flatten()
    }

    /// Raises a warning and returns `true` if the certificate lacks any of this node's host names.
    fn warn_of_missing_names(&self, chain_pem: &str) -> bool {
        let (node, has) = (self.handles.local.node(), names_in(chain_pem).unwrap_or_default());
        let mut missing = wanted(&node.name, &node.api_address, &self.vetting.naming.configured);
        missing.retain(|name| !has.contains(name));
        let why = format!(
            "its certificate lacks {}: allow a name with `strongroom cluster settings \
             --allow-name HOST`",
            missing.join(", ")
        );
        self.condition
            .warnings()
            .tell(Setting::Names, if missing.is_empty() { Ok(()) } else { Err(why) });
        !missing.is_empty()
    }

    /// Called at startup. Marks the node as not ready unless its stored certificate is still valid.
    pub(crate) fn expect(&self, current_pem: Option<&str>) {
        self.condition.certify(current_pem.is_some_and(|pem| holds(pem, self.handles.local.now())));
    }

    /// Returns whether the chain's issuer differs from the current CA in this node's state.
    fn is_of_another_authority(&self, chain_pem: Option<&str>) -> bool {
        let current = self.handles.local.read(|view| view::authority(view)).ok().flatten();
        match (chain_pem, current) {
            (Some(chain), Some(current)) => !chain.ends_with(&current.certificate_pem),
            (None, _) | (_, None) => false,
        }
    }

    async fn request(&self, names: &[String]) -> Result<Issued, Error> {
        let failed = |error: rcgen::Error| Error::Internal(error.to_string());
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)?;
        let (spki, names) = (key.subject_public_key_info(), names.to_vec());
        let chain_pem = match self.messenger.leader()? {
            Leader::Here => self.sign(self.handles.local.node_id(), &spki, &names).await?,
            Leader::There(leader) => {
                let message = Message::Certify { spki, names };
                let reply = self.messenger.ask(leader, message, PATIENCE).await?;
                let Reply::Certificate(chain_pem) = reply else { return Err(unexpected(&reply)) };
                chain_pem
            }
        };
        Ok(Issued { chain_pem, key_pem: Zeroizing::new(key.serialize_pem()) })
    }

    /// Signs a member's certificate on the leader, omitting any names that the member may not use.
    pub(crate) async fn sign(
        &self,
        node: NodeId,
        spki: &[u8],
        asked: &[String],
    ) -> Result<String, Error> {
        // Confirm leadership first. A deposed leader with stale state could otherwise sign for a
        // removed node.
        self.handles.replica.barrier(Instant::now() + RETRY).await?;
        let names = self.vetting.names_for(node, asked).await?;
        let found = self.handles.local.read(|view| {
            let Some(authority) = view::authority(view)? else { return Ok(None) };
            let key = view::key(view, &Namespace::system(), &authority.key)?;
            let Some(key) = key else { return Ok(None) };
            let Some(version) = view::version(view, key.id, key.primary)? else { return Ok(None) };
            Ok::<_, Error>(Some((authority, key, version)))
        })?;
        let missing = || Error::Internal("the cluster has no CA".into());
        let (authority, key, version) = found.ok_or_else(missing)?;
        let bound = Bound::of(self.handles.local.lineage(), &key, version.version);
        let wrapped = version.wrapped.as_ref().ok_or_else(missing)?;
        let secret = self.unwrapper.unwrap(&bound, wrapped).await?;
        authority::issue(
            &authority.certificate_pem,
            &secret,
            &names,
            spki,
            self.handles.local.now(),
        )
        .map_err(|error| Error::Internal(error.to_string()))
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

/// Returns the Unix time, in seconds, at which two thirds of the leaf certificate's lifetime have
/// passed.
fn renewal_at(chain_pem: &str) -> Option<u64> {
    let (from, to) = life(chain_pem)?;
    Some(from + (to - from) / 3 * 2)
}

/// Returns whether the leaf certificate is valid at `now`, even if it is due for renewal.
fn holds(chain_pem: &str, now: Time) -> bool {
    life(chain_pem).is_some_and(|(from, to)| (from..to).contains(&(now.0 / 1000)))
}

/// Returns the leaf certificate's validity period in Unix seconds.
fn life(chain_pem: &str) -> Option<(u64, u64)> {
    let pem = Pem::iter_from_buffer(chain_pem.as_bytes()).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    let validity = certificate.validity();
    let (from, to) = (validity.not_before.timestamp(), validity.not_after.timestamp());
    Some((u64::try_from(from).ok()?, u64::try_from(to).ok()?)).filter(|(from, to)| from <= to)
}

#[cfg(test)]
mod tests {
    use model_types::Span;
    use pipeline::Seams;

    use super::*;

    #[test]
    fn a_certificate_is_renewed_at_two_thirds() {
        let now = Seams::system().now();
        let ca = authority::make(now).unwrap();
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let spki = key.subject_public_key_info();
        let chain =
            authority::issue(&ca.certificate_pem, &ca.key, &["n1".into()], &spki, now).unwrap();
        let days = (renewal_at(&chain).unwrap() - now.0 / 1000) / (24 * 3600);
        assert!((18..=20).contains(&days), "{days} days of 30");
        let later = |days: u64| now.plus(Span::from_hours(24 * days));
        assert!(holds(&chain, now) && holds(&chain, later(29)) && !holds(&chain, later(31)));
        assert_eq!(renewal_at("nonsense"), None);
        assert!(!holds("nonsense", now));
    }
}
