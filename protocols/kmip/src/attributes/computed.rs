//! Lists all KMIP attributes of a key: those that follow from its record, and the stored ones.

use gateway::KeyObject;
use model::{Key, KmipDescription, KmipProperties, Restrictions};
use model_types::{Export, KeyUse, State, UsageMask};
use ttlv::enums::{object_type, rng_algorithm, state, usage_unit};
use ttlv::tag::{self, Tag};
use ttlv::{Item, Value};

use super::{Attribute, name_of, stored};
use crate::fields::date_time;
use crate::{algorithms, key_block};

/// How long a client should use an object before it checks the state again. Nothing enforces this.
const LEASE_SECONDS: u32 = 3_600;
/// The Protection Storage Mask of keys that are stored wrapped, outside the HSM.
const SOFTWARE_STORAGE: i32 = 1;
/// The Protection Storage Mask of linked keys, which stay in a signing token.
const HARDWARE_STORAGE: i32 = 2;

/// The KMIP state of a key.
pub(crate) fn state_of(key: &Key) -> u32 {
    let is_compromised = key.lifecycle.phase.compromise().is_some();
    match key.state.kind() {
        State::DestructionScheduled | State::Destroyed if is_compromised => {
            state::DESTROYED_COMPROMISED
        }
        State::DestructionScheduled | State::Destroyed => state::DESTROYED,
        _ if is_compromised => state::COMPROMISED,
        State::PendingImport | State::PreActive => state::PRE_ACTIVE,
        State::Enabled => state::ACTIVE,
        State::Suspended | State::Disabled | State::Deactivated | State::Compromised => {
            state::DEACTIVATED
        }
    }
}

pub(crate) fn is_destroyed(key: &Key) -> bool {
    matches!(state_of(key), state::DESTROYED | state::DESTROYED_COMPROMISED)
}

/// The properties of a KMIP object, or their equivalent for another key.
pub(crate) fn properties_of(KeyObject { key, stored, .. }: &KeyObject) -> KmipProperties {
    stored.kmip.unwrap_or_else(|| {
        let uses = [
            (KeyUse::Sign, UsageMask::SIGN),
            (KeyUse::Verify, UsageMask::VERIFY),
            (KeyUse::Encrypt, UsageMask::ENCRYPT),
            (KeyUse::RawEncrypt, UsageMask::ENCRYPT),
            (KeyUse::Decrypt, UsageMask::DECRYPT),
            (KeyUse::RawDecrypt, UsageMask::DECRYPT),
            (KeyUse::Mac, UsageMask::MAC),
            (KeyUse::VerifyMac, UsageMask::VERIFY_MAC),
            (KeyUse::RawWrap, UsageMask::WRAP),
            (KeyUse::RawUnwrap, UsageMask::UNWRAP),
        ];
        let supported = uses
            .into_iter()
            .filter(|(key_use, _)| key_use.is_supported_by(key.algorithm, key.purpose));
        let is_sensitive = key.traits.export != Export::Plaintext;
        KmipProperties {
            description: algorithms::describe(key.algorithm),
            usage_mask: supported.fold(UsageMask(0), |mask, (_, bit)| mask | bit),
            restrictions: Restrictions {
                is_sensitive,
                is_unextractable: key.traits.export == Export::None,
                ..Restrictions::default()
            },
            // The cluster cannot vouch for the past of a linked key.
            was_created_sensitive: is_sensitive && !key.traits.is_linked(),
        }
    })
}

/// The format in which Get returns a key by default.
pub(crate) fn key_format_of(KeyObject { key, stored, .. }: &KeyObject) -> u32 {
    key_block::formats(key.algorithm, key.purpose, stored.kmip.map(|kmip| kmip.description))[0]
}

/// All attributes of a key in every version, except for its Digest.
pub(crate) fn attributes_of(object: &KeyObject) -> Vec<Attribute> {
    let KeyObject { key, usage, activation, deactivation, .. } = object;
    let KmipProperties { description, usage_mask, restrictions, was_created_sensitive } =
        properties_of(object);
    let KmipDescription { object_type, subtype, algorithm, bits, .. } = description;
    let compromise = key.lifecycle.phase.compromise();
    let is_linked = key.traits.is_linked();
    let is_generated = !key.traits.is_imported() && !is_linked;
    let storage = if is_linked { HARDWARE_STORAGE } else { SOFTWARE_STORAGE };
    let has_stored = |tag: Tag| {
        object.stored.attributes.iter().any(|attribute| Some(&attribute.name[..]) == name_of(tag))
    };
    let dates = [
        (
            tag::ORIGINAL_CREATION_DATE,
            (is_generated && !has_stored(tag::ORIGINAL_CREATION_DATE)).then_some(key.created_at),
        ),
        (tag::INITIAL_DATE, Some(key.created_at)),
        (tag::LAST_CHANGE_DATE, Some(key.updated_at)),
        (tag::ACTIVATION_DATE, *activation),
        (tag::DEACTIVATION_DATE, *deactivation),
        (tag::PROCESS_START_DATE, restrictions.process_from),
        (tag::PROTECT_STOP_DATE, restrictions.protect_until),
        (tag::COMPROMISE_DATE, compromise.map(|compromise| compromise.at)),
        (
            tag::COMPROMISE_OCCURRENCE_DATE,
            compromise.map(|compromise| compromise.occurred_at.unwrap_or(key.created_at)),
        ),
        (
            tag::DESTROY_DATE,
            is_destroyed(key).then(|| key.state.destroyed_at().unwrap_or(key.updated_at)),
        ),
    ];
    let mut items = vec![
        tag::UNIQUE_IDENTIFIER.text(key.id.to_uuid()),
        tag::SHORT_UNIQUE_IDENTIFIER.bytes(&key.id.0),
        tag::OBJECT_TYPE.enumeration(object_type),
        tag::LEASE_TIME.with(Value::Interval(LEASE_SECONDS)),
        tag::PROTECTION_STORAGE_MASK.integer(storage),
        tag::STATE.enumeration(state_of(key)),
        tag::CRYPTOGRAPHIC_USAGE_MASK.integer(usage_mask.0.cast_signed()),
        tag::FRESH.boolean(usage.last.is_none()),
        tag::SENSITIVE.boolean(restrictions.is_sensitive),
        tag::ALWAYS_SENSITIVE.boolean(was_created_sensitive),
        tag::EXTRACTABLE.boolean(!restrictions.is_unextractable),
        tag::NEVER_EXTRACTABLE.boolean(
            restrictions.is_unextractable && key.traits.export == Export::None && !is_linked,
        ),
    ];
    items.extend(algorithm.map(|number| tag::CRYPTOGRAPHIC_ALGORITHM.enumeration(number)));
    items.extend(bits.map(|bits| tag::CRYPTOGRAPHIC_LENGTH.integer(bits)));
    if !matches!(object_type, object_type::CERTIFICATE | object_type::OPAQUE_OBJECT) {
        items.push(tag::KEY_FORMAT_TYPE.enumeration(key_format_of(object)));
    }
    if is_generated {
        let algorithm = tag::RNG_ALGORITHM.enumeration(rng_algorithm::UNSPECIFIED);
        items.push(tag::RANDOM_NUMBER_GENERATOR.structure([algorithm]));
    }
    items.extend(
        subtype
            .filter(|_| object_type == object_type::CERTIFICATE)
            .map(|number| tag::CERTIFICATE_TYPE.enumeration(number)),
    );
    items.extend(dates.into_iter().filter_map(|(tag, time)| Some(tag.with(date_time(time?)))));
    items.extend(usage_limits(object));
    let stored_ones = object.stored.attributes.iter().filter_map(stored::from_stored);
    let own_name = (!key.traits.is_kmip_object).then(|| stored::name(&key.name));
    items.into_iter().map(Attribute::standard).chain(stored_ones).chain(own_name).collect()
}

/// A key's usage limit: its unit, its total, and how much of it is left.
pub(crate) fn usage_limit(KeyObject { key, usage, .. }: &KeyObject) -> Option<(u32, u64, u64)> {
    let limits = key.lifecycle.limits;
    let left = usage.remaining(key.lifecycle.limits);
    let uses = limits.uses.zip(left.uses).map(|(total, left)| (usage_unit::OBJECT, total, left));
    uses.or(limits.bytes.zip(left.bytes).map(|(total, left)| (usage_unit::BYTE, total, left)))
}

fn usage_limits(object: &KeyObject) -> Option<Item> {
    let (unit, total, left) = usage_limit(object)?;
    let long = |number: u64| Value::LongInteger(number.try_into().unwrap_or(i64::MAX));
    Some(tag::USAGE_LIMITS.structure([
        tag::USAGE_LIMITS_TOTAL.with(long(total)),
        tag::USAGE_LIMITS_COUNT.with(long(left)),
        tag::USAGE_LIMITS_UNIT.enumeration(unit),
    ]))
}
