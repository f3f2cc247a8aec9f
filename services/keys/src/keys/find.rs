//! Which versions may serve a use, by the table of the lifecycle.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::key::PublicKey;
use model::{Key, KeyState, KeyVersion, Wrapped};
use model_types::limits::TRIED_VERSIONS_MAX;
use model_types::{KeyId, KeyUse, Operation, Right, Rule, State, Time, Version};
use pipeline::{Error, Invocation, Sight};

/// A version that may be used, as one view showed it.
#[derive(Clone, Debug)]
pub struct Usable {
    pub(super) key: Arc<Key>,
    pub(super) version: Version,
    pub(super) wrapped: Wrapped,
    pub(super) is_compromised: bool,
}

impl Usable {
    pub(super) fn id(&self) -> (KeyId, Version) {
        (self.key.id, self.version)
    }

    pub(super) fn public(&self) -> Result<PublicKey, Error> {
        wrapping::public_key(self.key.algorithm, &self.wrapped)
    }
}

/// Which version an item asks for.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct Choice {
    pub(super) version: Option<Version>,
    /// Without a version: all that may, the newest first, and not the primary one alone.
    pub(super) tries_all: bool,
    pub(super) accepts_compromised: bool,
}

impl Choice {
    pub(super) fn of(version: Option<Version>) -> Self {
        Self { version, ..Self::default() }
    }

    pub(super) fn any(version: Option<Version>, accepts_compromised: bool) -> Self {
        Self { version, tries_all: true, accepts_compromised }
    }
}

/// Never empty.
pub(super) type Found = Arc<[Usable]>;

type Question = (KeyId, KeyUse, Choice);

/// The only way to a version that can be used, so it asks for the right to each. The items of a batch mostly ask
/// for the same, which is looked up once.
pub(super) struct Finder<'a> {
    pub(super) sight: &'a Sight<'a>,
    known: RefCell<BTreeMap<Question, Result<Found, Error>>>,
}

impl<'a> Finder<'a> {
    pub(super) fn new(sight: &'a Sight<'a>) -> Self {
        Self { sight, known: RefCell::default() }
    }

    pub(super) fn find(
        &self,
        key: &Arc<Key>,
        what: KeyUse,
        choice: Choice,
        (right, aad): (Right, &[u8]),
    ) -> Result<Found, Error> {
        let permit = |version| self.sight.permit_use(right, key, version, aad);
        // What is wrong with a key is told to those who may use it.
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

    /// Refuses what no item could do with this key.
    pub(super) fn check(&self, key: &Arc<Key>, what: KeyUse) -> Result<(), Error> {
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
            )));
        }
        let found: Found = (oldest..=latest).rev().map(Version).flat_map(one).collect();
        // Why the primary one may not is the best hint.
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
            return Err(Error::WrongState(state.refusal(&format!("version {version}"))));
        }
        let (field, oldest) = if operation == Operation::Protect {
            ("protect_from", key.protect_from())
        } else {
            ("decrypt_from", key.decrypt_from())
        };
        if version < oldest {
            let why = format!("version {version} is too old: the key's `{field}` is {oldest}");
            return Err(Error::WrongState(why));
        }
        let is_compromised = key.state == KeyState::Compromised || state == State::Compromised;
        let missing =
            || Error::WrongState(State::PendingImport.refusal(&format!("version {version}")));
        let wrapped = held.wrapped.ok_or_else(missing)?;
        Ok(Usable { key: Arc::clone(key), version, wrapped, is_compromised })
    }
}

/// The right of a use, for which its caller was let in.
pub(super) fn right_of(invocation: &Invocation) -> Result<Right, Error> {
    invocation.action.right().ok_or_else(|| Error::Internal("a use needs no right".into()))
}

/// Whether the key as a whole allows it.
pub(super) fn check_key(key: &Key, what: KeyUse, accepts_compromised: bool) -> Result<(), Error> {
    if !what.fits(key.algorithm, key.purpose) {
        let Key { algorithm, purpose, .. } = key;
        let why = format!("a key of {algorithm} for {purpose} does not {what}");
        return Err(Error::UnsupportedForKey(why));
    }
    if passes(key.state.word(), what.operation(), accepts_compromised) {
        Ok(())
    } else {
        Err(Error::of_key_state(key.state))
    }
}

pub(super) fn version_of(
    sight: &Sight<'_>,
    key: &Key,
    version: Version,
) -> Result<KeyVersion, Error> {
    sight
        .version(key.id, version)?
        .ok_or_else(|| Error::NotFound(format!("version {version} of the key {}", key.name)))
}

/// Material is of no use from its date on, though the log deletes it a moment later.
pub(super) fn state_at(held: &KeyVersion, now: Time) -> State {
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
