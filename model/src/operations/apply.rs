//! Applies a batch of operations: validates each read set, then writes one audit leaf per
//! operation.

use std::collections::{BTreeMap, BTreeSet};

use merkle_log::{KeyUseOf, Leaf, LeafOf, Outcome, Stamp};
use model_types::{KeyId, Span, Version};

use super::change::{Intent, Use, UseChange, Uses, Verdict, Verdicts};
use super::count::Counts;
use super::read_set::Basis;
use super::read_set_entry::Anchor;
use crate::machine::{Applying, Broken, Receipt, Records, Reject, Stop};

/// The maximum age of an access decision at commit. This bounds the error of time-based access
/// rules.
const AGE_MAX: Span = Span(5_000);

/// The estimated size of an operation's audit leaf, used for preallocation.
const LEAF_BYTES: usize = 192;

/// A read set after validation against the current state.
struct Judged<'a> {
    basis: &'a Basis,
    /// The kind of record that has changed since it was read, or `None` if the read set is still
    /// valid.
    moved: Option<&'static str>,
    keys: BTreeMap<KeyId, (&'a str, u64)>,
    versions: BTreeMap<(KeyId, Version), u64>,
}

impl<R: Records> Applying<'_, R> {
    pub(crate) fn change_uses(
        &mut self,
        UseChange::Uses(batch): &UseChange,
    ) -> Result<Receipt, Stop> {
        self.account_for_answers(batch)?;
        let mut held = BTreeSet::new();
        let judged: Vec<_> = batch
            .bases
            .iter()
            .map(|basis| self.judge(basis, &mut held))
            .collect::<Result<_, _>>()?;
        let first = self.audit_head()?.tree.size();
        let (mut counts, mut each) = (Counts::default(), Vec::with_capacity(batch.uses.len()));
        self.leaves.reserve(batch.uses.len() * LEAF_BYTES);
        for one in &batch.uses {
            let judged = judged
                .get(one.basis)
                .ok_or_else(|| Reject::Invalid("an operation has no read set".into()))?;
            let too_old = |at: model_types::Time| (at.plus(AGE_MAX) < self.now).then_some("age");
            let moved = one.decided_at.and_then(|at| judged.moved.or(too_old(at)));
            let (verdict, outcome, reason) = match (moved, &one.intent) {
                (Some(what), _) => (Verdict::Superseded, Outcome::Superseded, what),
                (None, Intent::Release) => {
                    match counts.count(&self.draft, &one.versions, self.now)? {
                        Verdict::Stands => (Verdict::Stands, Outcome::Released, ""),
                        refused @ (Verdict::LimitReached
                        | Verdict::BoundReached
                        | Verdict::Superseded) => (refused, Outcome::Failed, "limit_reached"),
                    }
                }
                (None, Intent::Fail(code)) => (Verdict::Stands, Outcome::Failed, code.as_str()),
                (None, Intent::Deny(code)) => (Verdict::Stands, Outcome::Denied, code.as_str()),
                (None, Intent::Reject(code)) => (Verdict::Stands, Outcome::Rejected, code.as_str()),
                (None, Intent::Confirm) => (Verdict::Stands, Outcome::Done, ""),
                (None, Intent::Note(code)) => (Verdict::Stands, Outcome::Noted, code.as_str()),
            };
            self.append(self.leaf_of(one, judged, outcome, reason)?);
            each.push(verdict);
        }
        self.put_counts(counts)?;
        for by in batch.bases.iter().map(|basis| &basis.by).collect::<BTreeSet<_>>() {
            self.note_shown(by)?;
        }
        Ok(Receipt::Verdicts(Verdicts { first, each }))
    }

    /// Writes audit leaves that identify results which did not, or may not, have reached their
    /// callers.
    fn account_for_answers(&mut self, batch: &Uses) -> Result<(), Stop> {
        let head = self.head.as_mut().ok_or_else(Reject::no_audit_log)?;
        let (unsure, size) = (head.answered, head.tree.size());
        let before = std::mem::replace(&mut head.term, self.term);
        head.answered =
            if before == self.term { unsure.max(batch.answered).min(size) } else { size };
        if before != self.term && before != 0 {
            let details = [("unsure_from", unsure.to_string()), ("unsure_to", size.to_string())];
            self.append(Leaf { edge: batch.leader.0, ..self.event("term_began", details) });
        }
        if !batch.lost.is_empty() {
            self.append(Leaf { lost: batch.lost.clone(), ..self.event("answers_lost", []) });
        }
        Ok(())
    }

    fn judge<'b>(
        &self,
        basis: &'b Basis,
        held: &mut BTreeSet<&'b Anchor>,
    ) -> Result<Judged<'b>, Broken> {
        let moved = basis.moved(&self.draft, self.now, held)?;
        let mut judged = Judged { basis, moved, keys: BTreeMap::new(), versions: BTreeMap::new() };
        for anchor in &basis.anchors {
            match anchor {
                // A ciphertext may refer to a key in another namespace, which this namespace's
                // auditors must not see.
                Anchor::Key { namespace, .. } if basis.namespace.as_ref() != Some(namespace) => {}
                Anchor::Key { id, name, revision, .. } => {
                    judged.keys.extend([(*id, (name.as_str(), revision.0))]);
                }
                Anchor::Version { key, version, revision } => {
                    judged.versions.extend([((*key, *version), revision.0)]);
                }
                Anchor::Token(_)
                | Anchor::Absent(_)
                | Anchor::Revised { .. }
                | Anchor::KeyRules { .. } => {}
            }
        }
        Ok(judged)
    }

    fn leaf_of<'t>(
        &self,
        one: &'t Use,
        judged: &Judged<'t>,
        outcome: Outcome,
        reason: &'t str,
    ) -> Result<LeafOf<&'t str>, Broken> {
        let basis = judged.basis;
        let mut leaf = LeafOf {
            stamp: Stamp { operation: one.operation.0, outcome, ..Stamp::default() },
            reason,
            who: basis.by.who(),
            roles: basis.roles.bits(),
            namespace: basis.namespace.as_deref().unwrap_or_default(),
            policies: basis.policies.iter().map(String::as_str).collect(),
            keys: judged.keys_of(one, outcome),
            rests_on: basis.anchors.iter().filter_map(Anchor::listed).collect(),
            aad: one.aad,
            age: one.decided_at.map_or(0, |at| self.now.0.saturating_sub(at.0)),
            again: one.again,
            ..LeafOf::default()
        };
        if let (Some(namespace), Some(name), []) = (&basis.namespace, &basis.key, &leaf.keys[..]) {
            leaf.keys.push(self.key_named(namespace, name, Some(Version(0)))?);
        }
        one.attribution.fill(&mut leaf);
        Ok(leaf)
    }
}

impl<'a> Judged<'a> {
    /// Returns the key versions to list in an operation's audit leaf: those that were used or, for
    /// an unsuccessful operation that used none, those that were read. A successful operation's
    /// leaf never lists a key that rejected its items.
    fn keys_of(&self, one: &Use, outcome: Outcome) -> Vec<KeyUseOf<&'a str>> {
        let named = |key: KeyId, version: Version, items, failed| {
            let (name, revision) = self.keys.get(&key).copied().unwrap_or_default();
            let version_revision = self.versions.get(&(key, version)).copied().unwrap_or(0);
            KeyUseOf {
                id: Some(key.0),
                name,
                version: version.0,
                items,
                failed,
                revision,
                version_revision,
            }
        };
        if outcome == Outcome::Released || !one.versions.is_empty() {
            return one
                .versions
                .iter()
                .map(|it| named(it.key, it.version, it.items, it.failed))
                .collect();
        }
        let has_version = |key: KeyId| {
            self.versions.range((key, Version(0))..=(key, Version(u32::MAX))).next().is_some()
        };
        let whole =
            self.keys.keys().filter(|key| !has_version(**key)).map(|key| (*key, Version(0)));
        self.versions
            .keys()
            .copied()
            .chain(whole)
            .map(|(key, version)| named(key, version, 0, 0))
            .collect()
    }
}
