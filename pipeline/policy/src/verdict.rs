//! From the policies that apply and the roles that are held to a decision.

use std::fmt;
use std::sync::Arc;

use model_types::{Level, Roles, TokenRole};

use crate::mentions::Mentions;
use crate::question::Question;
use crate::resource::LEVELS;
use crate::rules::{Match, Matches, Way};

/// The policies that apply to a question. It does not depend on roles, so a binding outdates none.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) found: Vec<Found>,
    /// Statements that erred, and unreadable policies.
    pub(crate) erred: u32,
    /// By level: whether any policy does.
    permits: [bool; 3],
    forbids: [bool; 3],
}

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Found {
    pub(crate) level: Level,
    /// Its place in the rules.
    pub(crate) policy: usize,
    pub(crate) way: Way,
}

impl Outcome {
    pub(crate) fn new(mut found: Vec<Found>, erred: u32) -> Self {
        // A policy permits once and forbids once; `Errs` sorts before `Forbids` and stays.
        found.sort_unstable();
        found.dedup_by_key(|one| (one.level, one.policy, one.way == Way::Permits));
        let (mut permits, mut forbids) = ([false; 3], [false; 3]);
        for one in &found {
            match one.way {
                Way::Permits => permits[one.level as usize] = true,
                Way::Errs | Way::Forbids => forbids[one.level as usize] = true,
            }
        }
        Self { found, erred, permits, forbids }
    }
}

#[derive(Clone)]
#[must_use]
pub struct Verdict {
    pub is_allowed: bool,
    /// All that the caller holds here, those of his groups too.
    pub roles: Roles,
    /// Of all statements whose heads match.
    pub mentions: Mentions,
    /// Statements that Cedar evaluated for this verdict: 0 if all was kept.
    pub evaluated: u32,
    /// Statements that erred and unreadable policies, in force or not.
    pub erred: u32,
    /// The whole set decided otherwise than what was kept. The verdict denies.
    pub is_mismatch: bool,
    outcome: Option<Arc<Outcome>>,
    matches: [Option<Matches>; 3],
    /// By level: whether any is in force.
    permits: [bool; 3],
    forbids: [bool; 3],
}

impl Verdict {
    pub(crate) fn by_roles(question: &Question<'_>) -> Self {
        Self::new(question, None, Mentions::default(), 0)
    }

    pub(crate) fn new(
        question: &Question<'_>,
        outcome: Option<Arc<Outcome>>,
        mentions: Mentions,
        evaluated: u32,
    ) -> Self {
        let is_about_access = question.right.is_about_access();
        let is_policy_only = question.is_policy_only();
        let (mut permits, mut forbids) = ([false; 3], [false; 3]);
        let mut matches = [None, None, None];
        // In the loop these are the roles of the wider scopes.
        let mut roles = Roles::default();
        for level in LEVELS.into_iter().filter(|level| *level <= question.resource.level()) {
            let (at, rules) = (level as usize, question.rules_at(level));
            if let Some(outcome) = &outcome {
                let is_exempt =
                    is_about_access && (question.is_recovery || roles.contains(TokenRole::Admin));
                permits[at] = outcome.permits[at] && (level == Level::Key || !is_policy_only);
                forbids[at] = outcome.forbids[at] && !is_exempt;
                let deciding = rules.filter(|_| permits[at] || forbids[at]);
                matches[at] = deciding.map(|rules| Arc::clone(&rules.matches));
            }
            if let Some(own) = question.held.get(at) {
                let of_groups = rules.map(|rules| rules.roles_of(question.caller));
                roles = roles | *own | of_groups.unwrap_or_default();
            }
        }
        let is_by_role = !is_policy_only && roles.iter().any(|role| role.has(question.right));
        Self {
            is_allowed: (is_by_role || permits.contains(&true)) && !forbids.contains(&true),
            roles,
            mentions: mentions.public(),
            evaluated,
            erred: outcome.as_ref().map_or(0, |outcome| outcome.erred),
            is_mismatch: false,
            outcome,
            matches,
            permits,
            forbids,
        }
    }

    /// Those in force, each policy once, from the widest scope.
    pub fn forbids(&self) -> impl Iterator<Item = &Match> {
        self.matching(|one| one.way != Way::Permits && self.forbids[one.level as usize])
    }

    /// Those in force, each policy once, from the widest scope; also where a `forbid` wins.
    pub fn permits(&self) -> impl Iterator<Item = &Match> {
        self.matching(|one| one.way == Way::Permits && self.permits[one.level as usize])
    }

    fn matching(&self, is_wanted: impl Fn(&&Found) -> bool) -> impl Iterator<Item = &Match> {
        let found = self.outcome.iter().flat_map(|outcome| &outcome.found).filter(is_wanted);
        found.filter_map(|one| {
            Some(&self.matches[one.level as usize].as_ref()?[one.policy][one.way as usize])
        })
    }
}

impl fmt::Debug for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let permits: Vec<_> = self.permits().map(|one| one.policy.recorded()).collect();
        let forbids: Vec<_> = self.forbids().map(|one| one.policy.recorded()).collect();
        f.debug_struct("Verdict")
            .field("is_allowed", &self.is_allowed)
            .field("roles", &self.roles)
            .field("permits", &permits)
            .field("forbids", &forbids)
            .field("erred", &self.erred)
            .field("is_mismatch", &self.is_mismatch)
            .finish_non_exhaustive()
    }
}
