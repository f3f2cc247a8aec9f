//! Selects the key versions that a cryptographic operation may use, based on lifecycle state and
//! permissions.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::key::PublicKey;
use model::{Key, KeyState, KeyVersion, WrappedMaterial, view};
use model_types::limits::TRIED_VERSIONS_MAX;
use model_types::{KeyId, KeyUse, Operation, Right, State, StateRule, Time, Version};
use pipeline::{AuthorizationContext, EntityKind, Error, ErrorDetail, RequestContext};

use super::cost;
use super::restrictions;

/// A key version, still wrapped, that the current request is allowed to use.
#[derive(Clone, Debug)]
pub struct UsableVersion {
    pub(crate) key: Arc<Key>,
    pub(crate) version: Version,
    /// Private, so that every version passes the check in [`Self::new`].
    wrapped: WrappedMaterial,
    pub(crate) is_compromised: bool,
}

impl UsableVersion {
    /// Fails if the version has no material, or if that waits for a backup.
    pub(crate) fn new(key: Arc<Key>, stored: KeyVersion) -> Result<Self, Error> {
        stored.check_backed_up()?;
        let version = stored.version;
        let missing = || Error::wrong_version_state(version, State::PendingImport);
        Ok(Self {
            key,
            version,
            wrapped: stored.wrapped.ok_or_else(missing)?,
            is_compromised: false,
        })
    }

    pub(crate) fn wrapped(&self) -> &WrappedMaterial {
        &self.wrapped
    }

    pub(crate) fn id(&self) -> (KeyId, Version) {
        (self.key.id, self.version)
    }

    /// Whether this version came from Vault, and uses its formats.
    pub(crate) fn is_migrated(&self) -> bool {
        self.key.migration_of(self.version).is_some()
    }

    pub(crate) fn public(&self) -> Result<PublicKey, Error> {
        wrapping::public_key(self.key.algorithm, &self.wrapped)
    }
}

/// Which key version a batch item requests.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct VersionSelector {
    pub(crate) version: Option<Version>,
    /// If no version is given, try every usable version, newest first, instead of only the primary.
    pub(crate) tries_all: bool,
    pub(crate) accepts_compromised: bool,
}

impl VersionSelector {
    pub(crate) fn exact_or_primary(version: Option<Version>) -> Self {
        Self { version, ..Self::default() }
    }

    pub(crate) fn any(version: Option<Version>, accepts_compromised: bool) -> Self {
        Self { version, tries_all: true, accepts_compromised }
    }
}

/// The key versions to try for one batch item, in order. Never empty.
pub(crate) type CandidateVersions = Arc<[UsableVersion]>;

type LookupKey = (KeyId, KeyUse, VersionSelector);
type PermissionKey = (LookupKey, Right, Vec<u8>);

/// Looks up usable key versions and checks the caller's permission for each. Lookups are cached,
/// because the items of a batch usually need the same version.
pub(crate) struct VersionFinder<'a> {
    pub(crate) authz: &'a AuthorizationContext<'a>,
    cache: RefCell<BTreeMap<LookupKey, Result<CandidateVersions, Error>>>,
    /// The versions of a lookup that the caller may use with a permission and an `aad`.
    permitted: RefCell<BTreeMap<PermissionKey, Result<CandidateVersions, Error>>>,
}

impl<'a> VersionFinder<'a> {
    pub(crate) fn new(authz: &'a AuthorizationContext<'a>) -> Self {
        Self { authz, cache: RefCell::default(), permitted: RefCell::default() }
    }

    pub(crate) fn find(
        &self,
        key: &Arc<Key>,
        key_use: KeyUse,
        selector: VersionSelector,
        (right, aad): (Right, &[u8]),
    ) -> Result<CandidateVersions, Error> {
        let tried = if selector.tries_all && selector.version.is_none() {
            key.latest().0.saturating_sub(key.decrypt_from().0).min(TRIED_VERSIONS_MAX) + 1
        } else {
            1
        };
        self.authz.note_input_passes(tried);
        // A token signs for a linked key, which costs this node nothing but waiting.
        if !key.traits.is_linked() || key_use == KeyUse::Verify {
            self.authz.add_cost(cost::of_item(key.algorithm, key_use) * tried)?;
        }
        let permit = |version| self.authz.require_key_use(right, key, version, aad);
        // Check the permission even if the lookup fails, so that only authorized callers learn the
        // key's state.
        let candidates = self
            .versions(key, key_use, selector)
            .or_else(|error| permit(selector.version.unwrap_or(key.primary)).and(Err(error)))?;
        if let [only] = &*candidates {
            return permit(only.version).map(|()| candidates);
        }
        let filter = || {
            let permitted: CandidateVersions = candidates
                .iter()
                .filter(|usable| permit(usable.version).is_ok())
                .cloned()
                .collect();
            if permitted.is_empty() {
                permit(candidates[0].version).and(Err(Error::Forbidden))
            } else if permitted.len() == candidates.len() {
                Ok(Arc::clone(&candidates))
            } else {
                Ok(permitted)
            }
        };
        // Otherwise a batch would cost its items times the key's versions.
        let question = ((key.id, key_use, selector), right, aad.to_vec());
        self.permitted.borrow_mut().entry(question).or_insert_with(filter).clone()
    }

    /// Fails if the key or its primary version does not allow the operation.
    pub(crate) fn check(&self, key: &Arc<Key>, key_use: KeyUse) -> Result<(), Error> {
        self.versions(key, key_use, VersionSelector::default()).map(drop)
    }

    fn versions(
        &self,
        key: &Arc<Key>,
        key_use: KeyUse,
        selector: VersionSelector,
    ) -> Result<CandidateVersions, Error> {
        let mut cached = self.cache.borrow_mut();
        cached
            .entry((key.id, key_use, selector))
            .or_insert_with(|| self.load_candidates(key, key_use, selector))
            .clone()
    }

    fn load_candidates(
        &self,
        key: &Arc<Key>,
        key_use: KeyUse,
        selector: VersionSelector,
    ) -> Result<CandidateVersions, Error> {
        check_key(key, key_use, selector.accepts_compromised)?;
        restrictions::check_use(self.authz, key, key_use)?;
        let one = |version| {
            self.load_usable(key, version, key_use.operation(), selector.accepts_compromised)
        };
        if let Some(version) = selector.version {
            return Ok([one(version)?].into());
        }
        if !selector.tries_all {
            self.check_unambiguous(key)?;
            return Ok([one(key.primary)?].into());
        }
        let oldest = key.decrypt_from().0;
        let latest = key.latest().0;
        if latest.saturating_sub(oldest) >= TRIED_VERSIONS_MAX {
            return Err(Error::Invalid(format!(
                "the key has more than {TRIED_VERSIONS_MAX} versions to try: name one in `version`"
            ).into()));
        }
        let candidates: CandidateVersions =
            (oldest..=latest).rev().map(Version).flat_map(one).collect();
        // If no version is usable, report the primary version's error, which is the most helpful.
        if candidates.is_empty() { Ok([one(key.primary)?].into()) } else { Ok(candidates) }
    }

    /// Fails if the caller must name a version, because a wrong one would give a wrong result.
    fn check_unambiguous(&self, key: &Key) -> Result<(), Error> {
        if !self.authz.request().origin.hints.omits_version
            || key.latest() == Version::FIRST
            || !view::has_format_8(&self.authz.untracked())?
        {
            return Ok(());
        }
        let message = format!(
            "`version` is required, because the key {} has had several versions and each gives \
             another result: name the version that made your data, or `primary` if you have no data yet",
            key.name
        );
        Err(Error::invalid_field("version", message))
    }

    fn load_usable(
        &self,
        key: &Arc<Key>,
        version: Version,
        operation: Operation,
        accepts_compromised: bool,
    ) -> Result<UsableVersion, Error> {
        let stored = load_version(self.authz, key, version)?;
        let state = state_at(&stored, self.authz.now());
        self.authz.expire_at(stored.material_expires_at().filter(|at| *at > self.authz.now()));
        if !state_allows(state, operation, accepts_compromised) {
            return Err(Error::wrong_version_state(version, state));
        }
        let (field, oldest) = if operation == Operation::Protect {
            ("protect_from", key.protect_from())
        } else {
            ("decrypt_from", key.decrypt_from())
        };
        if version < oldest {
            let message = format!("version {version} is too old: the key's `{field}` is {oldest}");
            return Err(Error::WrongState(message.into()).with_detail(ErrorDetail::VersionTooOld));
        }
        let is_compromised = key.state == KeyState::Compromised || state == State::Compromised;
        if is_compromised {
            restrictions::check_compromised(self.authz)?;
        }
        Ok(UsableVersion { is_compromised, ..UsableVersion::new(Arc::clone(key), stored)? })
    }
}

/// The permission that the request's cryptographic operation requires.
pub(crate) fn required_right(request: &RequestContext) -> Result<Right, Error> {
    request.action.right().ok_or_else(|| {
        Error::Internal("the cryptographic operation has no associated permission".into())
    })
}

/// Checks that the key's algorithm, purpose and lifecycle state allow the operation.
pub(crate) fn check_key(
    key: &Key,
    key_use: KeyUse,
    accepts_compromised: bool,
) -> Result<(), Error> {
    let only_signs = [KeyUse::Sign, KeyUse::Verify, KeyUse::IssueCertificate];
    if key.traits.is_linked() && !only_signs.contains(&key_use) {
        return Err(needs_material(key));
    }
    if !key_use.is_supported_by(key.algorithm, key.purpose) {
        let Key { algorithm, purpose, .. } = key;
        let message = format!("{algorithm} keys with the purpose {purpose} cannot {key_use}");
        return Err(Error::UnsupportedForKey(message));
    }
    if state_allows(key.state.kind(), key_use.operation(), accepts_compromised) {
        Ok(())
    } else {
        Err(Error::wrong_key_state(key.state))
    }
}

/// The error for an operation that needs the private key of a linked key.
pub(crate) fn needs_material(key: &Key) -> Error {
    Error::UnsupportedForKey(format!(
        "the key {} is linked: its private key stays in a signing token, and can only sign",
        key.name
    ))
}

pub(crate) fn load_version(
    authz: &AuthorizationContext<'_>,
    key: &Key,
    version: Version,
) -> Result<KeyVersion, Error> {
    authz.version(key.id, version)?.ok_or_else(|| {
        Error::not_found(
            EntityKind::KeyVersion,
            format!("version {version} of the key {}", key.name),
        )
    })
}

/// A key version's effective state. Imported material is unusable from its expiry time, even though
/// it is deleted slightly later.
pub(crate) fn state_at(stored: &KeyVersion, now: Time) -> State {
    let has_expired = stored.material_expires_at().is_some_and(|at| at <= now);
    if has_expired { State::PendingImport } else { stored.state.kind() }
}

fn state_allows(state: State, operation: Operation, accepts_compromised: bool) -> bool {
    match state.rule(operation) {
        StateRule::Allowed => true,
        StateRule::IfAccepted => accepts_compromised,
        StateRule::Denied => false,
    }
}
