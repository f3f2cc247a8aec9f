//! The policies and the bindings of groups of one scope at one revision.

use std::collections::HashMap;
use std::sync::Arc;

use model_types::{Revision, Roles, TokenRole};
use sha2::{Digest, Sha256};

use crate::caller::Caller;
use crate::policy::Policy;
use crate::statement::Effect;

#[derive(Debug)]
pub struct Rules {
    revision: Revision,
    policies: Vec<Arc<Policy>>,
    pub(crate) groups: HashMap<String, Roles>,
    pub(crate) matches: Matches,
    /// A digest of the revision and the texts in their order. What is kept under it can name a policy by
    /// its place, and so keeps no replaced policy in memory.
    pub(crate) stamp: [u8; 16],
}

/// A policy that applies to a request.
#[derive(Clone, Debug)]
pub struct Match {
    pub policy: Arc<Policy>,
    pub effect: Effect,
    /// It forbids because a condition erred or because it is unreadable.
    pub erred: bool,
}

/// The ways in which a policy can apply.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Way {
    Permits,
    Errs,
    Forbids,
}

/// By the place of the policy, and by [`Way`].
pub(crate) type Matches = Arc<[[Match; 3]]>;

impl Rules {
    /// `groups` are the bindings of this scope, by the Cedar id of the group.
    pub fn new(
        revision: Revision,
        policies: Vec<Arc<Policy>>,
        groups: Vec<(String, TokenRole)>,
    ) -> Self {
        let mut bound = HashMap::<_, Roles>::new();
        for (group, role) in groups {
            let roles = bound.entry(group).or_default();
            *roles = *roles | Roles::from_iter([role]);
        }
        let mut hash = Sha256::new_with_prefix(revision.0.to_le_bytes());
        for policy in &policies {
            hash.update(policy.digest);
        }
        let stamp = *hash.finalize().first_chunk().expect("SHA-256 has 32 bytes");
        let ways = [(Effect::Permit, false), (Effect::Forbid, true), (Effect::Forbid, false)];
        let matches = policies
            .iter()
            .map(|one| ways.map(|(effect, erred)| Match { policy: Arc::clone(one), effect, erred }))
            .collect();
        Self { revision, policies, groups: bound, matches, stamp }
    }

    pub fn revision(&self) -> Revision {
        self.revision
    }

    pub fn policies(&self) -> &[Arc<Policy>] {
        &self.policies
    }

    /// The roles that the caller's groups have in this scope.
    pub fn roles_of(&self, caller: &Caller) -> Roles {
        let bound = caller.groups().iter().filter_map(|group| self.groups.get(group));
        bound.fold(Roles::default(), |all, roles| all | *roles)
    }
}
