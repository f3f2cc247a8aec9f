//! The cache of policy evaluation results.
//!
//! Entries are never invalidated: each cache key includes every input, or a revision that changes
//! with that input. Roles are not cached. Statements that read the AAD or a new key's name are
//! evaluated every time, because those differ between requests.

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

/// Caches the results of Cedar policy evaluation, in at most about 20 MiB. The results, which can
/// depend on the client's address or the time, have their own map, `outcomes`, so that their many
/// variations do not evict the more reusable entries of the other two maps.
#[derive(Debug, Default)]
pub struct VerdictCache {
    /// Caches which inputs and Cedar statements a request needs evaluated. The cache key is the
    /// caller, action, resource and policies in effect.
    plans: GenerationalCache<EvaluationPlan, { 3 << 20 }>,
    /// Caches the Cedar entities built for a request. The cache key is the caller, action, resource
    /// and policies in effect.
    entities: GenerationalCache<RequestEntities, { 3 << 20 }>,
    /// Caches which policies permit or forbid a request. The cache key is the caller, action,
    /// resource, policies in effect, and the values of the Cedar `context` attributes that they
    /// read.
    outcomes: GenerationalCache<MatchSet, { 4 << 20 }>,
    hits: AtomicU64,
    /// When a cached decision was last verified against Cedar's full authorizer, in milliseconds.
    /// The stored value is the time plus 1, so that 0 can mean never.
    cross_checked_at: AtomicU64,
    is_disabled: AtomicBool,
}

/// Describes how to evaluate the Cedar policies for one caller, action and resource. It is
/// independent of per-request values such as the time or client address, so it can be reused.
#[derive(Debug)]
struct EvaluationPlan {
    /// The request attributes and stack depth needed to evaluate the Cedar statements that match
    /// this caller, action and resource.
    needs: EvaluationNeeds,
    /// The Cedar `context` attributes, such as the client address, that the cached result depends
    /// on. Their values become part of the cache key.
    projected: AttributeSet,
    /// The Cedar statements that read the request's additional authenticated data (AAD). It differs
    /// between requests, so their results are never cached.
    uncached: Slice,
}

impl VerdictCache {
    /// Authorizes a request using the cache. If the cluster, namespace and key have no policies,
    /// this takes no lock and does not allocate.
    pub fn decide(&self, query: &AccessQuery<'_>) -> Verdict {
        self.decide_by_cedar(query).with_former_name(query).with_key_policy(query)
    }

    fn decide_by_cedar(&self, query: &AccessQuery<'_>) -> Verdict {
        if !query.has_policies() {
            return Verdict::by_roles(query);
        }
        let mut key = CacheKey { bytes: [0; KEY_BYTES], length: 0 };
        if self.is_disabled.load(Relaxed) || key.push_query(query).is_none() {
            return slice::decide_by_cedar(query);
        }
        let plan_length = key.length;
        // These attributes differ from one request to the next, so their results are not cached.
        let varying = AttributeSet::AAD | AttributeSet::AWS | AttributeSet::KEY;
        let is_uncached = |item: &Statement| item.mentions().intersects(varying);
        let plan = self.plans.get(key.as_bytes()).unwrap_or_else(|| {
            let cached = Slice::new(query, |item| !is_uncached(item)).needs;
            let uncached = Slice::new(query, is_uncached);
            let bytes = uncached.heap_bytes();
            let plan = EvaluationPlan {
                needs: cached.union(uncached.needs),
                projected: cached.mentions,
                uncached,
            };
            self.plans.insert(key.as_bytes(), plan, bytes)
        });
        if key.push_context(&query.context, plan.projected).is_none() {
            return slice::decide_by_cedar(query);
        }
        let entities = || self.cached_entities(&key.bytes[..plan_length], query, plan.needs);

        let mut evaluated = plan.uncached.len();
        let cached = self.outcomes.get(key.as_bytes());
        let is_hit = cached.is_some();
        let mut outcome = cached.unwrap_or_else(|| {
            let slice = Slice::new(query, |item| !is_uncached(item));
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
        // Cedar's own authorizer has no unknown memberships.
        if is_hit
            && !query.caller.has_unknown_groups()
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

    /// Counts a cache hit, and returns whether to verify this cached decision against Cedar's full
    /// authorizer. These spot checks are rate-limited by time, but continue if the clock is set
    /// back.
    fn should_cross_check(&self, now: Time) -> bool {
        let now = now.0.saturating_add(1);
        let claim =
            |last: u64| (last == 0 || last.abs_diff(now) >= CROSS_CHECK_INTERVAL_MS).then_some(now);
        self.hits.fetch_add(1, Relaxed) % CROSS_CHECK_HITS == CROSS_CHECK_HITS - 1
            && self.cross_checked_at.try_update(Relaxed, Relaxed, claim).is_ok()
    }
}

/// A key of the policy cache, built on the stack so that a hit does not allocate. The encoding of
/// the caller, action and resource is prefix-free, so context values can be appended without
/// ambiguity.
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
            // The cache key reflects a namespace's labels only through the revision of its access
            // rules (`rules[1]`). If there are labels but no rules, a label change would go
            // unnoticed, so do not cache the result.
            if query.rules[1].is_none() && !namespace.labels.is_empty() {
                return None;
            }
            self.push_with_length(namespace.name.as_bytes())?;
            self.push(&[namespace.is_frozen.into()])?;
        }
        if let Some(key) = query.resource.key() {
            // Add the attributes of the targeted KMS key to the cache key. Its labels can be large,
            // so add the revision of its access rules in their place, which changes whenever they
            // do.
            self.push(&key.id.0)?;
            self.push(&key.revision.0.to_le_bytes())?;
            self.push(&key.created_at.0.to_le_bytes())?;
            self.push(&[key.algorithm as u8, key.purpose as u8, key.protection as u8])?;
            self.push(&[key.is_exportable.into()])?;
            self.push_with_length(key.name.as_bytes())?;
        }
        Some(())
    }

    /// Appends the values of the Cedar `context` attributes in `mentions` to the cache key.
    /// `method` and `mfa` are skipped, because the key already contains a hash of the caller that
    /// includes them.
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
