//! Selects the key versions that a cryptographic operation may use, based on lifecycle state and
//! permissions.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::key::PublicKey;
use model::{Key, KeyState, KeyVersion, Wrapped};
use model_types::limits::TRIED_VERSIONS_MAX;
use model_types::{KeyId, KeyUse, Operation, Right, Rule, State, Time, Version};
use pipeline::{EntityKind, Error, Invocation, Sight};

/// A key version, still wrapped, that the current request is allowed to use.
#[derive(Clone, Debug)]
pub struct Usable {
    pub(crate) key: Arc<Key>,
    pub(crate) version: Version,
    pub(crate) wrapped: Wrapped,
    pub(crate) is_compromised: bool,
}

impl Usable {
    pub(crate) fn id(&self) -> (KeyId, Version) {
        (self.key.id, self.version)
    }

    pub(crate) fn public(&self) -> Result<PublicKey, Error> {
        wrapping::public_key(self.key.algorithm, &self.wrapped)
    }
}

/// Which key version a batch item requests.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct Choice {
    pub(crate) version: Option<Version>,
    /// If no version is given, try every usable version, newest first, instead of only the primary.
    pub(crate) tries_all: bool,
    pub(crate) accepts_compromised: bool,
}

impl Choice {
    pub(crate) fn of(version: Option<Version>) -> Self {
        Self { version, ..Self::default() }
    }

    pub(crate) fn any(version: Option<Version>, accepts_compromised: bool) -> Self {
        Self { version, tries_all: true, accepts_compromised }
    }
}

/// The key versions to try for one batch item, in order. Never empty.
pub(crate) type Found = Arc<[Usable]>;

type Question = (KeyId, KeyUse, Choice);

/// Looks up usable key versions and checks the caller's permission for each. Lookups are cached,
/// because the items of a batch usually need the same version.
pub(crate) struct Finder<'a> {
    pub(crate) sight: &'a Sight<'a>,
    known: RefCell<BTreeMap<Question, Result<Found, Error>>>,
}

impl<'a> Finder<'a> {
    pub(crate) fn new(sight: &'a Sight<'a>) -> Self {
        Self { sight, known: RefCell::default() }
    }

    pub(crate) fn find(
        &self,
        key: &Arc<Key>,
        what: KeyUse,
        choice: Choice,
        (right, aad): (Right, &[u8]),
    ) -> Result<Found, Error> {
        let permit = |version| self.sight.permit_use(right, key, version, aad);
        // Check the permission even if the lookup fails, so that only authorized callers learn the
        // key's state.
        let found = self
            .versions(key, what, choice)
            .or_else(|refusal| permit(choice.version.unwrap_or(key.primary)).and(Err(refusal)))?;
        if let [only] = &*found {
            return permit(only.version).map(|()| found);
        }
        let permitted: Found =
            found.iter().filter(|it| permit(it.version).is_ok()).cloned().collect();
        if permitted.is_empty() {
            permit(found[0].version).and(Err(Error::Forbidden))
        } else {
            Ok(permitted)
        }
    }

    /// Fails if the key or its primary version does not allow the operation.
    pub(crate) fn check(&self, key: &Arc<Key>, what: KeyUse) -> Result<(), Error> {
        self.versions(key, what, Choice::default()).map(drop)
    }

    fn versions(&self, key: &Arc<Key>, what: KeyUse, choice: Choice) -> Result<Found, Error> {
        let mut known = self.known.borrow_mut();
        known.entry((key.id, what, choice)).or_insert_with(|| self.all(key, what, choice)).clone()
    }

    fn all(&self, key: &Arc<Key>, what: KeyUse, choice: Choice) -> Result<Found, Error> {
        check_key(key, what, choice.accepts_compromised)?;
        let one = |version| self.one(key, version, what.operation(), choice.accepts_compromised);
        if choice.version.is_some() || !choice.tries_all {
            return Ok([one(choice.version.unwrap_or(key.primary))?].into());
        }
        let (oldest, latest) = (key.decrypt_from().0, key.latest().0);
        if latest.saturating_sub(oldest) >= TRIED_VERSIONS_MAX {
            return Err(Error::Invalid(format!(
                "the key has more than {TRIED_VERSIONS_MAX} versions to try: name one in `version`"
            ).into()));
        }
        let found: Found = (oldest..=latest).rev().map(Version).flat_map(one).collect();
        // If no version is usable, report the primary version's error, which is the most helpful.
        if found.is_empty() { Ok([one(key.primary)?].into()) } else { Ok(found) }
    }

    fn one(
        &self,
        key: &Arc<Key>,
        version: Version,
        operation: Operation,
        accepts_compromised: bool,
    ) -> Result<Usable, Error> {
        let held = version_of(self.sight, key, version)?;
        let state = state_at(&held, self.sight.now());
        self.sight.holds_until(held.material_expires_at().filter(|at| *at > self.sight.now()));
        if !passes(state, operation, accepts_compromised) {
            return Err(Error::wrong_version_state(version, state));
        }
        let (field, oldest) = if operation == Operation::Protect {
            ("protect_from", key.protect_from())
        } else {
            ("decrypt_from", key.decrypt_from())
        };
        if version < oldest {
            let why = format!("version {version} is too old: the key's `{field}` is {oldest}");
            return Err(Error::WrongState(why.into()));
        }
        let is_compromised = key.state == KeyState::Compromised || state == State::Compromised;
        let missing = || Error::wrong_version_state(version, State::PendingImport);
        let wrapped = held.wrapped.ok_or_else(missing)?;
        Ok(Usable { key: Arc::clone(key), version, wrapped, is_compromised })
    }
}

/// The permission that the request's cryptographic operation requires.
pub(crate) fn right_of(invocation: &Invocation) -> Result<Right, Error> {
    invocation.action.right().ok_or_else(|| {
        Error::Internal("the cryptographic operation has no associated permission".into())
    })
}

/// Checks that the key's algorithm, purpose and lifecycle state allow the operation.
pub(crate) fn check_key(key: &Key, what: KeyUse, accepts_compromised: bool) -> Result<(), Error> {
    if !what.fits(key.algorithm, key.purpose) {
        let Key { algorithm, purpose, .. } = key;
        let why = format!("{algorithm} keys with the purpose {purpose} cannot {what}");
        return Err(Error::UnsupportedForKey(why));
    }
    if passes(key.state.word(), what.operation(), accepts_compromised) {
        Ok(())
    } else {
        Err(Error::of_key_state(key.state))
    }
}

pub(crate) fn version_of(
    sight: &Sight<'_>,
    key: &Key,
    version: Version,
) -> Result<KeyVersion, Error> {
    sight.version(key.id, version)?.ok_or_else(|| {
        Error::not_found(
            EntityKind::KeyVersion,
            format!("version {version} of the key {}", key.name),
        )
    })
}

/// A key version's effective state. Imported material is unusable from its expiry time, even though
/// it is deleted slightly later.
pub(crate) fn state_at(held: &KeyVersion, now: Time) -> State {
    let has_expired = held.material_expires_at().is_some_and(|at| at <= now);
    if has_expired { State::PendingImport } else { held.state.word() }
}

fn passes(state: State, operation: Operation, accepts_compromised: bool) -> bool {
    match state.rule(operation) {
        Rule::Allowed => true,
        Rule::IfAccepted => accepts_compromised,
        Rule::Refused => false,
    }
}
