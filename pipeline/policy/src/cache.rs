//! The cache of policy evaluation results.
//!
//! Entries are never invalidated: each cache key includes every input, or a revision that changes
//! with that input. Roles are not cached. Statements that read the AAD are evaluated every time,
//! because it differs between requests.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use model_types::Time;

use crate::attributes::AttributeSet;
use crate::context::Context;
use crate::entities::RequestEntities;
use crate::generations::GenerationalCache;
use crate::query::AccessQuery;
use crate::reference;
use crate::resource::{LEVELS, Resource};
use crate::slice::{self, Slice, unconditional_matches};
use crate::statement::{EvaluationNeeds, Statement};
use crate::verdict::{MatchEntry, MatchSet, Verdict};

/// One in this many cache hits is cross-checked with Cedar's full authorizer, at most once per
/// `CROSS_CHECK_INTERVAL_MS`.
const CROSS_CHECK_HITS: u64 = 1_024;
const CROSS_CHECK_INTERVAL_MS: u64 = 10_000;
/// The capacity of a cache key, which fits the longest namespace and key names.
const KEY_BYTES: usize = 384;

/// Caches policy evaluation in about 20 MiB at most. There are three separate maps so that many
/// distinct client addresses or times evict only `outcomes`.
#[derive(Debug, Default)]
pub struct VerdictCache {
    /// Evaluation plans, keyed by caller, action, resource and rules.
    plans: GenerationalCache<EvaluationPlan, { 3 << 20 }>,
    /// Cedar entities, keyed by caller, action, resource and rules.
    entities: GenerationalCache<RequestEntities, { 3 << 20 }>,
    /// Policy matches, keyed by caller, action, resource, rules and the context attributes that the
    /// policies read.
    outcomes: GenerationalCache<MatchSet, { 4 << 20 }>,
    hits: AtomicU64,
    /// The time of the last cross-check with Cedar in milliseconds, plus 1. It is 0 if there has
    /// been none.
    cross_checked_at: AtomicU64,
    is_disabled: AtomicBool,
}

/// The part of a request's policy evaluation that does not depend on context values.
#[derive(Debug)]
struct EvaluationPlan {
    /// The inputs needed to evaluate all matching statements.
    needs: EvaluationNeeds,
    /// The context attributes that cacheable statements read. Their values become part of the cache
    /// key.
    projected: AttributeSet,
    /// The statements that read the AAD, which are evaluated for every request.
    uncached: Slice,
}

impl VerdictCache {
    /// Authorizes a request using the cache. If the cluster, namespace and key have no policies,
    /// this takes no lock and does not allocate.
    pub fn decide(&self, query: &AccessQuery<'_>) -> Verdict {
        if !query.has_policies() {
            return Verdict::by_roles(query);
        }
        let mut key = CacheKey { bytes: [0; KEY_BYTES], length: 0 };
        if self.is_disabled.load(Relaxed) || key.push_query(query).is_none() {
            return slice::decide(query);
        }
        let (plan_length, reads_aad) =
            (key.length, |item: &Statement| item.mentions().contains(AttributeSet::AAD));
        let plan = self.plans.get(key.as_bytes()).unwrap_or_else(|| {
            let cached = Slice::new(query, |item| !reads_aad(item)).needs;
            let aad_slice = Slice::new(query, reads_aad);
            let bytes = aad_slice.heap_bytes();
            let plan = EvaluationPlan {
                needs: cached.union(aad_slice.needs),
                projected: cached.mentions,
                uncached: aad_slice,
            };
            self.plans.insert(key.as_bytes(), plan, bytes)
        });
        if key.push_context(&query.context, plan.projected).is_none() {
            return slice::decide(query);
        }
        let entities = || self.cached_entities(&key.bytes[..plan_length], query, plan.needs);

        let mut evaluated = plan.uncached.len();
        let cached = self.outcomes.get(key.as_bytes());
        let is_hit = cached.is_some();
        let mut outcome = cached.unwrap_or_else(|| {
            let slice = Slice::new(query, |item| !reads_aad(item));
            evaluated += slice.len();
            let mut outcome = slice.evaluate(query, &unconditional_matches(query), entities);
            outcome.entries.shrink_to_fit();
            let bytes = outcome.entries.len() * size_of::<MatchEntry>();
            self.outcomes.insert(key.as_bytes(), outcome, bytes)
        });
        if plan.uncached.len() > 0 {
            outcome = Arc::new(plan.uncached.evaluate(query, &outcome, entities));
        }

        let mut verdict = Verdict::new(query, Some(outcome), plan.needs.mentions, evaluated);
        if is_hit
            && self.should_cross_check(query.context.now)
            && !reference::agrees(query, &verdict)
        {
            self.is_disabled.store(true, Relaxed);
            verdict.is_allowed = false;
            verdict.is_mismatch = true;
        }
        verdict
    }

    fn cached_entities(
        &self,
        key: &[u8],
        query: &AccessQuery<'_>,
        needs: EvaluationNeeds,
    ) -> Arc<RequestEntities> {
        self.entities.get(key).unwrap_or_else(|| {
            let entities = query.entities(needs);
            let bytes = entities.bytes;
            self.entities.insert(key, entities, bytes)
        })
    }

    /// Counts a cache hit and returns whether to cross-check it. Setting the clock back does not
    /// suspend the checks.
    fn should_cross_check(&self, now: Time) -> bool {
        let now = now.0.saturating_add(1);
        let claim =
            |last: u64| (last == 0 || last.abs_diff(now) >= CROSS_CHECK_INTERVAL_MS).then_some(now);
        self.hits.fetch_add(1, Relaxed) % CROSS_CHECK_HITS == CROSS_CHECK_HITS - 1
            && self.cross_checked_at.try_update(Relaxed, Relaxed, claim).is_ok()
    }
}

/// A cache key, stored on the stack so that a hit does not allocate. No evaluation plan's key is a
/// prefix of another's.
struct CacheKey {
    bytes: [u8; KEY_BYTES],
    length: usize,
}

impl CacheKey {
    /// Appends the caller, action, resource and rules to the cache key. Returns `None` if the
    /// request must not be cached.
    fn push_query(&mut self, query: &AccessQuery<'_>) -> Option<()> {
        if let Resource::AbsentKey(..) = query.resource {
            return None;
        }
        self.push(query.caller.digest())?;
        self.push(&(query.right as u16).to_le_bytes())?;
        self.push(&[query.resource.level() as u8])?;
        for level in LEVELS {
            self.push_with_length(query.rules_at(level).map_or(&[], |rules| &rules.digest))?;
        }
        if let Some(namespace) = query.resource.namespace() {
            // Without namespace rules, no revision tracks label changes, so the result cannot be
            // cached.
            if query.rules[1].is_none() && !namespace.labels.is_empty() {
                return None;
            }
            self.push_with_length(namespace.name.as_bytes())?;
            self.push(&[namespace.is_frozen.into()])?;
        }
        if let Some(key) = query.resource.key() {
            // Add the key's attributes directly, since they are small. Only its labels are
            // represented by the revision.
            self.push(&key.id.0)?;
            self.push(&key.revision.0.to_le_bytes())?;
            self.push(&key.created_at.0.to_le_bytes())?;
            self.push(&[key.algorithm as u8, key.purpose as u8, key.protection as u8])?;
            self.push(&[key.is_exportable.into()])?;
            self.push_with_length(key.name.as_bytes())?;
        }
        Some(())
    }

    /// Appends the context attributes that policies read to the cache key. `method` and `mfa` are
    /// already covered by the caller's digest.
    fn push_context(&mut self, context: &Context<'_>, mentions: AttributeSet) -> Option<()> {
        if mentions.contains(AttributeSet::SOURCE) {
            match context.address() {
                IpAddr::V4(address) => self.push_with_length(&address.octets())?,
                IpAddr::V6(address) => self.push_with_length(&address.octets())?,
            }
        }
        let new_key = context.new_key.map_or([0; 3], |(algorithm, purpose, export)| {
            [algorithm as u8 + 1, purpose as u8 + 1, export as u8 + 1]
        });
        let values: [(AttributeSet, &[u8]); 8] = [
            (AttributeSet::NOW, &context.truncated_time().0.to_le_bytes()),
            (AttributeSet::FORWARDED, &[context.is_forwarded.into()]),
            (AttributeSet::VERSION, &context.version.to_le_bytes()),
            (AttributeSet::SEALED, &[context.is_sealed.into()]),
            (AttributeSet::ALGORITHM, &new_key[..1]),
            (AttributeSet::PURPOSE, &new_key[1..2]),
            (AttributeSet::EXPORT, &new_key[2..]),
            (AttributeSet::ROLES, &[context.granted_roles.bits()]),
        ];
        values
            .iter()
            .filter(|item| mentions.contains(item.0))
            .try_for_each(|item| self.push(item.1))
    }

    fn push_with_length(&mut self, bytes: &[u8]) -> Option<()> {
        self.push(&[bytes.len().try_into().ok()?])?;
        self.push(bytes)
    }

    fn push(&mut self, bytes: &[u8]) -> Option<()> {
        self.bytes.get_mut(self.length..self.length + bytes.len())?.copy_from_slice(bytes);
        self.length += bytes.len();
        Some(())
    }

    fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}
