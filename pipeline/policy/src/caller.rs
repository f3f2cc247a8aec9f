//! The authenticated caller, as policies see it.

use std::sync::OnceLock;

use model_types::AuthMethod;
use sha2::{Digest, Sha256};

/// The Cedar type of a principal.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum PrincipalKind {
    User,
    Service,
    Token,
}

/// A principal with its groups and the way in which it was authenticated.
#[derive(Clone, Debug)]
pub struct Caller {
    kind: PrincipalKind,
    id: String,
    name: String,
    groups: Vec<String>,
    unknown_groups: Option<UnknownGroups>,
    method: AuthMethod,
    mfa: bool,
    /// A hash of the other fields, for cache keys. It is computed lazily because decisions by roles
    /// alone do not need it.
    digest: OnceLock<[u8; 32]>,
}

/// The groups in which a caller may be, because their JWT lacked the groups claim. They are all
/// groups of the issuer, except those that follow from a subject.
#[derive(Clone, Debug)]
pub struct UnknownGroups {
    /// The issuer's name and a slash, with which the ids of all its groups begin.
    pub prefix: String,
    /// The Cedar ids of the groups that the issuer's patterns assign.
    pub by_subject: Vec<String>,
    /// Whether `ns:<namespace>` follows from the subject too, as for a Kubernetes service account.
    pub has_namespace_groups: bool,
}

impl Caller {
    /// Creates a caller. `id` and `groups` are Cedar entity ids. `name` is a token's name, and
    /// empty for other principals.
    pub fn new(
        kind: PrincipalKind,
        id: String,
        name: String,
        mut groups: Vec<String>,
        method: AuthMethod,
        mfa: bool,
    ) -> Self {
        groups.sort_unstable();
        groups.dedup();
        Self { kind, id, name, groups, unknown_groups: None, method, mfa, digest: OnceLock::new() }
    }

    #[must_use]
    pub fn with_unknown_groups(self, unknown_groups: Option<UnknownGroups>) -> Self {
        Self { unknown_groups, digest: OnceLock::new(), ..self }
    }

    /// Returns a copy that is in `assumed` too, and in no other group.
    pub(crate) fn assuming(&self, assumed: Vec<String>) -> Self {
        let groups = [assumed, self.groups.clone()].concat();
        Self::new(self.kind, self.id.clone(), self.name.clone(), groups, self.method, self.mfa)
    }

    pub fn has_unknown_groups(&self) -> bool {
        self.unknown_groups.is_some()
    }

    /// Whether the caller is in the group, or their credential does not say.
    pub fn may_be_in(&self, group: &str) -> bool {
        self.is_in(group) || self.is_unknown(group)
    }

    pub(crate) fn is_unknown(&self, group: &str) -> bool {
        let Some(unknown) = &self.unknown_groups else { return false };
        let Some(name) = group.strip_prefix(&unknown.prefix) else { return false };
        let follows_from_subject = unknown.by_subject.iter().any(|known| known == group)
            || (unknown.has_namespace_groups && name.starts_with("ns:"));
        !follows_from_subject && !self.is_in(group)
    }

    pub fn kind(&self) -> PrincipalKind {
        self.kind
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the caller's known groups, sorted and deduplicated.
    pub fn groups(&self) -> &[String] {
        &self.groups
    }

    pub fn method(&self) -> AuthMethod {
        self.method
    }

    pub fn mfa(&self) -> bool {
        self.mfa
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn is_in(&self, group: &str) -> bool {
        self.groups.binary_search_by(|own| own.as_str().cmp(group)).is_ok()
    }

    /// Returns a hash of every caller attribute that policies can read, for use in cache keys.
    pub(crate) fn digest(&self) -> &[u8; 32] {
        self.digest.get_or_init(|| {
            let mut hash = Sha256::new();
            hash.update([self.kind as u8, self.method as u8, self.mfa.into()]);
            for text in [&self.id, &self.name].into_iter().chain(&self.groups) {
                hash.update(text.len().to_le_bytes());
                hash.update(text);
            }
            if let Some(unknown) = &self.unknown_groups {
                hash.update(usize::MAX.to_le_bytes());
                hash.update([unknown.has_namespace_groups.into()]);
                for text in [&unknown.prefix].into_iter().chain(&unknown.by_subject) {
                    hash.update(text.len().to_le_bytes());
                    hash.update(text);
                }
            }
            hash.finalize().into()
        })
    }
}
