//! Certificate revocation lists (CRLs). The leader signs them in the background, and every node
//! encodes them from its own state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crypto::x509::{RevocationList, ToBeSigned};
use futures_util::future::BoxFuture;
use model::{CaName, IssuingKey, PublishCrl, Records, Revocation, SignedList, view};
use model_types::{Algorithm, KeyId, Name, Namespace, Span, Time, Version};
use pipeline::Error;
use tokio::sync::Mutex;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use crate::CertificateService;
use crate::service::{check_backed_up, enabled_version, load_ca, load_ca_key};
use crate::signer::first_certificate;

const VALIDITY: Span = Span::from_hours(24);
/// A CRL is renewed after half of its validity, so the cluster can be down for the other half before
/// the published CRL expires.
const RENEWAL_AGE: Span = Span::from_hours(12);
/// Also limits how many lists a key signs while certificates are revoked one after the other.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const FETCH_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a fetch waits for a list that is new enough.
const FETCH_WAIT: Duration = Duration::from_secs(3);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum number of expired revocations that are deleted when one CRL is published.
const REMOVALS_MAX: usize = 1_000;
const NEW_CERTIFICATE: &str = "the CA has just got another certificate: try again";

/// The newest list of each key version that has been fetched from this node, with its number.
pub(crate) type ListCache = Mutex<BTreeMap<(KeyId, Version), (u64, Arc<[u8]>)>>;

/// The state from which a CRL is encoded, except for its number and dates.
struct ListSource {
    issuing: IssuingKey,
    algorithm: Algorithm,
    chain: Vec<u8>,
    revocations: Vec<Revocation>,
}

impl ListSource {
    fn load(records: &dyn Records, id @ (key, version): (KeyId, Version)) -> Result<Self, Error> {
        Ok(Self {
            issuing: load_issuing_key(records, id)?,
            algorithm: load_ca_key(records, key)?.algorithm,
            chain: view::chain(records, key, version)?.ok_or_else(list_not_found)?,
            revocations: view::revocations(records, id, None, usize::MAX)?,
        })
    }

    /// Encodes the part of `list` that is signed.
    fn encode(&self, list: &SignedList) -> Result<ToBeSigned, Error> {
        let listed =
            self.revocations.iter().filter(|revocation| revocation.sequence <= list.through);
        let entries: Vec<_> = listed
            .map(|revocation| (revocation.serial, revocation.at.0 / 1_000, revocation.reason))
            .collect();
        let list = RevocationList {
            issuer: &first_certificate(&self.chain)?,
            algorithm: self.algorithm,
            number: list.number,
            validity: list.this_update.0 / 1_000..list.next_update.0 / 1_000,
            entries: &entries,
        };
        list.encode().map_err(wrapping::internal)
    }
}

impl CertificateService {
    /// Returns a list in DER that has every revocation in this node's state. The caller must have
    /// caught up with the leader.
    pub async fn revocation_list(
        &self,
        namespace: &Namespace,
        name: &Name,
        version: Option<Version>,
    ) -> Result<Arc<[u8]>, Error> {
        let (id, needed) = self.local.read(|view| {
            let key = load_ca_key(view, load_ca(view, namespace, name)?.key)?;
            let version = version.unwrap_or(key.primary);
            check_backed_up(view, key.id, version)?;
            let id = (key.id, version);
            Ok::<_, Error>((id, load_issuing_key(view, id)?.revocations))
        })?;
        let deadline = Instant::now() + FETCH_WAIT;
        loop {
            let issuing = self.local.read(|view| load_issuing_key(view, id))?;
            let is_valid =
                |list: &&SignedList| list.next_update > self.local.now() || !issuing.needs_lists();
            if let Some(list) =
                issuing.list.as_ref().filter(is_valid).filter(|list| list.through >= needed)
            {
                return self.assembled_list(id, list.number).await;
            }
            if Instant::now() >= deadline {
                return Err(self.local.read(|view| explain_missing_list(view, id))?);
            }
            sleep(FETCH_POLL_INTERVAL).await;
        }
    }

    /// Returns the list with this number, or a newer one.
    async fn assembled_list(&self, id: (KeyId, Version), number: u64) -> Result<Arc<[u8]>, Error> {
        // Holding the lock makes concurrent fetches share the work.
        let mut cache = self.lists.lock().await;
        if let Some((_, der)) = cache.get(&id).filter(|(cached, _)| *cached >= number) {
            return Ok(Arc::clone(der));
        }
        let source = self.local.read(|view| ListSource::load(view, id))?;
        let list =
            source.issuing.list.as_ref().ok_or_else(|| unavailable(id.1, NEW_CERTIFICATE))?;
        let encoded = source.encode(list)?;
        if crypto::sha256(encoded.bytes()) != list.digest {
            return Err(unavailable(id.1, NEW_CERTIFICATE));
        }
        let der: Arc<[u8]> = encoded.der(&list.signature).into();
        cache.insert(id, (list.number, Arc::clone(&der)));
        Ok(der)
    }

    /// Signs the lists that are due, while this node leads. Each key has its own task, so that a
    /// failed signing token delays no other CA's list.
    pub async fn run_revocation_lists(self) {
        let mut tasks = JoinSet::new();
        let mut in_progress = BTreeMap::new();
        loop {
            pipeline::next_poll(POLL_INTERVAL).await;
            while tasks.try_join_next().is_some() {}
            in_progress.retain(|_, task: &mut AbortHandle| !task.is_finished());
            if !self.local.is_leader() || !self.unwrapper.can_unwrap() {
                continue;
            }
            let now = self.local.committable_time();
            let keys = self.local.read(|view| view::issuing_keys(view, &[])).unwrap_or_default();
            for issuing in keys.iter().filter(|issuing| is_due(issuing, now)) {
                let id = (issuing.key, issuing.version);
                in_progress
                    .entry(id)
                    .or_insert_with(|| tasks.spawn(self.clone().try_publishing(id)));
            }
        }
    }

    fn try_publishing(self, id: (KeyId, Version)) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Err(error) = self.publish_list(id).await {
                tracing::warn!(key = %id.0, %error, "cannot sign a revocation list; retrying");
                sleep(RETRY_DELAY).await;
            }
        })
    }

    async fn publish_list(&self, id @ (_, version): (KeyId, Version)) -> Result<(), Error> {
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        let signer = match self.local.read(|view| enabled_version(view, id)) {
            Ok(Some(signer)) => signer,
            Ok(None) | Err(Error::NotBackedUp) => return Ok(()),
            Err(error) => return Err(error),
        };
        let material = self.keys.signing_key(&signer, deadline).await?;
        let (mut source, ca, log_time) = self.local.read(|view| {
            Ok::<_, Error>((
                ListSource::load(view, id)?,
                view::ca_of(view, &signer.key)?,
                view::now(view)?,
            ))
        })?;
        let Some(ca) = ca else { return Ok(()) };
        let previous = source.issuing.list.take();
        let mut removed = Vec::new();
        source.revocations.retain(|revocation| {
            let is_done = previous.as_ref().is_some_and(|list| list.is_last_for(revocation));
            let is_removed = is_done && removed.len() < REMOVALS_MAX;
            removed.extend(is_removed.then_some(revocation.serial));
            !is_removed
        });
        let previous = previous.map(|list| list.number);
        let now = self.local.committable_time().max(log_time);
        let mut list = SignedList {
            // CRL numbers must increase even after a restore of an older state, so they are based on
            // the time.
            number: now.0.max(previous.map_or(0, |number| number + 1)),
            this_update: Time(now.0 / 1_000 * 1_000),
            next_update: now.plus(VALIDITY),
            through: source.issuing.revocations,
            digest: [0; 32],
            signature: Vec::new(),
        };
        let encoded = source.encode(&list)?;
        list.digest = crypto::sha256(encoded.bytes());
        list.signature = material.sign(&encoded).await?;
        let ca = CaName { namespace: ca.namespace, name: ca.name };
        self.system.commit(PublishCrl { ca, version, previous, list, removed }, deadline).await
    }
}

/// Says why the leader has not signed a list. Anyone may fetch one, so this names no token or object.
fn explain_missing_list(records: &dyn Records, id: (KeyId, Version)) -> Result<Error, Error> {
    let key = load_ca_key(records, id.0)?;
    let show = format!("see `strongroom key show {}`", key.name);
    let cause = if enabled_version(records, id)?.is_none() {
        format!(
            "the CA's key or this version is disabled, or in another state that cannot sign: {show}"
        )
    } else if key.traits.is_linked() {
        format!("the leader cannot sign with the CA's key in its signing token: {show}")
    } else {
        "the leader cannot use its HSM: see `strongroom status`".into()
    };
    Ok(unavailable(id.1, &cause))
}

/// Uses `SigningTokenUnavailable` for every cause, because it is the only error with the code
/// `hsm_unavailable` that carries a message.
fn unavailable(version: Version, cause: &str) -> Error {
    Error::SigningTokenUnavailable(format!(
        "version {version} of the CA has no current revocation list, because {cause}"
    ))
}

fn is_due(issuing: &IssuingKey, now: Time) -> bool {
    match &issuing.list {
        None => issuing.not_after.is_some(),
        Some(list) => {
            list.through < issuing.revocations
                || (issuing.needs_lists() && list.this_update.plus(RENEWAL_AGE) <= now)
        }
    }
}

fn load_issuing_key(
    records: &dyn Records,
    (key, version): (KeyId, Version),
) -> Result<IssuingKey, Error> {
    let found = view::issuing_key(records, key, version)?;
    found.filter(|issuing| issuing.not_after.is_some()).ok_or_else(list_not_found)
}

fn list_not_found() -> Error {
    Error::NotFound("the revocation list of this key version".into())
}
