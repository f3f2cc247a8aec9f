//! The access rules of one scope: the cluster, a namespace or a key.

use std::collections::HashMap;
use std::sync::Arc;

use model::PolicyDocument;
use model_types::{Revision, Roles, TokenRole};
use sha2::{Digest, Sha256};

use crate::caller::Caller;
use crate::key_policy::KeyPolicy;
use crate::policy::Policy;
use crate::statement::Effect;

/// The Cedar policies and the role bindings for groups that are attached to the cluster, a
/// namespace or a key, as of one revision.
#[derive(Debug)]
pub struct Rules {
    revision: Revision,
    policies: Vec<Arc<Policy>>,
    key_policy: Option<Arc<KeyPolicy>>,
    /// The stored translation of `key_policy`. It is not evaluated.
    translation: Vec<Arc<Policy>>,
    pub(crate) groups: HashMap<String, Roles>,
    pub(crate) matches: Matches,
    /// A hash of these rules' revision and of their policy texts in order, for use in cache keys.
    /// Equal hashes imply the same list of policies, so cached results can store list indexes
    /// instead of pointers that would keep replaced policies in memory.
    pub(crate) digest: [u8; 16],
}

/// A policy that applies to a request.
#[derive(Clone, Debug)]
pub struct PolicyMatch {
    pub policy: Arc<Policy>,
    pub effect: Effect,
    /// Whether the policy denies because it could not be parsed or evaluated.
    pub erred: bool,
}

/// How a matching policy affects a request: it permits, fails to evaluate, or forbids.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum MatchKind {
    Permits,
    Fails,
    Forbids,
}

/// A prebuilt `PolicyMatch` for each policy and each way in which it can affect a request
/// ([`MatchKind`]), indexed in that order.
pub(crate) type Matches = Arc<[[PolicyMatch; 3]]>;

impl Rules {
    /// Builds the access rules of the cluster, a namespace or a key. `groups` lists the roles
    /// granted to groups there, by each group's Cedar id.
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
        let rules_digest = *hash.finalize().first_chunk().expect("SHA-256 has 32 bytes");
        let match_kinds =
            [(Effect::Permit, false), (Effect::Forbid, true), (Effect::Forbid, false)];
        let matches = policies
            .iter()
            .map(|item| {
                match_kinds.map(|(effect, erred)| PolicyMatch {
                    policy: Arc::clone(item),
                    effect,
                    erred,
                })
            })
            .collect();
        Self {
            revision,
            policies,
            key_policy: None,
            translation: Vec::new(),
            groups: bound,
            matches,
            digest: rules_digest,
        }
    }

    /// Builds the access rules of a key whose AWS policy takes the place of its translation among
    /// the stored `policies`.
    pub fn with_key_policy(
        revision: Revision,
        policies: Vec<Arc<Policy>>,
        key_policy: Arc<KeyPolicy>,
    ) -> Self {
        let (translation, own) =
            policies.into_iter().partition(|policy| PolicyDocument::is_policy_id(policy.id()));
        Self { key_policy: Some(key_policy), translation, ..Self::new(revision, own, Vec::new()) }
    }

    pub fn key_policy(&self) -> Option<&Arc<KeyPolicy>> {
        self.key_policy.as_ref()
    }

    /// The policies that are evaluated, and then the translation of the key's AWS policy.
    pub fn stored_policies(&self) -> impl Iterator<Item = &Arc<Policy>> {
        self.policies.iter().chain(&self.translation)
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
