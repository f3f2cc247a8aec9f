//! The certificate that callers see, where the operator brings none.
//!
//! The node makes the key, which never leaves it; the leader opens the CA's key for one signature. The
//! certificate is renewed in time, and when another CA issues.
//! Where it is kept and how it is put into service is `node`'s business.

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
use super::names::wanted;
use super::vetting::Vetting;
use crate::condition::{Condition, Setting};
use crate::handles::Handles;
use crate::messenger::{Leader, Messenger, PATIENCE};
use crate::protocol::{Message, Reply, unexpected};

const RETRY: Duration = Duration::from_millis(250);
/// How often it is looked whether the CA is another one by now.
const LOOK: Duration = Duration::from_secs(2);
const MISTAKEN: Duration = Duration::from_mins(10);
/// The longest time between two requests for a name that was left out.
const MISSING_MAX: Duration = Duration::from_hours(1);

#[derive(Clone, Debug, Default)]
pub struct CertificateOptions {
    /// The certificate in use, PEM; renewed at two thirds of its life, at once when there is none.
    pub current_pem: Option<String>,
}

/// A certificate with its chain and its key, PEM.
pub struct Issued {
    pub chain_pem: String,
    pub key_pem: Zeroizing<String>,
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issued").finish_non_exhaustive()
    }
}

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

    /// Each certificate that was issued to this node; it has to be put into service.
    pub fn issued(&self) -> watch::Receiver<Option<Arc<Issued>>> {
        self.issued.subscribe()
    }

    /// The certificate that was issued last is the one that callers see.
    pub fn are_in_service(&self) {
        self.condition.certify(true);
    }

    /// Asks until there is a certificate, and again before it ends. The node is not ready before one of
    /// the cluster is in service.
    pub(crate) async fn renew(self, options: CertificateOptions) {
        let mut issued = options.current_pem;
        let mut due = issued.as_deref().and_then(renewal_at).unwrap_or(0);
        // For names that are missing it asks when operators have listed others, and ever more rarely.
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
                        tracing::error!("the cluster issued a certificate that is due already");
                        tokio::time::sleep(MISTAKEN).await;
                    }
                    self.issued.send_replace(Some(Arc::new(fresh)));
                    tracing::info!("a certificate for callers was issued");
                    // A state that is behind takes the CA that just issued for another one.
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

    /// Returns whether any are missing.
    fn warn_of_missing_names(&self, chain_pem: &str) -> bool {
        let (node, has) = (self.handles.local.node(), names_in(chain_pem).unwrap_or_default());
        let mut missing = wanted(&node.name, &node.api_address, &self.vetting.naming.configured);
        missing.retain(|name| !has.contains(name));
        let why = format!(
            "its certificate lacks {}: an operator allows a name with `strongroom cluster settings \
             --allow-name HOST`",
            missing.join(", ")
        );
        self.condition
            .warnings()
            .tell(Setting::Names, if missing.is_empty() { Ok(()) } else { Err(why) });
        !missing.is_empty()
    }

    /// Told at the start: callers see no certificate of the cluster but the one that was kept.
    pub(crate) fn expect(&self, current_pem: Option<&str>) {
        self.condition.certify(current_pem.is_some_and(|pem| holds(pem, self.handles.local.now())));
    }

    /// Whether this chain is not of the CA that issues now, as far as this node's state tells.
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

    /// On the leader: signs for a member, for those of its names that it may have.
    pub(crate) async fn sign(
        &self,
        node: NodeId,
        spki: &[u8],
        asked: &[String],
    ) -> Result<String, Error> {
        // A leader that lost its leadership unseen could sign for a node that was removed.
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

/// The hosts that the first certificate names.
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

/// Two thirds into the life of the first certificate, in seconds since the epoch.
fn renewal_at(chain_pem: &str) -> Option<u64> {
    let (from, to) = life(chain_pem)?;
    Some(from + (to - from) / 3 * 2)
}

/// Whether callers accept the first certificate at this time, due for renewal or not.
fn holds(chain_pem: &str, now: Time) -> bool {
    life(chain_pem).is_some_and(|(from, to)| (from..to).contains(&(now.0 / 1000)))
}

/// From when to when the first certificate holds, in seconds since the epoch.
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
