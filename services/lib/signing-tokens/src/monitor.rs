//! Keeps this node's tokens open, and reports those that do not work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crypto::key::PublicKey;
use futures_util::future::{join, join_all};
use hsm::signing::{Call, CallError, ObjectName, Reply};
use model::{KeyLink, KeyState, LinkedVersion, view};
use tokio::time::{Instant, sleep};

use crate::members::{TokenCall, statuses};
use crate::tokens::Inner;
use crate::{HelperCommand, SigningTokens};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The leader reads all links at every so many reports.
const REPORTS_PER_SCAN: usize = 10;
const KEY_CHECK_TIMEOUT: Duration = Duration::from_secs(5);
const MISSING_KEYS_LISTED: usize = 5;

type ProblemReport = Box<dyn Fn(Option<&str>) + Send + Sync>;

/// The linked keys that a working token recently lacked, by the hash of their public key.
#[derive(Debug, Default)]
pub(crate) struct MissingKeys(Mutex<BTreeMap<[u8; 32], String>>);

impl MissingKeys {
    /// Records why the last signature or check of a key failed, or that it succeeded.
    pub(crate) fn record(&self, link: &KeyLink, reason: Option<&str>) {
        let mut keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(reason) = reason else { return drop(keys.remove(&link.public_key_hash)) };
        let problem = format!("{}: {:?} cannot sign: {reason}", link.token, link.object_label);
        keys.insert(link.public_key_hash, problem);
    }

    fn retain(&self, in_use: &[&LinkedVersion]) {
        let mut keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        keys.retain(|hash, _| in_use.iter().any(|linked| linked.link.public_key_hash == *hash));
    }

    fn problems(&self) -> Vec<String> {
        let keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        keys.values().take(MISSING_KEYS_LISTED).cloned().collect()
    }
}

impl SigningTokens {
    /// Never returns. `report` regularly gets the problems that an operator must fix, if any.
    pub async fn run(self, helper: HelperCommand, report: ProblemReport) {
        let Inner { local, members, tokens, missing_keys, .. } = &*self.0;
        let keep_open =
            join_all(tokens.values().map(|token| token.run(&helper, &**members, local)));
        let keep_reporting = async {
            for scan in 0..=usize::MAX {
                let linked = local.is_leader().then(|| view::linked_versions(&local.brief_reads()));
                let linked = linked.and_then(Result::ok).unwrap_or_default();
                let unconfigured = self.unconfigured_tokens(&linked).await;
                self.check_one_key(&linked, scan).await;
                for _ in 0..REPORTS_PER_SCAN {
                    let failed = tokens
                        .iter()
                        .filter_map(|(name, token)| Some(format!("{name}: {}", token.problem()?)));
                    let problems = failed
                        .chain(unconfigured.clone())
                        .chain(missing_keys.problems())
                        .collect::<Vec<_>>()
                        .join("; ");
                    report(Some(problems.as_str()).filter(|text| !text.is_empty()));
                    sleep(REPORT_INTERVAL).await;
                }
            }
        };
        join(keep_open, keep_reporting).await;
    }

    /// Looks for one of the primary versions in its token, so that a key that seldom signs is not first
    /// found missing when it is needed. One call for each scan spares a slow token.
    async fn check_one_key(&self, linked: &[LinkedVersion], scan: usize) {
        let in_use = |linked: &&LinkedVersion| {
            linked.key.state == KeyState::Enabled && linked.version == linked.key.primary
        };
        let in_use: Vec<_> = linked.iter().filter(in_use).collect();
        self.0.missing_keys.retain(&in_use);
        let Some(index) = scan.checked_rem(in_use.len()) else { return };
        let LinkedVersion { key, link, .. } = in_use[index];
        let object =
            ObjectName { id: link.object_id.clone(), label: Some(link.object_label.clone()) };
        let namespace = key.namespace.clone();
        let call = TokenCall { token: link.token.clone(), namespace, call: Call::Find(object) };
        let is_same_key = |spki: &[u8]| {
            PublicKey::from_spki(key.algorithm, spki)
                .is_some_and(|public| crypto::sha256(public.raw()) == link.public_key_hash)
        };
        let compare = |reply| match reply {
            Reply::Found(found) if is_same_key(&found.spki) => Ok(Reply::Found(found)),
            Reply::Found(_) | Reply::Signed(_) | Reply::Healthy => {
                Err(CallError::Missing("the object is no longer the key that was linked".into()))
            }
        };
        match self.call(call, &compare, Instant::now() + KEY_CHECK_TIMEOUT).await {
            Ok(_) => self.0.missing_keys.record(link, None),
            Err(Some(CallError::Missing(reason) | CallError::Denied(reason))) => {
                self.0.missing_keys.record(link, Some(&reason));
            }
            Err(_) => {}
        }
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
