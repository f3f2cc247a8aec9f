//! Collects the attributes of a new object, and turns them into the gateway's description of it.

use gateway::{KeyObject, ObjectTemplate};
use model::{Edit, KmipDescription, KmipProperties, LifecyclePatch, Restrictions};
use model_types::{Algorithm, Family, KeyName, Purpose, Time, UsageMask};
use ttlv::Item;
use ttlv::enums::{object_type, usage_unit};
use ttlv::tag::{self, Tag};

use crate::attributes::computed::properties_of;
use crate::attributes::stored::to_stored;
use crate::attributes::{Access, Attribute, encoding};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;

/// Each attribute is checked against all earlier ones, so their number is limited. The limit leaves
/// room for those that are repeated or not stored.
const TEMPLATE_ATTRIBUTES_MAX: usize = 4 * model_types::limits::ATTRIBUTES_MAX;

/// The tags of the structures that hold a new object's attributes, in KMIP 1 and in KMIP 2.
pub(crate) const OBJECT: (Tag, Tag) = (tag::TEMPLATE_ATTRIBUTE, tag::ATTRIBUTES);
pub(crate) const COMMON: (Tag, Tag) = (tag::COMMON_TEMPLATE_ATTRIBUTE, tag::COMMON_ATTRIBUTES);
pub(crate) const PRIVATE: (Tag, Tag) =
    (tag::PRIVATE_KEY_TEMPLATE_ATTRIBUTE, tag::PRIVATE_KEY_ATTRIBUTES);
pub(crate) const PUBLIC: (Tag, Tag) =
    (tag::PUBLIC_KEY_TEMPLATE_ATTRIBUTE, tag::PUBLIC_KEY_ATTRIBUTES);

/// What a client has said about a new object.
#[derive(Clone, Debug, Default)]
pub(crate) struct Template {
    pub(crate) description: KmipDescription,
    pub(crate) curve: Option<u32>,
    usage_mask: Option<UsageMask>,
    pub(crate) restrictions: Restrictions,
    pub(crate) life: LifecyclePatch,
    pub(crate) stored: Vec<model::Attribute>,
    replaces: Option<KeyName>,
}

impl Template {
    pub(crate) fn parse(payload: &Item, tags: (Tag, Tag)) -> Result<Self, Failure> {
        Self::default().with(payload, tags)
    }

    /// The template for the object that replaces `old`. Without an `activation`, the dates are
    /// copied, and otherwise they keep their distance from the activation.
    pub(crate) fn replacing(old: &KeyObject, activation: Option<Time>, now: Time) -> Self {
        let KmipProperties { description, usage_mask, restrictions, .. } = properties_of(old);
        let shift = |date: Option<Time>| match activation.zip(old.activation) {
            Some((new, old)) => date.map(|date| Time((date.0 + new.0).saturating_sub(old.0))),
            None => date,
        };
        // An end that has passed would make the new object useless.
        let end = |date| shift(date).filter(|date| *date > now);
        let is_inherited = |attribute: &&model::Attribute| {
            ![tag::LINK, tag::REVOCATION_REASON].iter().any(|tag| attribute.name == tag.to_string())
        };
        let limits = old.key.lifecycle.limits;
        Self {
            description,
            curve: None,
            usage_mask: Some(usage_mask),
            restrictions: Restrictions {
                process_from: shift(restrictions.process_from),
                protect_until: end(restrictions.protect_until),
                ..restrictions
            },
            life: LifecyclePatch {
                activate_at: activation.or(old.activation).into(),
                deactivate_at: end(old.key.lifecycle.deactivate_at).into(),
                uses_max: limits.uses.into(),
                bytes_max: limits.bytes.into(),
                ..LifecyclePatch::default()
            },
            stored: old.stored.attributes.iter().filter(is_inherited).cloned().collect(),
            replaces: Some(old.key.name.clone()),
        }
    }

    /// Adds the attributes in one of the payload's structures. They override single values.
    pub(crate) fn with(mut self, payload: &Item, tags: (Tag, Tag)) -> Result<Self, Failure> {
        let attributes = encoding::parse_all(payload, tags)?;
        if attributes.len() > TEMPLATE_ATTRIBUTES_MAX {
            let message = format!("a request may set at most {TEMPLATE_ATTRIBUTES_MAX} attributes");
            return Err(Reason::InvalidField.because(message));
        }
        for attribute in attributes {
            self.add(&attribute)?;
        }
        Ok(self)
    }

    fn add(&mut self, attribute: &Attribute) -> Result<(), Failure> {
        let item = &attribute.item;
        match item.tag {
            tag::CRYPTOGRAPHIC_ALGORITHM => self.description.algorithm = Some(item.get()?),
            tag::CRYPTOGRAPHIC_LENGTH => self.description.bits = Some(item.get()?),
            tag::KEY_FORMAT_TYPE => self.description.key_format = Some(item.get()?),
            tag::CRYPTOGRAPHIC_USAGE_MASK => {
                self.usage_mask = Some(UsageMask(item.get::<i32>()?.cast_unsigned()));
            }
            tag::USAGE_LIMITS => {
                let total = Edit::Set(item.required(tag::USAGE_LIMITS_TOTAL)?);
                match item.required(tag::USAGE_LIMITS_UNIT)? {
                    usage_unit::BYTE => self.life.bytes_max = total,
                    usage_unit::OBJECT => self.life.uses_max = total,
                    _ => {
                        return Err(Reason::InvalidField
                            .because("the Usage Limits Unit must be Byte or Object"));
                    }
                }
            }
            // These only repeat what the payload or the object itself says.
            tag::OBJECT_TYPE | tag::CERTIFICATE_TYPE | tag::FRESH => {}
            _ => match attribute.access() {
                Access::Server => return Err(read_only(&attribute.name)),
                Access::Enforced => set_enforced(item, &mut self.restrictions, &mut self.life)?,
                access @ (Access::Creation | Access::Single | Access::Multiple) => {
                    if item.tag == tag::CRYPTOGRAPHIC_DOMAIN_PARAMETERS {
                        self.curve = item.optional(tag::RECOMMENDED_CURVE)?;
                    }
                    let new = to_stored(attribute)?;
                    self.stored.retain(|old| {
                        if access == Access::Multiple { *old != new } else { old.name != new.name }
                    });
                    self.stored.push(new);
                    // Checked for each attribute, so that a huge list does not take quadratic time.
                    model::Attribute::check_all(&self.stored)
                        .map_err(|error| Reason::InvalidField.because(error.to_string()))?;
                }
            },
        }
        Ok(())
    }

    /// Describes the object to the gateway. Without a usage mask, it may do what its type suggests.
    pub(crate) fn finish(self, object_type: u32, algorithm: Algorithm) -> ObjectTemplate {
        let Self { description, usage_mask, restrictions, life, stored, replaces, .. } = self;
        let is_public = object_type == object_type::PUBLIC_KEY && algorithm != Algorithm::Opaque;
        let usage_mask = usage_mask.unwrap_or(match algorithm.family() {
            _ if is_public => UsageMask::VERIFY | UsageMask::ENCRYPT,
            _ if algorithm.has_public_key() => UsageMask::SIGN | UsageMask::DECRYPT,
            Family::RawAes => UsageMask::ENCRYPT | UsageMask::DECRYPT,
            Family::Hmac => UsageMask::MAC | UsageMask::VERIFY_MAC,
            Family::Aead
            | Family::KeyWrap
            | Family::Rsa
            | Family::Ecdsa
            | Family::EdDsa
            | Family::MlDsa
            | Family::Ecdh
            | Family::Kem
            | Family::Opaque => UsageMask(0),
        });
        let purpose = match (
            algorithm.family() == Family::Rsa,
            usage_mask.contains(UsageMask::SIGN),
            usage_mask.contains(UsageMask::DECRYPT),
        ) {
            _ if is_public => Purpose::PublicOnly,
            (true, true, true) => Purpose::SignAndEncrypt,
            (true, false, true) => Purpose::EncryptDecrypt,
            _ => algorithm.purpose(),
        };
        let description = KmipDescription { object_type, ..description };
        let properties = KmipProperties {
            description,
            usage_mask,
            restrictions,
            was_created_sensitive: restrictions.is_sensitive,
        };
        ObjectTemplate { algorithm, purpose, properties, attributes: stored, life, replaces }
    }
}

/// Applies an attribute whose access is [`Access::Enforced`].
pub(crate) fn set_enforced(
    item: &Item,
    restrictions: &mut Restrictions,
    life: &mut LifecyclePatch,
) -> Result<(), Failure> {
    match item.tag {
        tag::SENSITIVE => restrictions.is_sensitive = item.get()?,
        tag::EXTRACTABLE => restrictions.is_unextractable = !item.get::<bool>()?,
        tag => set_date(tag, Some(item.get()?), restrictions, life)?,
    }
    Ok(())
}

/// Sets or removes one of the dates that the cluster enforces.
pub(crate) fn set_date(
    tag: Tag,
    date: Option<Time>,
    restrictions: &mut Restrictions,
    life: &mut LifecyclePatch,
) -> Result<(), Failure> {
    let edit = date.map_or(Edit::Clear, Edit::Set);
    match tag {
        tag::ACTIVATION_DATE => life.activate_at = edit,
        tag::DEACTIVATION_DATE => life.deactivate_at = edit,
        tag::PROCESS_START_DATE => restrictions.process_from = date,
        tag::PROTECT_STOP_DATE => restrictions.protect_until = date,
        _ => return Err(read_only(&tag.to_string())),
    }
    Ok(())
}

pub(crate) fn read_only(name: &str) -> Failure {
    Reason::ReadOnly.because(format!("a client cannot change {name} in this way"))
}
