//! Summarizes what a principal and its credentials did, with a bounded amount of work per call.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use audit_search::SegmentSummary;
use merkle_log::{AuditActor, LeafOf, Outcome};
use model::Principal;
use model_types::{Action, Namespace, TokenId};
use pipeline::Error;
use raft_store::{AuditFiles, LeafError};
use values::{AccessRecord, ActionCount, Activity, ActivityQuery, KeyRisk, Time};

/// A call returns an incomplete summary after this time, or once it has this many rows.
const SCAN_TIME_MAX: Duration = Duration::from_secs(2);
const ROWS_MAX: usize = 10_000;

/// The actions that create access which outlasts the caller's own credential.
///
/// Some give the caller a credential for another principal, whose activity the scan then includes.
/// For those, the pair is the audit record's field that identifies that principal, and the prefix
/// that turns the field's value into a principal name.
const ACCESS_CHANGES: [(Action, Option<(&str, &str)>); 21] = [
    (Action::CreateToken, Some(("token", "token:"))),
    (Action::CreateMachine, Some(("machine", "machine:"))),
    (Action::CreateMachineSecret, Some(("machine", "machine:"))),
    (Action::RegisterCertificate, Some(("subject", ""))),
    (Action::CreateAccessKey, Some(("subject", ""))),
    (Action::CreateGrant, None),
    (Action::CreateAcmeBinding, Some(("acme_binding", "machine:"))),
    (Action::PutProfile, None),
    (Action::SignIntermediate, None),
    (Action::PutOpenidKey, None),
    (Action::ResumeCredentials, None),
    (Action::RenewToken, None),
    (Action::CreateBinding, None),
    (Action::PutPolicy, None),
    (Action::DeletePolicy, None),
    (Action::PutIssuer, None),
    (Action::CreateJoinToken, None),
    (Action::CreateSink, None),
    (Action::UpdateSink, None),
    (Action::DeleteSink, None),
    (Action::UpdateSettings, None),
];

/// A summary in progress.
#[derive(Debug)]
pub(crate) struct ActivityScan {
    query: ActivityQuery,
    /// The only namespace whose records the caller may read.
    namespace: Option<Namespace>,
    tokens: BTreeSet<[u8; 16]>,
    /// The tokens of the query that may be sessions. The log records a session's requests under the
    /// principal that logged in, so the scan must find that login.
    pub(crate) possible_sessions: BTreeSet<[u8; 16]>,
    principals: BTreeSet<String>,
    /// The counts by namespace, key and action.
    counts: BTreeMap<String, ActionCount>,
    /// A buffer for the keys of `counts`, so that most records need no allocation.
    count_name: String,
    sources: BTreeMap<IpAddr, u64>,
    access_changes: Vec<AccessRecord>,
}

impl ActivityScan {
    pub(crate) fn new(
        mut query: ActivityQuery,
        namespace: Option<Namespace>,
    ) -> Result<Self, Error> {
        if query.principals.is_empty() == query.node.is_none() {
            return Err(Error::invalid_field("principals", "give either `principals` or `node`"));
        }
        let principals = std::mem::take(&mut query.principals);
        let (tokens, counts, count_name, sources, access_changes) = Default::default();
        let mut scan = Self {
            query,
            namespace,
            tokens,
            possible_sessions: BTreeSet::new(),
            principals: BTreeSet::new(),
            counts,
            count_name,
            sources,
            access_changes,
        };
        for text in principals {
            let message = "`principals` must be like `token:<id>`, `machine:<id>` or `user:<issuer>/<subject>`";
            scan.follow(
                &Principal::parse(&text)
                    .ok_or_else(|| Error::invalid_field("principals", message))?,
            );
        }
        scan.possible_sessions.clone_from(&scan.tokens);
        Ok(scan)
    }

    pub(crate) fn run(
        mut self,
        files: &AuditFiles,
        newest: &Mutex<SegmentSummary>,
        mut leaves: Range<u64>,
    ) -> Result<Activity, LeafError> {
        let pruned_before = Some(leaves.start).filter(|it| *it > 0);
        let started = Instant::now();
        leaves.start = leaves.start.max(self.query.next_leaf.unwrap_or(0));
        let mut records_left = self.query.records_max.unwrap_or(u32::MAX);
        'segments: while !leaves.is_empty() {
            let part = leaves.start..files.segment_of(leaves.start).end.min(leaves.end);
            let summary = SegmentSummary::load(files, part.start, newest);
            if summary.is_ok_and(|it| !self.may_match(&it)) {
                leaves.start = part.end;
                continue;
            }
            for batch in files.batches(part.clone()) {
                let batch = batch?;
                for (index, encoded) in batch.leaves().filter(|(index, _)| part.contains(index)) {
                    self.add(
                        index,
                        &LeafOf::parse(encoded).map_err(|_| LeafError::HashMismatch(index))?,
                    );
                    leaves.start = index + 1;
                    records_left = records_left.saturating_sub(1);
                    if records_left == 0 {
                        break 'segments;
                    }
                }
                let rows = self.counts.len() + self.sources.len() + self.access_changes.len();
                if rows >= ROWS_MAX || started.elapsed() >= SCAN_TIME_MAX {
                    break 'segments;
                }
            }
            leaves.start = part.end;
        }
        Ok(Activity {
            pruned_before,
            next_leaf: (!leaves.is_empty()).then_some(leaves.start),
            ..self.finish()
        })
    }

    fn follow(&mut self, principal: &Principal) {
        if let Principal::Token(id) = principal {
            self.tokens.insert(id.0);
        }
        self.principals.insert(principal.to_string());
    }

    fn may_match(&self, summary: &SegmentSummary) -> bool {
        if !self.possible_sessions.is_empty() && summary.may_contain(Action::Login.as_str()) {
            return true;
        }
        // Records before the period matter only if they create a credential.
        let creates_credential = || {
            ACCESS_CHANGES
                .iter()
                .any(|(action, new)| new.is_some() && summary.may_contain(action.as_str()))
        };
        self.query.to.is_none_or(|to| summary.times.0 <= to.0)
            && (self.query.from.is_none_or(|from| from.0 <= summary.times.1)
                || creates_credential())
            && (self.query.node.is_some()
                || self.principals.iter().any(|it| summary.may_contain(it)))
    }

    /// Follows the principal of a login that created one of the queried tokens as its session.
    fn follow_session(&mut self, leaf: &LeafOf<&str>) {
        let created = leaf
            .details
            .iter()
            .find(|(name, _)| *name == "token")
            .and_then(|it| TokenId::parse(it.1));
        if created.is_some_and(|id| self.possible_sessions.remove(&id.0))
            && leaf.action == Action::Login.as_str()
            && self.namespace.as_ref().is_none_or(|it| it.as_str() == leaf.namespace)
            && let Some(principal) = Principal::parse(&leaf.who.to_string())
        {
            self.follow(&principal);
        }
    }

    fn add(&mut self, index: u64, leaf: &LeafOf<&str>) {
        if !self.possible_sessions.is_empty() && leaf.stamp.outcome == Outcome::Done {
            self.follow_session(leaf);
        }
        let is_selected = match (self.query.node, &leaf.who) {
            (Some(node), _) => leaf.edge == node,
            (None, AuditActor::Token(id)) => self.tokens.contains(id),
            (None, AuditActor::Named(name)) => self.principals.contains(name),
            (None, AuditActor::Cluster) => false,
        };
        let at = Time(leaf.stamp.at).min(Time::MAX);
        let outcome = leaf.stamp.outcome;
        if !is_selected
            || self.namespace.as_ref().is_some_and(|it| it.as_str() != leaf.namespace)
            || self.query.to.is_some_and(|to| at > to)
            // Another record has the result of these requests.
            || matches!(outcome, Outcome::Superseded | Outcome::Replayed)
        {
            return;
        }
        let change = ACCESS_CHANGES
            .iter()
            .find(|it| outcome == Outcome::Done && it.0.as_str() == leaf.action);
        if let Some((_, Some((detail, prefix)))) = change.filter(|_| self.query.node.is_none())
            && let Some((_, id)) = leaf.details.iter().find(|(name, _)| name == detail)
            && let Some(principal) = Principal::parse(&format!("{prefix}{id}"))
        {
            self.follow(&principal);
        }
        if self.query.from.is_some_and(|from| at < from) {
            return;
        }
        if change.is_some() {
            self.access_changes.push(AccessRecord {
                leaf: index,
                at,
                principal: leaf.who.to_string(),
                action: leaf.action.into(),
                namespace: leaf.namespace.into(),
                details: leaf
                    .details
                    .iter()
                    // Omit the details that are keyed hashes, because a reader cannot interpret
                    // them.
                    .filter(|(name, _)| !["name", "idempotency_key"].contains(name))
                    .map(|(name, value)| ((*name).into(), (*value).into()))
                    .collect(),
            });
        }
        if let Some(source) = leaf.source {
            *self.sources.entry(source).or_default() += 1;
        }
        if leaf.keys.is_empty() {
            self.count(leaf, at, None, (0, 0));
        }
        for key in &leaf.keys {
            let id = key.id.filter(|_| key.name.is_empty()).map(hex::encode);
            self.count(
                leaf,
                at,
                Some(id.as_deref().unwrap_or(key.name)),
                (key.version, key.items.saturating_sub(key.failed)),
            );
        }
    }

    fn count(
        &mut self,
        leaf: &LeafOf<&str>,
        at: Time,
        key: Option<&str>,
        (version, items): (u32, u16),
    ) {
        let has_effect = matches!(leaf.stamp.outcome, Outcome::Released | Outcome::Done);
        let has_succeeded =
            has_effect || (leaf.stamp.outcome == Outcome::Noted && leaf.reason.is_empty());
        let mut count = ActionCount {
            namespace: String::new(),
            key: None,
            action: String::new(),
            succeeded: has_succeeded.into(),
            failed: (!has_succeeded).into(),
            items: if has_effect { items.into() } else { 0 },
            versions: BTreeSet::new(),
            first_at: at,
            last_at: at,
            risk: key.filter(|_| has_effect).and_then(|_| risk(leaf)),
        };
        self.count_name.clear();
        self.count_name.extend([leaf.namespace, " ", key.unwrap_or_default(), " ", leaf.action]);
        let version = Some(version).filter(|it| has_effect && *it > 0);
        if let Some(earlier) = self.counts.get_mut(&self.count_name) {
            earlier.versions.extend(version);
            return earlier.add(&count);
        }
        (count.namespace, count.key, count.action) =
            (leaf.namespace.into(), key.map(Into::into), leaf.action.into());
        count.versions.extend(version);
        self.counts.insert(self.count_name.clone(), count);
    }

    fn finish(self) -> Activity {
        let mut actions: Vec<_> = self.counts.into_values().collect();
        actions.sort_by_key(|count| std::cmp::Reverse(count.risk));
        Activity {
            principals: self.principals.into_iter().collect(),
            actions,
            sources: self
                .sources
                .into_iter()
                .map(|(source, count)| (source.to_string(), count))
                .collect(),
            access_changes: self.access_changes,
            ..Activity::default()
        }
    }
}

/// What a successful request on a key gives an attacker.
fn risk(leaf: &LeafOf<&str>) -> Option<KeyRisk> {
    match leaf.action {
        "export_key" | "back_up_key" | "import_key" | "restore_key" | "link_key"
        | "link_version" | "recover_key" => Some(KeyRisk::Material),
        // With two keys, one of them was wrapped under the other.
        "wrap" if leaf.keys.len() > 1 => Some(KeyRisk::Material),
        "sign" | "mac" | "make_csr" | "sign_certificate" | "issue_certificate"
        | "sign_intermediate" | "derive" => Some(KeyRisk::Forgery),
        "decrypt" | "reencrypt" | "unwrap" | "decapsulate" | "agree" => Some(KeyRisk::Data),
        _ => (leaf.stamp.outcome == Outcome::Done).then_some(KeyRisk::Changed),
    }
}

#[cfg(test)]
mod tests {
    use merkle_log::{KeyUseOf, LeafHeader};

    use super::*;

    fn token(number: u8) -> String {
        format!("token:{}", hex::encode([number; 16]))
    }

    fn leaf(
        at: u64,
        by: u8,
        action: &'static str,
        outcome: Outcome,
        key: &'static str,
    ) -> LeafOf<&'static str> {
        let keys = (!key.is_empty()).then(|| KeyUseOf {
            name: key,
            items: 3,
            failed: 1,
            ..KeyUseOf::default()
        });
        LeafOf {
            stamp: LeafHeader { at, outcome, ..LeafHeader::default() },
            action,
            who: AuditActor::Token([by; 16]),
            namespace: "default",
            keys: keys.into_iter().collect(),
            edge: by.into(),
            ..LeafOf::default()
        }
    }

    fn summarize(query: ActivityQuery, namespace: Option<&str>, leaves: Range<usize>) -> Activity {
        let creation = LeafOf {
            details: vec![("token", "02020202020202020202020202020202")],
            ..leaf(1, 1, "create_token", Outcome::Done, "")
        };
        let log = [
            creation,
            leaf(2, 2, "decrypt", Outcome::Released, "cards"),
            leaf(3, 3, "export_key", Outcome::Released, "other"),
            leaf(4, 1, "decrypt", Outcome::Released, "cards"),
            leaf(5, 2, "export_key", Outcome::Denied, "cards"),
            leaf(6, 2, "sign", Outcome::Released, "releases"),
        ];
        let mut scan =
            ActivityScan::new(query, namespace.map(|it| Namespace::new(it).unwrap())).unwrap();
        for index in leaves {
            scan.add(index as u64, &log[index]);
        }
        scan.finish()
    }

    fn of_first_token() -> ActivityQuery {
        ActivityQuery { principals: vec![token(1)], ..ActivityQuery::default() }
    }

    fn rows(activity: &Activity) -> Vec<(&str, u64, u64, Option<KeyRisk>)> {
        activity.actions.iter().map(|it| (&*it.action, it.succeeded, it.items, it.risk)).collect()
    }

    #[test]
    fn a_created_token_is_followed_and_only_successes_are_risks() {
        let activity = summarize(of_first_token(), None, 0..6);
        assert_eq!(activity.principals, [token(1), token(2)]);
        assert_eq!(activity.access_changes.len(), 1);
        let expected = [
            ("sign", 1, 2, Some(KeyRisk::Forgery)),
            ("decrypt", 2, 4, Some(KeyRisk::Data)),
            ("create_token", 1, 0, None),
            ("export_key", 0, 0, None),
        ];
        assert_eq!(rows(&activity), expected);
    }

    #[test]
    fn certificates_are_risks_and_intermediates_and_openid_keys_outlast_the_caller() {
        let mut scan = ActivityScan::new(of_first_token(), None).unwrap();
        scan.add(0, &leaf(1, 1, "issue_certificate", Outcome::Released, "ca-a"));
        scan.add(1, &leaf(2, 1, "sign_intermediate", Outcome::Done, "ca-a"));
        scan.add(2, &leaf(3, 1, "put_openid_key", Outcome::Done, ""));
        let activity = scan.finish();
        let risks: Vec<_> = activity.actions.iter().map(|count| count.risk).collect();
        assert_eq!(risks, [Some(KeyRisk::Forgery), Some(KeyRisk::Forgery), None]);
        assert_eq!(activity.access_changes.len(), 2);
    }

    #[test]
    fn a_session_leads_to_the_principal_that_logged_in() {
        let query = ActivityQuery { principals: vec![token(9)], ..ActivityQuery::default() };
        let mut scan = ActivityScan::new(query, None).unwrap();
        let details = vec![("token", "09090909090909090909090909090909")];
        scan.add(0, &LeafOf { details, ..leaf(1, 1, "login", Outcome::Done, "") });
        scan.add(1, &leaf(2, 1, "decrypt", Outcome::Released, "cards"));
        let activity = scan.finish();
        assert_eq!(activity.principals, [token(1), token(9)]);
        assert_eq!(rows(&activity)[0], ("decrypt", 1, 2, Some(KeyRisk::Data)));
    }

    #[test]
    fn a_summary_in_parts_equals_the_whole() {
        for middle in 0..6 {
            let mut first = summarize(of_first_token(), None, 0..middle);
            let query =
                ActivityQuery { principals: first.principals.clone(), ..ActivityQuery::default() };
            first.extend(summarize(query, None, middle..6));
            assert_eq!(first, summarize(of_first_token(), None, 0..6), "{middle}");
        }
    }

    #[test]
    fn the_period_the_namespace_and_the_node_select_records() {
        let period = ActivityQuery { from: Some(Time(2)), to: Some(Time(3)), ..of_first_token() };
        assert_eq!(rows(&summarize(period, None, 0..6)), [("decrypt", 1, 2, Some(KeyRisk::Data))]);
        assert_eq!(summarize(of_first_token(), Some("team"), 0..6).actions, []);
        let node = ActivityQuery { node: Some(3), ..ActivityQuery::default() };
        assert_eq!(
            rows(&summarize(node, None, 0..6)),
            [("export_key", 1, 2, Some(KeyRisk::Material))]
        );
    }
}
