//! Decides which keys need their owner's attention.

use model_types::{KeyFinding, KeyId, Namespace, Purpose, Span, State, Time, Version};

use super::{FollowUp, Key, KeyVersion, Limits, Phase};
use crate::machine::{Records, StateReadError};
use crate::operations::raw_gcm::{self, RAW_GCM_MESSAGES_MAX};
use crate::{NamespaceState, view};

/// How long before its expiry or deactivation a key is reported.
pub const KEY_EXPIRY_NOTICE: Span = Span::from_hours(30 * 24);
/// A scheduled rotation is overdue after this time, which covers an election or a backlog.
const ROTATION_GRACE: Span = Span::from_hours(1);
const UNUSED_AFTER: Span = Span::from_hours(90 * 24);
const VERSION_PAGE_SIZE: usize = 1_000;

/// The properties of a key from which its findings follow.
///
/// The list index has one for every key, so what most keys lack is boxed.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent properties")]
pub struct KeyPosture {
    pub state: State,
    pub created: Time,
    /// `Time(u64::MAX)` without automatic rotation.
    pub next_rotation: Time,
    /// `Time(0)` if the key was never used.
    pub last_used: Time,
    primary: Version,
    can_rotate: bool,
    is_exportable: bool,
    is_raw: bool,
    /// Whether the owner must rotate the key after the loss of an HSM, because the cluster does
    /// not.
    pub is_left_to_owner: bool,
    pub is_frozen: bool,
    /// Whether a linked version cannot sign in its signing token. The replicated state does not record
    /// this, so the key service sets it.
    pub cannot_sign: bool,
    terms: Option<Box<KeyTerms>>,
    versions: Option<Box<VersionFacts>>,
}

/// The restrictions in a key's own record that have yet to take effect, or are in force.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct KeyTerms {
    pub is_compromised: bool,
    pub destroy_at: Option<Time>,
    pub expires_at: Option<Time>,
    pub deactivate_at: Option<Time>,
    /// Empty if the key will never protect data again.
    pub limits: Limits,
    pub is_primary_below_minimum: bool,
}

/// What a key's versions and counters show.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct VersionFacts {
    /// The state of the primary version, unless it is enabled.
    pub primary_state: Option<State>,
    pub is_primary_compromised: bool,
    /// The newest of the other versions that are compromised and not destroyed.
    pub compromised: Option<Version>,
    pub first_destruction: Option<(Time, Version)>,
    pub first_expiry: Option<(Time, Version)>,
    pub awaiting_backup: Option<Version>,
    pub follow_up: FollowUp,
    pub limits_left: Limits,
    /// How many messages the primary version has encrypted in GCM, once that is half of its limit.
    pub gcm_messages: Option<u64>,
}

impl KeyPosture {
    /// Reads everything that the findings of `key` depend on.
    pub fn load(records: &dyn Records, key: &Key) -> Result<Self, StateReadError> {
        let mut posture = Self::of(key);
        posture.is_frozen = Self::is_namespace_frozen(records, &key.namespace)?;
        posture.read_versions(records, key.id, Self::incidents(records)?)?;
        Ok(posture)
    }

    /// Takes what the key's own record shows. [`Self::read_versions`] adds the rest.
    pub fn of(key: &Key) -> Self {
        let life = &key.lifecycle;
        let will_protect = matches!(life.phase, Phase::PreActive | Phase::Active);
        Self {
            state: key.state.kind(),
            created: key.created_at,
            next_rotation: key.rotation.map_or(Time(u64::MAX), |rotation| rotation.next_at),
            last_used: Time(0),
            primary: key.primary,
            can_rotate: key.can_rotate(),
            is_exportable: key.traits.is_exportable(),
            is_raw: key.purpose == Purpose::Raw && will_protect,
            is_left_to_owner: key.is_left_to_owner(),
            is_frozen: false,
            cannot_sign: false,
            terms: boxed_unless_default(KeyTerms {
                is_compromised: life.phase.compromise().is_some(),
                destroy_at: key.state.destroy_at(),
                expires_at: life.expires_at,
                deactivate_at: life.deactivate_at.filter(|_| will_protect),
                limits: if will_protect { life.limits } else { Limits::default() },
                is_primary_below_minimum: key.primary < key.protect_from(),
            }),
            versions: None,
        }
    }

    pub fn is_namespace_frozen(
        records: &dyn Records,
        namespace: &Namespace,
    ) -> Result<bool, StateReadError> {
        let record = view::namespace(records, namespace)?;
        Ok(record.is_some_and(|record| record.state == NamespaceState::Frozen))
    }

    /// Counts the lost HSMs, restores and recoveries. Each can give findings to the keys that are
    /// left to their owners, without changing their records.
    pub fn incidents(records: &dyn Records) -> Result<usize, StateReadError> {
        Ok(view::exposures(records)?.len() + view::successions(records)?.len())
    }

    /// Reads the key's versions and counters. `incidents` comes from [`Self::incidents`].
    pub fn read_versions(
        &mut self,
        records: &dyn Records,
        id: KeyId,
        incidents: usize,
    ) -> Result<(), StateReadError> {
        let usage = view::key_usage(records, id)?;
        self.last_used = self.last_used.max(usage.last.unwrap_or_default());
        if self.state == State::Destroyed {
            return Ok(());
        }
        let limits_left = usage.remaining(self.terms().limits);
        let mut facts = VersionFacts { limits_left, ..VersionFacts::default() };
        let mut after = None;
        loop {
            let page = view::versions(records, id, after, VERSION_PAGE_SIZE)?;
            for stored in &page {
                facts.add(stored, self.primary);
            }
            after = page.get(VERSION_PAGE_SIZE - 1).map(|last| last.version);
            if after.is_none() {
                break;
            }
        }
        if self.is_raw {
            let messages = raw_gcm::messages(records, id, self.primary)?;
            facts.gcm_messages = (messages >= RAW_GCM_MESSAGES_MAX / 2).then_some(messages);
        }
        if incidents > 0
            && self.is_left_to_owner
            && let Some(key) = view::key_by_id(records, id)?
        {
            facts.follow_up = view::key_follow_up(records, &key)?;
        }
        self.versions = boxed_unless_default(facts);
        Ok(())
    }

    /// Whether using the key can change a finding other than [`KeyFinding::Unused`].
    pub fn has_limits(&self) -> bool {
        self.is_raw || self.terms().limits != Limits::default()
    }

    pub fn terms(&self) -> KeyTerms {
        self.terms.as_deref().copied().unwrap_or_default()
    }

    pub fn versions(&self) -> VersionFacts {
        self.versions.as_deref().copied().unwrap_or_default()
    }

    /// Lists the findings in the order of [`KeyFinding::ALL`].
    pub fn findings(&self, now: Time) -> impl Iterator<Item = KeyFinding> {
        let terms = self.terms();
        let versions = self.versions();
        let exists = self.state != State::Destroyed;
        let is_enabled = self.state == State::Enabled;
        let is_past = move |time: Time, span: Span| time.plus(span) < now;
        let is_near =
            move |time: Option<Time>| time.is_some_and(|at| at <= now.plus(KEY_EXPIRY_NOTICE));
        let left = versions.limits_left;
        let is_spent = [left.uses, left.bytes].contains(&Some(0))
            || versions.gcm_messages.is_some_and(|messages| messages >= RAW_GCM_MESSAGES_MAX);
        let is_low = |left: Option<u64>, limit: Option<u64>| {
            left.zip(limit).is_some_and(|(left, limit)| left <= limit / 10)
        };
        let applies = move |finding: &KeyFinding| match finding {
            KeyFinding::RotationOverdue => {
                is_enabled && is_past(self.next_rotation, ROTATION_GRACE)
            }
            KeyFinding::NoRotation => {
                is_enabled && self.can_rotate && self.next_rotation == Time(u64::MAX)
            }
            KeyFinding::Unused => {
                is_enabled && is_past(self.created.max(self.last_used), UNUSED_AFTER)
            }
            KeyFinding::Exportable => self.is_exportable,
            KeyFinding::Compromised => terms.is_compromised || versions.is_primary_compromised,
            KeyFinding::Exposed => versions.follow_up.is_exposed,
            KeyFinding::PrimaryUnusable => {
                is_enabled
                    && !versions.is_primary_compromised
                    && (versions.primary_state.is_some() || terms.is_primary_below_minimum)
            }
            KeyFinding::DestructionScheduled => {
                terms.destroy_at.is_some() || versions.first_destruction.is_some()
            }
            KeyFinding::LimitReached => is_spent,
            KeyFinding::LimitNear => {
                !is_spent
                    && (is_low(left.uses, terms.limits.uses)
                        || is_low(left.bytes, terms.limits.bytes)
                        || versions.gcm_messages.is_some())
            }
            KeyFinding::Expiring => {
                is_near(terms.expires_at) || is_near(versions.first_expiry.map(|(at, _)| at))
            }
            KeyFinding::Deactivating => is_near(terms.deactivate_at),
            KeyFinding::CompromisedVersion => versions.compromised.is_some(),
            KeyFinding::NeedsRotation => versions.follow_up.needs_rotation,
            KeyFinding::AwaitingBackup => versions.awaiting_backup.is_some(),
            KeyFinding::Frozen => self.is_frozen,
            KeyFinding::CannotSign => self.cannot_sign,
        };
        KeyFinding::ALL.iter().copied().filter(move |finding| exists && applies(finding))
    }
}

impl Key {
    /// Whether the key is of a kind that the cluster can rotate, on demand or on a schedule.
    pub fn can_rotate(&self) -> bool {
        !self.traits.is_kmip_object
            && !self.traits.is_linked()
            && !self.needs_imports()
            && !matches!(self.purpose, Purpose::PublicOnly | Purpose::CertificateAuthority)
    }
}

impl VersionFacts {
    /// Takes the key's versions in ascending order.
    fn add(&mut self, stored: &KeyVersion, primary: Version) {
        let state = stored.state.kind();
        let is_compromised = stored.phase.compromise().is_some() && state != State::Destroyed;
        if stored.version == primary {
            self.primary_state = (state != State::Enabled).then_some(state);
            self.is_primary_compromised = is_compromised;
        } else if is_compromised {
            self.compromised = Some(stored.version);
        }
        let earlier = |known: Option<(Time, Version)>, at: Option<Time>| {
            known.into_iter().chain(at.map(|at| (at, stored.version))).min()
        };
        self.first_destruction = earlier(self.first_destruction, stored.state.destroy_at());
        self.first_expiry = earlier(self.first_expiry, stored.material_expires_at());
        if stored.awaits_backup.is_some() {
            self.awaiting_backup = Some(stored.version);
        }
    }
}

fn boxed_unless_default<T: Default + PartialEq>(value: T) -> Option<Box<T>> {
    (value != T::default()).then(|| Box::new(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Time = Time(UNUSED_AFTER.0 + 10);
    const NEAR: Time = Time(NOW.0 + KEY_EXPIRY_NOTICE.0);
    const FAR: Time = Time(NEAR.0 + 1);

    fn healthy() -> KeyPosture {
        KeyPosture {
            state: State::Enabled,
            created: Time(0),
            next_rotation: Time(NOW.0 - ROTATION_GRACE.0),
            last_used: Time(10),
            primary: Version(2),
            can_rotate: true,
            is_exportable: false,
            is_raw: false,
            is_left_to_owner: false,
            is_frozen: false,
            cannot_sign: false,
            terms: None,
            versions: None,
        }
    }

    fn terms(posture: &mut KeyPosture) -> &mut KeyTerms {
        posture.terms.get_or_insert_default()
    }

    fn versions(posture: &mut KeyPosture) -> &mut VersionFacts {
        posture.versions.get_or_insert_default()
    }

    fn leave_uses(posture: &mut KeyPosture, left: u64) {
        terms(posture).limits.uses = Some(100);
        versions(posture).limits_left.uses = Some(left);
    }

    /// The expected findings, and the change that provokes them.
    type Case = (&'static str, fn(&mut KeyPosture));

    #[rustfmt::skip]
    const CASES: &[Case] = &[
        ("", |_| {}),
        ("rotation_overdue", |key| key.next_rotation.0 -= 1),
        ("no_rotation", |key| key.next_rotation = Time(u64::MAX)),
        ("", |key| { key.next_rotation = Time(u64::MAX); key.can_rotate = false; }),
        ("unused", |key| key.last_used = Time(9)),
        ("", |key| { key.last_used = Time(0); key.created = Time(10); }),
        ("", |key| { key.last_used = Time(0); key.next_rotation = Time(0); key.state = State::Disabled; }),
        ("exportable", |key| key.is_exportable = true),
        ("compromised", |key| { terms(key).is_compromised = true; key.state = State::Disabled; }),
        ("", |key| { terms(key).is_compromised = true; key.is_exportable = true; key.state = State::Destroyed; }),
        ("compromised", |key| { versions(key).is_primary_compromised = true; versions(key).primary_state = Some(State::Compromised); }),
        ("compromised_version", |key| versions(key).compromised = Some(Version(1))),
        ("exposed", |key| versions(key).follow_up.is_exposed = true),
        ("needs_rotation", |key| versions(key).follow_up.needs_rotation = true),
        ("primary_unusable", |key| versions(key).primary_state = Some(State::Disabled)),
        ("primary_unusable", |key| terms(key).is_primary_below_minimum = true),
        ("destruction_scheduled", |key| terms(key).destroy_at = Some(FAR)),
        ("destruction_scheduled", |key| versions(key).first_destruction = Some((FAR, Version(1)))),
        ("", |key| leave_uses(key, 11)),
        ("limit_near", |key| leave_uses(key, 10)),
        ("limit_reached", |key| leave_uses(key, 0)),
        ("limit_reached", |key| versions(key).limits_left.bytes = Some(0)),
        ("limit_near", |key| versions(key).gcm_messages = Some(RAW_GCM_MESSAGES_MAX - 1)),
        ("limit_reached", |key| versions(key).gcm_messages = Some(RAW_GCM_MESSAGES_MAX)),
        ("", |key| { terms(key).expires_at = Some(FAR); terms(key).deactivate_at = Some(FAR); }),
        ("expiring", |key| terms(key).expires_at = Some(NEAR)),
        ("expiring", |key| versions(key).first_expiry = Some((NEAR, Version(1)))),
        ("deactivating", |key| terms(key).deactivate_at = Some(NEAR)),
        ("awaiting_backup", |key| versions(key).awaiting_backup = Some(Version(3))),
        ("frozen", |key| key.is_frozen = true),
        ("cannot_sign", |key| key.cannot_sign = true),
    ];

    #[test]
    fn findings_follow_from_the_state_and_the_dates() {
        for (expected, provoke) in CASES {
            let mut posture = healthy();
            provoke(&mut posture);
            let found: Vec<_> = posture.findings(NOW).map(KeyFinding::as_str).collect();
            assert_eq!(found.join(" "), *expected, "{posture:?}");
        }
        for finding in KeyFinding::ALL {
            assert!(CASES.iter().any(|(expected, _)| *expected == finding.as_str()), "{finding}");
        }
    }
}
