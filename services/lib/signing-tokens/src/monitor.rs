//! Keeps this node's tokens open, checks the linked keys, and reports what does not work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::{join_all, join3};
use model::{KeyLink, LinkedVersion, Records, view};
use model_types::{KeyId, Operation, Purpose, StateRule, Version};
use pipeline::Error;
use tokio::time::{Instant, sleep, timeout};

use crate::local_token::LocalToken;
use crate::members::statuses;
use crate::tokens::Inner;
use crate::{HelperCommand, LinkedKey, SigningTokens};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two checks of all keys.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after each key, which leaves a slow token time for requests.
const KEY_CHECK_DELAY: Duration = Duration::from_millis(50);
const KEY_CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// A key that has not signed for so long makes a test signature, because a token may show a key
/// that it refuses to use.
const SIGNATURE_AGE_MAX: Duration = Duration::from_hours(1);
const FAULTS_LISTED: usize = 5;

type ProblemReport = Box<dyn Fn(Option<&str>) + Send + Sync>;

/// What this node has observed of the linked keys. Only the leader checks them.
#[derive(Debug, Default)]
pub(crate) struct KeyHealth(Mutex<Observations>);

#[derive(Debug, Default)]
struct Observations {
    /// When each key last signed, by the hash of its public key, unless it has failed since.
    signed_at: BTreeMap<[u8; 32], Instant>,
    /// The versions that failed their last check, with the name of their key and the cause.
    faults: BTreeMap<(KeyId, Version), (String, String)>,
    unconfigured_tokens: Vec<String>,
}

impl KeyHealth {
    pub(crate) fn record_signature(&self, link: &KeyLink, has_succeeded: bool) {
        if has_succeeded {
            self.lock().signed_at.insert(link.public_key_hash, Instant::now());
        } else {
            self.lock().signed_at.remove(&link.public_key_hash);
        }
    }

    fn problems(&self) -> Vec<String> {
        let observed = self.lock();
        let faults = observed.faults.values().take(FAULTS_LISTED);
        let faults = faults.map(|(name, cause)| format!("the key {name} cannot sign: {cause}"));
        observed.unconfigured_tokens.iter().cloned().chain(faults).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SigningTokens {
    /// Returns the versions of a key that failed their last check, with the cause.
    pub fn faults(&self, key: KeyId) -> Vec<(Version, String)> {
        let observed = self.0.key_health.lock();
        let faults = observed.faults.range((key, Version(0))..=(key, Version(u32::MAX)));
        faults.map(|((_, version), (_, cause))| (*version, cause.clone())).collect()
    }

    /// Returns the keys that have [`Self::faults`].
    pub fn failing_keys(&self) -> BTreeSet<KeyId> {
        self.0.key_health.lock().faults.keys().map(|(key, _)| *key).collect()
    }

    /// Never returns. `report` regularly gets the problems that an operator must fix, if any.
    pub async fn run(self, helper: HelperCommand, report: ProblemReport) {
        let Inner { local, members, tokens, key_health, .. } = &*self.0;
        let keep_open =
            join_all(tokens.values().map(|token| token.run(&helper, &**members, local)));
        let keep_checking = async {
            // A token that is still being opened must not count against its keys.
            let opened = join_all(tokens.values().map(LocalToken::opened));
            let _ = timeout(KEY_CHECK_TIMEOUT, opened).await;
            loop {
                if local.is_leader() {
                    if let Err(error) = self.check_keys().await {
                        tracing::warn!(%error, "cannot check the linked keys");
                    }
                    sleep(CHECK_INTERVAL).await;
                } else {
                    *key_health.lock() = Observations::default();
                    sleep(REPORT_INTERVAL).await;
                }
            }
        };
        let keep_reporting = async {
            loop {
                let failed = tokens
                    .iter()
                    .filter_map(|(name, token)| Some(format!("{name}: {}", token.problem()?)));
                let problems = failed.chain(key_health.problems()).collect::<Vec<_>>().join("; ");
                report(Some(problems.as_str()).filter(|text| !text.is_empty()));
                sleep(REPORT_INTERVAL).await;
            }
        };
        join3(keep_open, keep_checking, keep_reporting).await;
    }

    /// Checks every version that may have to sign, so that a fault is found before the key is needed.
    async fn check_keys(&self) -> Result<(), Error> {
        let Inner { local, key_health, .. } = &*self.0;
        let linked = view::linked_versions(&local.brief_reads())?;
        let unconfigured = self.unconfigured_tokens(&linked).await;
        key_health.lock().unconfigured_tokens = unconfigured;
        let mut failed = BTreeSet::new();
        for linked in linked.iter().take_while(|_| local.is_leader()) {
            let Some(key) = local.read(|view| self.key_in_use(view, linked)).transpose() else {
                continue;
            };
            // A version whose records cannot be read cannot sign either, and must not end the round.
            if let Err(error) = async { self.check_key(&key?).await }.await {
                let id = (linked.key.id, linked.version);
                let name = format!("{}/{}", linked.key.namespace, linked.key.name);
                key_health.lock().faults.insert(id, (name, error.to_string()));
                failed.insert(id);
            }
            sleep(KEY_CHECK_DELAY).await;
        }
        key_health.lock().faults.retain(|id, _| failed.contains(id));
        Ok(())
    }

    async fn check_key(&self, key: &LinkedKey) -> Result<(), Error> {
        let signed_at = self.0.key_health.lock().signed_at.get(&key.link.public_key_hash).copied();
        let has_signed = signed_at.is_some_and(|time| time.elapsed() < SIGNATURE_AGE_MAX);
        // Nodes of 0.5.0 do not respond to `Locate`, so only a failed signature counts as a fault.
        if has_signed && key.is_in_token().await { Ok(()) } else { key.test_signature().await }
    }

    /// Returns `None` for a version that signs nothing in its present state.
    fn key_in_use(
        &self,
        records: &dyn Records,
        LinkedVersion { key, version, link }: &LinkedVersion,
    ) -> Result<Option<LinkedKey>, Error> {
        let Some(stored) = view::version(records, key.id, *version)? else { return Ok(None) };
        // An earlier version of a CA signs revocation lists until its certificate expires.
        let (operation, is_needed) = if key.purpose == Purpose::CertificateAuthority {
            let issuing = view::issuing_key(records, key.id, *version)?;
            let needs_lists = issuing.is_some_and(|issuing| issuing.needs_lists());
            (Operation::Process, needs_lists || *version >= key.primary)
        } else {
            (Operation::Protect, *version >= key.protect_from())
        };
        let states = [key.state, stored.state];
        let is_allowed =
            states.iter().all(|state| state.kind().rule(operation) != StateRule::Denied);
        let Some(wrapped) = stored.wrapped.filter(|_| is_needed && is_allowed) else {
            return Ok(None);
        };
        Ok(Some(LinkedKey {
            tokens: self.clone(),
            namespace: key.namespace.clone(),
            link: link.clone(),
            public: wrapping::public_key(key.algorithm, &wrapped)?,
            deadline: Instant::now() + KEY_CHECK_TIMEOUT,
        }))
    }

    /// Describes the tokens that linked keys need and no member has, as after a restore.
    async fn unconfigured_tokens(&self, linked: &[LinkedVersion]) -> Vec<String> {
        let Inner { members, tokens, .. } = &*self.0;
        let needed: BTreeSet<_> = linked.iter().map(|version| &version.link.token).collect();
        let mut problems = Vec::new();
        for name in needed.into_iter().filter(|name| !tokens.contains_key(*name)) {
            if statuses(&**members, name).await.iter().all(|(_, status)| status.is_none()) {
                problems.push(format!(
                    "{name}: linked keys need this token, but no node that responds has \
                     `[signing_tokens.{name}]`"
                ));
            }
        }
        problems
    }
}
