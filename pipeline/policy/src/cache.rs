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

use crate::attributes::Mentions;
use crate::context::Context;
use crate::entities::World;
use crate::generations::Generations;
use crate::query::Question;
use crate::reference;
use crate::resource::{LEVELS, Resource};
use crate::slice::{self, Slice, settled};
use crate::statement::{Needs, Statement};
use crate::verdict::{Found, Outcome, Verdict};

/// One in this many cache hits is cross-checked with Cedar's full authorizer, at most once per
/// `SHADOW_INTERVAL_MS`.
const SHADOW_HITS: u64 = 1_024;
const SHADOW_INTERVAL_MS: u64 = 10_000;
/// The capacity of a cache key, which fits the longest namespace and key names.
const KEY_BYTES: usize = 384;

/// Caches policy evaluation in about 20 MiB at most. There are three separate maps so that many
/// distinct client addresses or times evict only `outcomes`.
#[derive(Debug, Default)]
pub struct Verdicts {
    /// Evaluation plans, keyed by caller, action, resource and rules.
    plans: Generations<Plan, { 3 << 20 }>,
    /// Cedar entities, keyed by caller, action, resource and rules.
    worlds: Generations<World, { 3 << 20 }>,
    /// Policy matches, keyed by caller, action, resource, rules and the context attributes that the
    /// policies read.
    outcomes: Generations<Outcome, { 4 << 20 }>,
    hits: AtomicU64,
    /// The time of the last cross-check with Cedar in milliseconds, plus 1. It is 0 if there has
    /// been none.
    shadowed_at: AtomicU64,
    is_off: AtomicBool,
}

/// The part of a request's policy evaluation that does not depend on context values.
#[derive(Debug)]
struct Plan {
    /// The inputs needed to evaluate all matching statements.
    needs: Needs,
    /// The context attributes that cacheable statements read. Their values become part of the cache
    /// key.
    projected: Mentions,
    /// The statements that read the AAD, which are evaluated for every request.
    fresh: Slice,
}

impl Verdicts {
    /// Authorizes a request using the cache. If the cluster, namespace and key have no policies,
    /// this takes no lock and does not allocate.
    pub fn decide(&self, question: &Question<'_>) -> Verdict {
        if !question.has_policies() {
            return Verdict::by_roles(question);
        }
        let mut key = Key { bytes: [0; KEY_BYTES], length: 0 };
        if self.is_off.load(Relaxed) || key.identify(question).is_none() {
            return slice::decide(question);
        }
        let (plan_length, is_fresh) =
            (key.length, |one: &Statement| one.mentions().contains(Mentions::AAD));
        let plan = self.plans.get(key.as_bytes()).unwrap_or_else(|| {
            let kept = Slice::new(question, |one| !is_fresh(one)).needs;
            let fresh = Slice::new(question, is_fresh);
            let bytes = fresh.heap_bytes();
            let plan = Plan { needs: kept.union(fresh.needs), projected: kept.mentions, fresh };
            self.plans.insert(key.as_bytes(), plan, bytes)
        });
        if key.project(&question.context, plan.projected).is_none() {
            return slice::decide(question);
        }
        let world = || self.world(&key.bytes[..plan_length], question, plan.needs);

        let mut evaluated = plan.fresh.len();
        let kept = self.outcomes.get(key.as_bytes());
        let is_hit = kept.is_some();
        let mut outcome = kept.unwrap_or_else(|| {
            let slice = Slice::new(question, |one| !is_fresh(one));
            evaluated += slice.len();
            let mut outcome = slice.evaluate(question, &settled(question), world);
            outcome.found.shrink_to_fit();
            let bytes = outcome.found.len() * size_of::<Found>();
            self.outcomes.insert(key.as_bytes(), outcome, bytes)
        });
        if plan.fresh.len() > 0 {
            outcome = Arc::new(plan.fresh.evaluate(question, &outcome, world));
        }

        let mut verdict = Verdict::new(question, Some(outcome), plan.needs.mentions, evaluated);
        if is_hit
            && self.is_shadowed(question.context.now)
            && !reference::agrees(question, &verdict)
        {
            self.is_off.store(true, Relaxed);
            verdict.is_allowed = false;
            verdict.is_mismatch = true;
        }
        verdict
    }

    fn world(&self, key: &[u8], question: &Question<'_>, needs: Needs) -> Arc<World> {
        self.worlds.get(key).unwrap_or_else(|| {
            let world = question.world(needs);
            let bytes = world.bytes;
            self.worlds.insert(key, world, bytes)
        })
    }

    /// Counts a cache hit and returns whether to cross-check it. Setting the clock back does not
    /// suspend the checks.
    fn is_shadowed(&self, now: Time) -> bool {
        let now = now.0.saturating_add(1);
        let claim =
            |last: u64| (last == 0 || last.abs_diff(now) >= SHADOW_INTERVAL_MS).then_some(now);
        self.hits.fetch_add(1, Relaxed) % SHADOW_HITS == SHADOW_HITS - 1
            && self.shadowed_at.try_update(Relaxed, Relaxed, claim).is_ok()
    }
}

/// A cache key, stored on the stack so that a hit does not allocate. No evaluation plan's key is a
/// prefix of another's.
struct Key {
    bytes: [u8; KEY_BYTES],
    length: usize,
}

impl Key {
    /// Appends the caller, action, resource and rules to the cache key. Returns `None` if the
    /// request must not be cached.
    fn identify(&mut self, question: &Question<'_>) -> Option<()> {
        if let Resource::AbsentKey(..) = question.resource {
            return None;
        }
        self.push(question.caller.digest())?;
        self.push(&(question.right as u16).to_le_bytes())?;
        self.push(&[question.resource.level() as u8])?;
        for level in LEVELS {
            self.push_counted(question.rules_at(level).map_or(&[], |rules| &rules.stamp))?;
        }
        if let Some(namespace) = question.resource.namespace() {
            // Without namespace rules, no revision tracks label changes, so the result cannot be
            // cached.
            if question.rules[1].is_none() && !namespace.labels.is_empty() {
                return None;
            }
            self.push_counted(namespace.name.as_bytes())?;
            self.push(&[namespace.is_frozen.into()])?;
        }
        if let Some(key) = question.resource.key() {
            // Add the key's attributes directly, since they are small. Only its labels are
            // represented by the revision.
            self.push(&key.id.0)?;
            self.push(&key.revision.0.to_le_bytes())?;
            self.push(&key.created_at.0.to_le_bytes())?;
            self.push(&[key.algorithm as u8, key.purpose as u8, key.protection as u8])?;
            self.push(&[key.is_exportable.into()])?;
            self.push_counted(key.name.as_bytes())?;
        }
        Some(())
    }

    /// Appends the context attributes that policies read to the cache key. `method` and `mfa` are
    /// already covered by the caller's digest.
    fn project(&mut self, context: &Context<'_>, mentions: Mentions) -> Option<()> {
        if mentions.contains(Mentions::SOURCE) {
            match context.address() {
                IpAddr::V4(address) => self.push_counted(&address.octets())?,
                IpAddr::V6(address) => self.push_counted(&address.octets())?,
            }
        }
        let making = context.making.map_or([0; 3], |(algorithm, purpose, export)| {
            [algorithm as u8 + 1, purpose as u8 + 1, export as u8 + 1]
        });
        let values: [(Mentions, &[u8]); 8] = [
            (Mentions::NOW, &context.second().0.to_le_bytes()),
            (Mentions::FORWARDED, &[context.is_forwarded.into()]),
            (Mentions::VERSION, &context.version.to_le_bytes()),
            (Mentions::SEALED, &[context.is_sealed.into()]),
            (Mentions::ALGORITHM, &making[..1]),
            (Mentions::PURPOSE, &making[1..2]),
            (Mentions::EXPORT, &making[2..]),
            (Mentions::ROLES, &[context.giving.bits()]),
        ];
        values.iter().filter(|one| mentions.contains(one.0)).try_for_each(|one| self.push(one.1))
    }

    fn push_counted(&mut self, bytes: &[u8]) -> Option<()> {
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
