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
    method: AuthMethod,
    mfa: bool,
    /// A hash of the other fields, for cache keys. It is computed lazily because decisions by roles
    /// alone do not need it.
    digest: OnceLock<[u8; 32]>,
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
        Self { kind, id, name, groups, method, mfa, digest: OnceLock::new() }
    }

    pub fn kind(&self) -> PrincipalKind {
        self.kind
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the caller's groups, sorted and deduplicated.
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
            hash.finalize().into()
        })
    }
}
